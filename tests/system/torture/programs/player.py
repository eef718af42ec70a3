"""A player's program: keeps making moves, and records everything that the ready-made screens would show.

It reads these commands, each of which stands for a button: `kick NAME`, `choose NAME`, `restart`, `close` and
`leave`. The command `dump` records the world, and `hand_over NAME` calls that method. `end`, `rematch MATCH`,
`load` and `unload` are requests to a server script.
"""

import itertools
import json
import logging
import os
import sys
import time
from pathlib import Path

from failover.ui import OverlayModel, StartModel
from tests.system.torture.programs import mine
from tests.system.torture.programs.hosted_game import HostedGame
from tests.system.torture.programs.launched_game import play_launched
from tests.system.torture.programs.room_game import RoomGame
from tests.system.torture.programs.script_game import ScriptGame
from tests.system.torture.support.evening_bugs import BUGS
from tests.system.torture.support.records import Notes

GAMES = {"room": RoomGame, "hosting": HostedGame, "script": ScriptGame}
FRAME_S = 1 / mine.TICK_RATE
FRAMES_PER_MOVE = 13
FRAMES_PER_SCREEN = 6
NO_GAME = {"view": None, "pending": None, "id": None, "players": []}


class Player:
    def __init__(self, options):
        self._options = options
        self._notes = Notes(Path(options["records"]))
        self._numbers = itertools.count(1)
        self._has_finished = False
        self._prompt = None
        self._restart = None
        self._lobby_actions = ()
        self._rows = ()
        """The buttons and the list of players as they were last drawn. Commands act only on these."""

    def run(self):
        if self._options["is_launched"]:
            play_launched(self, Path(self._options["records"]))
            assert self._has_finished, "the launcher has quit by itself"
            return
        game_class = GAMES[self._options["workload"]]
        handle = self.run_start_screen(StartModel(game_class.launcher))
        if handle is None:
            return
        game = game_class(handle, self.record)
        overlay = OverlayModel(handle, lobby="auto")
        with handle:
            for frame in _frames():
                if not self.run_frame(handle, game, overlay, frame):
                    break
        game.step()  # for the last events and replies

    def run_frame(self, handle, game, overlay, frame):
        """Return False once the program should exit. A game that has ended stays on the screen."""
        game.step()
        self._run_command(handle, game, _read_command())
        if handle.is_closed and not getattr(handle, "has_ended", False):
            prompt = handle.prompt
            self.record("closed", text=prompt.text if prompt else "")
            self._has_finished = True
        if self._has_finished:
            return False
        if frame % FRAMES_PER_MOVE == 0 and game.can_move:
            self._move(game)
        if frame % FRAMES_PER_SCREEN == 0:
            self._draw_game(game, overlay)
        return True

    def run_start_screen(self, model):
        """Return the open game, or None if it was refused or the player has quit."""
        model.name = self._options["name"]
        model.code = self._options["code"] or ""
        if self._options["resumes"] and model.saved:
            model.resume(model.saved[0])
        elif model.code:
            model.join()
        else:
            self.record("created")
            model.host()
        for frame in _frames():
            if (handle := model.poll()) is not None:
                return handle
            if model.error:
                self.record("refused", text=model.error)
                return None
            match _read_command():
                case ["choose", name]:
                    self._choose(name)
                case ["close"]:
                    model.cancel()
                    return None
            if frame % FRAMES_PER_SCREEN == 0:
                self._draw(model.prompt, notice=model.progress, has_ended=model.has_ended, **NO_GAME)
        return None

    def record(self, kind, **values):
        self._notes.add(at=time.monotonic(), kind=kind, **values)

    def _move(self, game):
        number = next(self._numbers)
        entry = f"{self._options['process']}.{number}"
        self.record("sent", entry=entry)
        game.move(entry, number)

    def _draw_game(self, game, overlay):
        for text in overlay.take_notices():
            self.record("notice", text=text)
        state = overlay.state()
        self._rows = state.players
        self._restart = state.restart
        self._lobby_actions = state.lobby_actions
        me = next((each for each in state.players if "You" in each.notes), None)
        self._draw(
            state.prompt,
            code=state.ticket if self._options["uses_tickets"] else state.code,
            id=me and me.id,
            players=[[each.name, each.is_connected] for each in state.players],
            is_host=me is not None and "Host" in me.notes,
            is_owner=me is not None and "Owner" in me.notes,
            has_ended=state.has_ended,
            lobby=state.lobby_text,
            **game.screen(),
        )

    def _draw(self, prompt, **values):
        self._prompt = prompt
        text = prompt.text if prompt else ""
        choices = [each.name for each in prompt.choices] if prompt else []
        choices += [each.name for each in self._lobby_actions]
        self.record("screen", prompt=text, choices=choices, **values)

    def _choose(self, name):
        if self._prompt and (choice := self._prompt.find(name)):
            self.record("chose", choice=name)
            choice.choose()
        elif action := next((each for each in self._lobby_actions if each.name == name), None):
            self.record("chose", choice=name)
            action.run()

    def _run_command(self, handle, game, words):
        match words:
            case ["kick", name]:
                for row in self._rows:
                    if row.name == name and row.kick:
                        row.kick()
            case ["choose", name]:
                self._choose(name)
            case ["dump"]:
                game.dump()
            case ["end" | "load" | "unload"] | ["rematch", _]:
                game.request(" ".join(words))
            case ["restart"] if self._restart:
                self._restart()
            case ["hand_over", name]:
                handle.hand_over(name)
            case ["close"]:
                self._has_finished = True
            case ["leave"]:
                self.record("chose", choice="leave")
                handle.leave()


def _frames():
    for frame in itertools.count():
        yield frame
        time.sleep(-time.monotonic() % FRAME_S)


def _read_command():
    return sys.stdin.buffer.readline().decode().split()


def main():
    options = json.loads(sys.argv[1])
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    os.set_blocking(sys.stdin.fileno(), False)
    if options["planted"]:
        BUGS[options["planted"]].plant()
    Player(options).run()


if __name__ == "__main__":
    main()
