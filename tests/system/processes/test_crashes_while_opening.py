"""A member that is killed between SQL statements while creating or joining a cluster succeeds when restarted."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.tiers import long
from tests.system.processes.conftest import WORKER
from tests.system.processes.support.cluster_checks import check_exactly_once
from tests.system.support.children import Child, ChildFailed

STATEMENTS = (2, 6, 11, 16, 21)
"""The SQL statements before which to crash. Opening takes about seven transactions of three or more statements.

`tests/unit/storage` crashes the storage at every statement.
"""


def killed(folder: Path, statement: int, **options: object) -> bool:
    """Start a member that kills itself before the given SQL statement. Return True if it died before it opened."""
    path = folder / "crashing.db"
    asked = {"name": "crashing", "bind": "127.0.0.1", "storage": str(path), "folder_": str(folder)}
    with Child(WORKER, asked | options | {"dies_at": statement}) as child:
        try:
            child.wait(0)
        except ChildFailed:
            return True
    return False


@pytest.fixture
def opened_again(tmp_path: Path) -> Iterator[object]:
    children: list[Child] = []

    def start(**options: object) -> Child:
        path = tmp_path / "crashing.db"
        asked = {"name": "crashing", "bind": "127.0.0.1", "storage": str(path), "folder_": str(tmp_path)}
        children.append(Child(WORKER, asked | options))
        children[-1].wait(0)
        return children[-1]

    yield start
    for child in children:
        child.__exit__(None, None, None)


def test_creating_a_cluster_resumes_after_a_crash_at_any_point(tmp_path, opened_again):
    died = 0
    for statement in STATEMENTS:
        (tmp_path / "crashing.db").unlink(missing_ok=True)
        (tmp_path / "crashing.db-wal").unlink(missing_ok=True)
        died += killed(tmp_path, statement, create=True)
        child = opened_again(create=True)
        assert child.ask("request", body=f"after {statement}")["reply"] == "1"
        child.__exit__(None, None, None)
    assert died >= 3, "too few crashes happened during opening; update STATEMENTS"


@pytest.mark.parametrize("statement", [STATEMENTS[2], *long(STATEMENTS[3])])
def test_joining_resumes_after_a_crash_at_any_point(open_cluster, tmp_path, opened_again, statement):
    cluster = open_cluster(2)
    ticket = cluster.members[0].ask("invite", uses=1)["ticket"]
    killed(tmp_path, statement, ticket=ticket)
    child = opened_again(ticket=ticket)
    assert child.ask("request", body="of the newcomer")["reply"] == "1"
    cluster.members.append(child)
    assert check_exactly_once(cluster, tmp_path) == 1
    assert len(cluster.host.ask("status")["members"]) == 3
