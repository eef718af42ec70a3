"""Tests failures and interruptions while a member opens, under trio or in its own thread."""

import os
import signal
import sys
import threading
from pathlib import Path

import pytest
import trio

import failover
from tests.support.tally import Tally, air, member, voters
from tests.support.waiting import DEADLINE_S, until, wait_for

pytestmark = pytest.mark.virtual_time


async def test_the_join_error_explains_that_there_is_no_host(monkeypatch: pytest.MonkeyPatch) -> None:
    async with (
        member(create=True) as founder,
        member(ticket=await founder.invite()) as other,
    ):
        await voters(2, founder, other)
        ticket = await founder.invite()
        air().cut.add(other.address)
        await until(lambda: not founder.is_host)
        monkeypatch.setattr("failover.node.bootstrap.join_client.ADMITTED_WITHIN_S", 0.3)
        with (
            trio.fail_after(5),
            pytest.raises(failover.Unreachable, match="too few of its computers are connected"),
        ):
            async with member(ticket=ticket):
                pass
        air().cut.clear()


@pytest.mark.parametrize("name", ["", "n" * 65, "\N{SNOWMAN}" * 22, "\ud800"])
async def test_an_invalid_name_raises_usage_error(name: str) -> None:
    with pytest.raises(failover.UsageError, match="name must be a string"):
        async with member(create=True, name=name):
            pass


def a_ticket_that_leads_nowhere() -> str:
    with failover.start_member(Tally(), create=True, bind="127.0.0.1") as founder:
        return founder.invite().result(DEADLINE_S)


@pytest.mark.skipif(sys.platform == "win32", reason="a process cannot send itself Ctrl+C there")
def test_ctrl_c_during_start_member_releases_the_thread_and_the_storage(tmp_path: Path) -> None:
    ticket = a_ticket_that_leads_nowhere()

    def interrupt() -> None:
        wait_for((tmp_path / "a.db").exists, "the member to begin opening")
        os.kill(os.getpid(), signal.SIGINT)

    threading.Thread(target=interrupt).start()
    with pytest.raises(KeyboardInterrupt):
        failover.start_member(Tally(), ticket=ticket, storage=tmp_path / "a.db", bind="127.0.0.1")
    assert [thread.name for thread in threading.enumerate() if "failover" in thread.name] == []
    with pytest.raises(failover.StorageMissing):  # not a locking error, so the file was released
        failover.start_member(Tally(), storage=tmp_path / "a.db", bind="127.0.0.1")


def test_start_member_propagates_errors_from_opening() -> None:
    with pytest.raises(failover.BadTicket):
        failover.start_member(Tally(), ticket="rubbish")
    with pytest.raises(TypeError):
        failover.start_member(Tally(), tickets="rubbish")


def test_calls_after_close_raise_closed() -> None:
    with failover.start_member(Tally(), create=True, bind="127.0.0.1") as alone:
        assert alone.request(b"a").result(DEADLINE_S) == b"1"
        waiting = alone.request(b"b")
        waiting.cancel()
    alone.close()
    for future in (alone.request(b"c"), alone.status()):
        with pytest.raises(failover.Closed):
            future.result(DEADLINE_S)
    assert isinstance(alone.poll()[-1], failover.Stopped)
