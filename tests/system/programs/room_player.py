"""A player in a room, controlled as a `Child`. It also runs on Windows, and under failover 0.2.0.

Every move appends a unique word to the state. Confirmed moves, events and warnings are written to a journal file
at once, so that a test can still read them after it has killed the process.
"""

import itertools
import json
import logging
import os
import sys
import threading
import time
from pathlib import Path
from typing import Any

from failover import Settings, Timing
from failover.rooms import Game, GameContext, Room, StateChanged, create_room, join_room, move
from tests.support.waiting import wait_for
from tests.system.support.parentage import die_with_parent


class Words(Game[list[str]]):
    id = "org.example.words"
    min_players, max_players, max_spectators = 1, 8, 4

    def setup(self, ctx: GameContext) -> list[str]:
        return []

    def spectator_view(self, state: list[str]) -> list[str]:
        return state

    @move
    def append(self, words: list[str], ctx: GameContext, word: str) -> int:
        words.append(word)
        return len(words) - 1


class Journal(logging.Handler):
    """A file of JSON lines, which also receives the library's warnings."""

    def __init__(self, path: Path) -> None:
        super().__init__(logging.WARNING)
        self._file = path.open("ab", buffering=0)

    def write(self, kind: str, value: object) -> None:
        self._file.write(json.dumps([kind, value]).encode() + b"\n")

    def emit(self, record: logging.LogRecord) -> None:
        self.write("warning", self.format(record))


def running_member(room):
    """Return the member behind a room, or None. This program also runs under the released libraries."""
    link = room._link
    if hasattr(link, "member"):
        return link.member
    running = link._running
    return running and running[0]


class Player:
    """Handles the requests of the test. Each `do_` method is one operation."""

    def __init__(self, room: Room[Any], journal: Journal, label: str) -> None:
        self._room, self._journal = room, journal
        self._words = (f"{label}.{number}" for number in itertools.count())
        self._is_playing = self.is_closing = False
        self._stream: threading.Thread

    def record_events(self) -> None:
        while not self._room.is_closed:
            for event in self._room.poll(timeout=1):
                if not isinstance(event, StateChanged) and not self.is_closing:
                    self._journal.write(type(event).__name__, str(event))

    def do_status(self) -> dict[str, Any]:
        room = self._room
        member = wait_for(lambda: running_member(room), "the member to reopen")
        status = member.status()
        return {
            **{name: getattr(room, name) for name in ("code", "ticket", "seat", "phase", "is_host", "is_paused")},
            # The room's property can be a quarter of a second old, so it may predate the latest kill.
            "survives_crash": getattr(room, "survives_crash", False) and status.survives_crash,
            "failures_survived": room.failures_survived,
            "connected": sorted([*(each.name for each in room.players if each.is_connected), *room.spectators]),
            "voters": sorted(each.name for each in status.members if each.votes),
            "paths": {each.name: each.link.path for each in status.members if each.link},
        }

    def do_words(self) -> dict[str, Any]:
        return {"words": self._room.view}

    def do_start(self) -> dict[str, Any]:
        self._room.start().result()
        return {}

    def do_move(self) -> dict[str, Any]:
        """Make one move, and return the time of its confirmation."""
        word = next(self._words)
        position = self._room.send(Words.append, word).result()
        confirmed_at = time.monotonic()
        self._journal.write("confirmed", [position, word])
        return {"at": confirmed_at}

    def do_play(self) -> dict[str, Any]:
        """Make one move after another until `do_rest`, so that a move is nearly always in flight."""

        def play() -> None:
            while self._is_playing:
                self.do_move()

        self.do_move()
        self._is_playing, self._stream = True, threading.Thread(target=play, daemon=True)
        self._stream.start()
        return {}

    def do_rest(self) -> dict[str, Any]:
        """Stop playing, and wait until the move in flight is confirmed."""
        self._is_playing = False
        self._stream.join()
        return {}

    def do_continue_alone(self) -> dict[str, Any]:
        self._room.continue_alone().result()
        return {}

    def do_pid(self) -> dict[str, Any]:
        """Return the process ID, which under Wine differs from the one that Linux sees."""
        return {"pid": os.getpid()}


def main(name: str, label: str, folder: str, code: str, timing: dict[str, float], **options: Any) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    journal = Journal(Path(folder, f"{label}.journal"))
    logging.getLogger().addHandler(journal)
    threading.excepthook = lambda failure: journal.write("warning", repr(failure.exc_value))
    if timing:
        options["settings"] = Settings(timing=Timing(**timing))
    room = join_room(Words, code, name=name, **options) if code else create_room(Words, name=name, **options)
    with room:
        player = Player(room, journal, label)
        threading.Thread(target=player.record_events, daemon=True).start()
        for request in map(json.loads, sys.stdin):
            result = getattr(player, f"do_{request['do']}")()
            print(json.dumps({"number": request["number"], **result}), flush=True)
        player.is_closing = True


if __name__ == "__main__":
    die_with_parent()
    main(**json.loads(sys.argv[1]))
