"""A pytest plugin that turns warnings and skipped tests into failures when CI=true.

CI locks its dependencies and installs everything that the tests need. Elsewhere, a new release of a dependency may
add a warning, and a program may be missing.
"""

import os
import platform
import sys
from collections.abc import Generator

import pytest

IS_CI = os.environ.get("CI") == "true"
MUST_RUN_EVERYTHING = IS_CI and sys.platform == "linux"
"""Windows and macOS lack features that some tests need, so they may skip those."""


def pytest_configure(config: pytest.Config) -> None:
    if IS_CI:
        config.addinivalue_line("filterwarnings", "error")
    # Hypothesis cannot see references that `gc.freeze()` has frozen.
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random`")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if reason := _why_not_on_this_platform(item):
            item.add_marker(pytest.mark.skip(reason=reason))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    is_expected_failure = hasattr(report, "wasxfail")  # pytest reports these as skipped, too
    if not is_expected_failure and not _why_not_on_this_platform(item):
        _fail_if_skipped(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    _fail_if_skipped(report)
    return report


def _why_not_on_this_platform(item: pytest.Item) -> str | None:
    if item.get_closest_marker("python315") and sys.version_info < (3, 15):
        return "needs Python 3.15"
    mark = item.get_closest_marker("only_on")
    if mark is None or mark.args[0] in (sys.platform, platform.machine()):
        return None
    return mark.kwargs["reason"]


def _fail_if_skipped(report: pytest.TestReport | pytest.CollectReport) -> None:
    if MUST_RUN_EVERYTHING and report.skipped:
        _, _, reason = report.longrepr
        report.outcome = "failed"
        report.longrepr = f"CI must run every test, but this one cannot run: {reason.removeprefix('Skipped: ')}"
