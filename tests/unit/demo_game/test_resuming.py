"""Resuming a saved game in the terminal while the player who quit last is absent, in virtual time."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import trio

import failover
from demo_game.play import session
from demo_game.play.host_function import Pace, server
from demo_game.table.machine import Hexhold
from demo_game.terminal import console
from failover.storage.memory import MemoryStorage
from tests.unit.support.world import Air, Player, World, in_virtual_time, settled, until, voters

pytestmark = pytest.mark.trio(run=in_virtual_time)


class Evening:
    """Ada and Cyn have played and quit, Cyn last. Ada now opens the game in a terminal."""

    def __init__(self, nursery: trio.Nursery, capsys: pytest.CaptureFixture[str]) -> None:
        self._world, self._capsys = World(nursery, Air()), capsys
        self._saved: dict[str, dict[str, Any]] = {}
        self._output = ""
        self.keyboard, self.typed = trio.open_memory_channel[str](math.inf)

    async def open(self, name: str, **options: Any) -> Player:
        saved = self._saved.setdefault(name, {"storage": MemoryStorage()})
        serve = server(Pace())
        player = await self._world.open(machine=Hexhold(), serve=serve, name=name, **saved, **options)
        saved["at"] = player.address
        return player

    async def sees(self, text: str) -> None:
        def is_printed() -> bool:
            self._output += self._capsys.readouterr().out
            return text in self._output

        await until(is_printed)


@pytest.fixture
def resume(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> Callable[[trio.Nursery], Awaitable[tuple[Evening, failover.Member]]]:
    async def resume(nursery: trio.Nursery) -> tuple[Evening, failover.Member]:
        evening = Evening(nursery, capsys)
        ada = await evening.open("Ada", create=True)
        cyn = await evening.open("Cyn", ticket=await ada.member.invite())
        await until(lambda: voters(ada) == 2)
        await settled([ada, cyn])
        await ada.close()
        await trio.sleep(2.0)
        await cyn.close()
        member = (await evening.open("Ada")).member

        @asynccontextmanager
        async def open_session(*_: object) -> AsyncIterator[failover.Member]:
            yield member

        monkeypatch.setattr(session, "open_session", open_session)
        monkeypatch.setattr(console, "run_until_signal", lambda work: work())
        monkeypatch.setattr(console, "_next_line", evening.typed.receive)
        config = session.SessionConfig("Ada", tmp_path)
        nursery.start_soon(lambda: console.play_in_terminal(config, (), solo=False))
        await evening.sees("Waiting for Cyn to reconnect")
        await evening.sees("type  alone  to continue")
        return evening, member

    return resume


async def test_the_board_appears_when_the_missing_player_returns(resume: Any) -> None:
    async with trio.open_nursery() as nursery:
        evening, member = await resume(nursery)
        await evening.open("Cyn")
        await evening.sees("Open seat")
        await evening.keyboard.send("alone\n")
        await evening.sees("there is a host")
        await evening.keyboard.send("say hello\n")
        await until(lambda: any("hello" in line.text for line in member.state.lines))
        nursery.cancel_scope.cancel()


async def test_the_player_can_continue_alone_even_after_typing_a_move(resume: Any) -> None:
    async with trio.open_nursery() as nursery:
        evening, member = await resume(nursery)
        await evening.keyboard.send("ready\n")
        await evening.keyboard.send("alone\n")
        await evening.sees("Open seat")
        assert member.is_host
        nursery.cancel_scope.cancel()


async def test_a_known_loss_needs_confirmation(resume: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async with trio.open_nursery() as nursery:
        evening, member = await resume(nursery)
        monkeypatch.setattr(member._parts.requests, "unseen", lambda is_missing: 2)
        await evening.keyboard.send("alone\n")
        await evening.sees("missing 2 confirmed moves")
        assert not member.is_host
        await evening.keyboard.send("alone anyway\n")
        await evening.sees("Open seat")
        nursery.cancel_scope.cancel()
