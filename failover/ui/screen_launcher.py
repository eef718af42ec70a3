"""The launcher of the ready-made start screens, which adds a switch for port mapping and a network check."""

import atexit
from contextlib import suppress
from functools import partial
from typing import Any

from failover import Unreachable
from failover.logs import RECENT_MAX, recent_lines
from failover.node.bootstrap.join_diagnosis import OTHER_HOMES
from failover.rooms import is_tryout
from failover.rooms.saved import file_name_of, rooms_folder
from failover.ui.launcher import Launcher, OpenGame, Target, room_of
from failover.ui.network_check import SWITCH, NetworkCheck
from failover.ui.overlay_model import OWN_SOCKETS
from failover.ui.redaction import redacted

CHECK = "Check my network"
SWITCH_NOTICE = "This switch opens a port in your router during a game."
REPORT_NOTICE = "The report has a recent log with the players' names, but no code, ticket or public address."
_TURN_ON = f'turn on "{SWITCH}" on the start screen'
_JOIN_ADVICE = (
    f'the host must {_TURN_ON}, and send a new ticket. If it is on already, use "{CHECK}" to find a friend who '
    "can host"
)


class ScreenLauncher(Launcher):
    """Only these screens apply the player's choice, because a game's own screens would not show it."""

    def __init__(self, game: type[Any] | str, **options: Any) -> None:
        super().__init__(game, **options)
        self._open_with = partial(Launcher, game, **options)
        self._caveat = ""
        """What the check cannot know about this game."""
        if options.get("addresses"):
            self._caveat = "This game is set up for a forwarded port, which the check cannot test."
        elif isinstance(game, str) and not self.has_server:
            self._caveat = OWN_SOCKETS
        self._game_id = game if isinstance(game, str) else str(getattr(game, "id", ""))
        file_name = file_name_of(self._game_id)
        self._marker = rooms_folder() / f"{file_name}.port-mapping"
        """This file exists while the switch is on."""
        self._log_file = rooms_folder() / f"{file_name}.log"
        self._earlier_log: list[str] | None = None
        decision = options.get("port_mapping")
        if decision is None and getattr(options.get("settings"), "port_mapping", False):
            decision = True
        self.has_check = options.get("transport") is None
        """A custom transport does not use this computer's network in a way that the library knows."""
        self.has_switch = self.has_check and decision is None and not is_tryout()
        self.is_switched_on = self._marker.is_file() if self.has_switch else bool(decision)
        self.check = NetworkCheck(
            relay=options.get("relay"), port=options.get("port") or 0, port_mapping=decision is not False
        )

    def toggle(self) -> None:
        """Turn the switch on or off. If the choice cannot be stored, it applies until the program ends."""
        self.is_switched_on = not self.is_switched_on
        with suppress(OSError):
            if self.is_switched_on:
                self._marker.parent.mkdir(parents=True, exist_ok=True)
                self._marker.touch()
            else:
                self._marker.unlink(missing_ok=True)

    def verdict(self) -> list[str]:
        """Return the result of the check, with what is specific to this game."""
        paragraphs = self.check.verdict(is_switched_on=self.is_switched_on)
        return [*paragraphs, self._caveat] if paragraphs and self._caveat else paragraphs

    def report(self) -> str:
        """Return the text for the game's author."""
        return self.check.report(self._game_id, is_switched_on=self.is_switched_on, earlier_log=self._load_log())

    def open(self, name: str, target: Target) -> OpenGame:
        self.check.wait()  # it may be using the game's port
        self._load_log()
        if not self.has_switch:
            return super().open(name, target)
        is_on = self.is_switched_on
        try:
            game = self._open_with(port_mapping=is_on).open(name, target)
        except Unreachable as error:
            text = error.player_text.replace(OTHER_HOMES, _JOIN_ADVICE)
            raise Unreachable(*error.args, cause=error.cause, player_text=text) from error
        link = room_of(game)._link
        remedy = f"restart the game, and {_TURN_ON}"
        link.crash_warning.remedy = f"the other players can {remedy}"
        if not is_on:
            link.invitation.lan_advice = f"To change that, {remedy}."
            link.invitation.ticket_advice = link.connectivity.ticket_advice = f"To send one yourself, {remedy}."
        return game

    def _load_log(self) -> list[str]:
        """Return the log of earlier runs, and have this run's added to it when the program exits.

        A player who had a problem in a game must restart it to reach the check.
        """
        if self._earlier_log is None:
            self._earlier_log = []
            with suppress(OSError):
                self._earlier_log = self._log_file.read_text(encoding="utf-8", errors="replace").splitlines()
            atexit.register(self._save_log, self._earlier_log)
        return self._earlier_log

    def _save_log(self, earlier: list[str]) -> None:
        lines = [*earlier, *recent_lines.copy()][-RECENT_MAX:]
        with suppress(OSError):
            self._log_file.write_text("".join(f"{redacted(each)}\n" for each in lines), encoding="utf-8")
