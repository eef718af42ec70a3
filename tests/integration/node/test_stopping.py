"""Tests how a member stops: after a state machine error, after an exception in its `with` block, or on close."""

from pathlib import Path

import pytest
import trio

import failover
from failover.node.runtime.main_loop import MainLoop
from tests.support.tally import member


@pytest.mark.parametrize("storage", ["memory", "disk"])
async def test_a_state_machine_exception_stops_its_member_but_not_the_event_loop(
    storage: str, tmp_path: Path
) -> None:
    path = tmp_path / "a.db" if storage == "disk" else None
    async with member(create=True, storage=path) as alone:
        with pytest.raises(failover.OutcomeUnknown):
            await alone.request(b"boom", timeout=5)
        with trio.fail_after(5):
            events = [event async for event in alone.events()]
        stopped = events[-1]
        assert isinstance(stopped, failover.Stopped) and isinstance(stopped.error, failover.ApplyFailed)
        with pytest.raises(failover.Closed):
            await alone.request(b"after")


async def test_an_exception_in_the_block_propagates_unwrapped() -> None:
    cause = KeyError("cause")
    with pytest.raises(ValueError, match="mine") as raised:
        async with member(create=True):
            raise ValueError("mine") from cause
    assert raised.value.__cause__ is cause


async def test_a_keyboard_interrupt_in_the_block_propagates_unwrapped() -> None:
    with pytest.raises(KeyboardInterrupt):
        async with member(create=True):
            raise KeyboardInterrupt


async def test_a_member_that_fails_during_startup_raises_instead_of_hanging(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def raising(self: MainLoop) -> None:
        raise RuntimeError("the first round")

    monkeypatch.setattr(MainLoop, "iterate", raising)
    with trio.fail_after(5), pytest.raises(RuntimeError, match="the first round"):
        async with member(create=True):
            pass


async def test_stopped_is_emitted_before_leave_returns() -> None:
    async with member(create=True) as founder, member(ticket=await founder.invite()) as other:
        await other.leave()
        assert isinstance(other.poll()[-1], failover.Stopped)
