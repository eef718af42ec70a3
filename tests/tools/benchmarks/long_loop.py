"""Plays the game of the `loop` benchmark for an hour of virtual time, to show that nothing grows.

Two members with storage files run in this process. A third joins over the `hotspot` link, and leaves again.
"""

from __future__ import annotations

import gc
import os
import statistics
import sys
from pathlib import Path
from unittest import mock

import psutil
import trio
import trio.testing

from failover import NetSettings, Settings
from tests.integration.rooms.support.players import Party
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.loop_players import UnstreamedBounce
from tests.tools.benchmarks.report import Row

JOINS = 5
JOIN_EVERY_S = 6.0
"""The joins are spread over the five seconds between two snapshots."""


class OpenBounce(UnstreamedBounce):
    min_players = 1
    join_in_progress = True


def long_loop(bench: Bench) -> list[Row]:
    """Measure the memory, the storage files and the time to join at each of `Sizes.loop_minutes`."""
    with bench.storages("sqlite") as folder, mock.patch.dict(os.environ, FAILOVER_ROOMS=str(folder)):
        assert folder is not None
        return trio.run(_play, bench, folder, clock=trio.testing.MockClock(autojump_threshold=0))


async def _play(bench: Bench, folder: Path) -> list[Row]:
    rows = []
    async with trio.open_nursery() as nursery:
        party = Party(nursery)
        ada, ben = await party.match(OpenBounce, ("Ada", "Ben"))
        await _join_s(party, ada.room.ticket, 0)  # the first join fills caches
        for minutes in bench.sizes.loop_minutes:
            bench.say(f"long-loop: playing until minute {minutes:g}")
            await trio.sleep_until(60 * minutes)
            gc.collect()
            ben.seen()
            values = [
                ("ticks", ben.room.view.ticks, ""),
                ("resident memory", psutil.Process().memory_info().rss / 1e6, "MB"),
                ("Python's memory blocks", sys.getallocatedblocks(), ""),
                ("files of one member", _size_of(folder) / 2e6, "MB"),
            ]
            joins = [await _join_s(party, ada.room.ticket, seed) for seed in range(JOINS)]
            values.append(("time to join", 1000 * statistics.median(joins), "ms"))
            rows += [
                Row(name=f"minute {minutes:g}: {name}", value=value, unit=unit) for name, value, unit in values
            ]
        await ben.close()
        await ada.close()
    return rows


def _size_of(folder: Path) -> int:
    return sum(each.stat().st_size for each in folder.rglob("*") if each.is_file())


async def _join_s(party: Party, ticket: str, seed: int) -> float:
    began = trio.current_time()
    settings = Settings(net=NetSettings.emulating("hotspot", seed=seed))
    cyn = await party.open(OpenBounce, "Cyn", ticket, settings=settings)
    await cyn.until(lambda room: room.view)
    took_s = trio.current_time() - began
    cyn.room.leave()
    await cyn.close()
    party.laptops.remove(cyn)
    await trio.sleep_until(began + JOIN_EVERY_S)
    return took_s
