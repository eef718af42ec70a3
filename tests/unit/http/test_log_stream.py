"""Streaming the log over HTTP does not affect the application's own logging."""

import logging

import pytest
import trio

from failover.http.member_api.log_stream import LINES_MAX, open_log


class Kept(logging.Handler):
    def __init__(self):
        super().__init__()
        self.texts = []

    def emit(self, record):
        self.texts.append(record.getMessage())


@pytest.fixture
def program():
    """Yield a logger at INFO level and the application's own handler on it."""
    logger, handler = logging.getLogger("test of readers"), Kept()
    logger.propagate = False
    logger.setLevel(logging.INFO)
    logger.addHandler(handler)
    yield logger, handler
    logger.removeHandler(handler)


async def test_debug_lines_for_a_stream_do_not_reach_the_applications_own_handlers(program):
    logger, own = program
    before = list(logger.handlers)
    with open_log(logger.name) as log, open_log(logger.name) as same:
        assert same is log
        details, news = log.follow("debug"), log.follow("info")
        assert await anext(details) == await anext(news) == []
        logger.debug("a detail")
        logger.info("news")
        assert [line.text for line in await anext(details)] == ["a detail", "news"]
        assert [line.text for line in await anext(news)] == ["news"]
        assert own.texts == ["news"]
        await details.aclose()
        assert not logger.isEnabledFor(logging.DEBUG), "debug is off once its last reader has closed"
        await news.aclose()
    assert (logger.level, logger.handlers, own.level) == (logging.INFO, before, logging.NOTSET)


async def test_lines_are_collected_from_any_thread_and_only_the_newest_are_kept(program):
    logger, _ = program
    with open_log(logger.name) as log:
        for number in range(LINES_MAX + 1):
            logger.info("%d", number)
        reader = log.follow("info")
        lines = await anext(reader)
        assert (len(lines), lines[0].text) == (LINES_MAX, "1")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.to_thread.run_sync, logger.warning, "from a thread")
            assert [line.text for line in await anext(reader)] == ["from a thread"]
        await reader.aclose()


def test_without_handlers_warnings_still_reach_stderr(program, capsys):
    logger, _ = program
    logger.handlers.clear()
    with open_log(logger.name), open_log(logger.name):
        logger.warning("disk trouble")
    assert capsys.readouterr().err == "disk trouble\n"
