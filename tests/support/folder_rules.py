"""A pytest plugin that makes a test's folder decide which clock it gets, and whether it may open members."""

import inspect
from collections.abc import Iterator
from typing import Any

import pytest

from failover.node.node import Node
from tests.support.waiting import is_time_virtual
from tests.support.world import in_virtual_time


def folder_of(item: pytest.Item) -> str:
    """Return the name of the folder directly below tests/ that contains the test."""
    return item.nodeid.removeprefix("tests/").partition("/")[0]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Put the async integration tests, and those marked `virtual_time`, on a virtual clock."""
    for item in items:
        is_virtual = folder_of(item) == "integration" or item.get_closest_marker("virtual_time")
        if is_virtual and inspect.iscoroutinefunction(item.obj):
            item.add_marker(pytest.mark.trio(run=in_virtual_time), append=False)  # before that of `trio_mode`


@pytest.fixture(autouse=True)
def check_folder(request: pytest.FixtureRequest) -> Iterator[None]:
    """Fail a unit test that opens a member, and an integration test that opens one on the real clock."""
    folder = folder_of(request.node)
    if folder not in ("unit", "integration"):
        yield
        return

    clocks = set()
    original_init = Node.__init__

    def record_clock(*arguments: Any, **options: Any) -> None:
        clocks.add("virtual" if is_time_virtual() else "real")
        original_init(*arguments, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Node, "__init__", record_clock)
        yield
    if "real" in clocks:
        pytest.fail("this test opens a member on the real clock; move it to tests/system", pytrace=False)
    if clocks and folder == "unit":
        pytest.fail("this test opens a member; move it to tests/integration", pytrace=False)
