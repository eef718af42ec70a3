"""Writes a sample storage file with this version of the library, for the compatibility tests in `data/`.

Run `python -m tests.unit.api.programs.make_storage FILE` at the commit of each release.
"""

import sys
from dataclasses import replace

import trio

import failover
from failover.machines import open_dictionary

KEYS = 40
ROUNDS = 6
"""How often each key is written. The earlier writes end up in a snapshot, and the last ones only in the log."""
CONTENT = {f"key {key}": {"round": ROUNDS - 1, "text": "öß"} for key in range(KEYS)} | {
    "all": [1, 2.5, None, b"raw"]
}


async def write(path: str) -> None:
    """Create a one-member cluster at `path`, write `CONTENT`, open an invite, and close the member."""
    timing = replace(failover.Timing(), snapshot_entries=100, kept_entries=5)
    storage = failover.SqliteStorage(path, machine=lambda: None)  # not tied to this computer
    async with open_dictionary(
        storage=storage, create=True, name="Ada", settings=failover.Settings(timing=timing), bind="127.0.0.1"
    ) as board:
        for turn in range(ROUNDS):
            for key in range(KEYS):
                await board.set(f"key {key}", {"round": turn, "text": "öß"})
        await board.set("all", CONTENT["all"])
        await board.member.invite(uses=3, expires_s=1e9)


if __name__ == "__main__":
    trio.run(write, sys.argv[1])
