"""A service's log file buffers debug lines and flushes them with the next important line."""

import logging

import pytest

from failover.cli.log_options import configure_logging


@pytest.fixture(autouse=True)
def library_log():
    log = logging.getLogger("failover")
    before = log.level, log.propagate, log.handlers[:]
    yield log
    for handler in set(log.handlers) - set(before[2]):
        log.removeHandler(handler)
        handler.close()
    log.setLevel(before[0])
    log.propagate = before[1]


def test_debug_lines_are_buffered_until_an_error_is_logged(tmp_path, library_log):
    file = tmp_path / "office.log"
    configure_logging("debug", file, as_json=False)
    library_log.debug("a detail")
    assert file.read_text() == ""
    library_log.error("trouble")
    assert [line.split()[-1] for line in file.read_text().splitlines()] == ["detail", "trouble"]
