"""Wording for the reach of a short code and for a fragile network, shared by the window and the terminal."""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import failover


class Controls(NamedTuple):
    """How a player reaches the network options."""

    relay: str
    """The end of "set a relay ..."."""
    map_port: str
    """The instruction for turning on port mapping."""


SWITCH = "Play with friends in other homes"
IN_WINDOW = Controls("in Settings", f'turn on "{SWITCH}" in the menu')
IN_TERMINAL = Controls("with --relay", "pass --map-port")
WARN_AFTER_S = 5.0
"""How long a game must be unable to survive a crash before the players are warned.

That state is normal for a moment after a player has joined or left, until the cluster has chosen new voters.
"""
ONLY_LINK = (
    "One player is the only link between the others. If they drop out, the game pauses. A relay fixes this."
)
TOO_MANY_OFFLINE = "Too many players are offline. If one more drops out, the game pauses."
BEHIND = "Until {} has caught up with the game, it pauses if another player drops out."
EXPOSED = "The game pauses if one player drops out."
TWO_COMPUTERS = (
    "Two computers play on if one game crashes, but pause briefly if one loses power, freezes or goes offline. "
    "A third player or a witness avoids that."
)
TWO_UNPROTECTED = (
    "These two computers cannot confirm each other's crashes, so the game pauses if either drops out. A third "
    "player or a witness covers that."
)
"""Shown if one of the two has no watchdog."""

_RELAY_PROBLEMS = {
    "access key": ("the relay rejected the access key", "Ask its owner for the key."),
    "full": ("the relay is full", "Try again later."),
    "network quota": ("the relay has too many players from this network", "Try again later."),
    "refused": ("the relay refused this computer", "Ask its owner."),
    "unresolved": ("the relay was not found", "Check its name and your internet connection."),
    "unresponsive": ("the relay is not responding", "Check its name, and ask its owner if it is running."),
}


def relay_problem(relay: failover.RelayStatus) -> tuple[str, str]:
    """Return why the relay is not connected and the remedy, in a player's words."""
    return _RELAY_PROBLEMS.get(relay.cause, (relay.problem, ""))


def code_reach(status: failover.Status, controls: Controls, *, maps_port: bool = False) -> str:
    """Describe where the short code works."""
    relay = status.relay
    if relay is None and status.mapping_problem and status.host == status.member:  # others can reach the host
        return status.mapping_problem
    if relay is None and any(each.link and each.link.path == "direct" for each in status.members):
        return "Works in only one player's home. Friends elsewhere can try the ticket."
    if relay is None and maps_port:
        return "Works on this network only. Friends in other homes can try the ticket."
    if relay is None:
        return (
            f"Works on this network only. For internet play, {controls.map_port}, or set a relay {controls.relay}."
        )
    if relay.is_connected:
        return f"Works over the internet, for friends who set the relay {relay.name}."
    cause, remedy = relay_problem(relay)
    return f"Works only on this network right now: {cause}. {remedy}".rstrip()


def tolerance(status: failover.Status) -> str:
    """Describe which failures the game would survive right now."""
    count = status.failures_survived
    if count > 0:
        return f"Survives the loss of {count} computer{'' if count == 1 else 's'} at a time."
    if status.survives_crash:
        return "Survives a crashed game. A lost computer causes a pause."
    return "Cannot survive another failure."


def _describe_exposure(status: failover.Status) -> str:
    """Return the warning, with a cause only if the status shows one."""
    voters = [each for each in status.members if each.votes]
    connected = sum(each.is_connected for each in voters)
    if 2 * (connected - 1) > len(voters):  # a voter is spare, so the library has found paths that need one member
        return ONLY_LINK
    if connected < len(voters):
        return TOO_MANY_OFFLINE
    behind = [each.name for each in status.members if each.is_connected and each.kind == "learner"]
    return BEHIND.format(behind[0]) if behind else EXPOSED


class CrashWarning:
    """Tells the players when the game would not survive the loss of one computer.

    With three or more connected players, that is a fault and gets a warning. With two, it is normal and gets a
    note, which states whether the game would at least survive a crash.
    """

    def __init__(self) -> None:
        self.text = ""
        """The warning, or "" if there is nothing to warn about."""
        self.note = ""
        """`TWO_COMPUTERS`, `TWO_UNPROTECTED`, or "" unless the game depends on exactly two computers."""
        self._since: float | None = None
        self._unprotected_since: float | None = None

    def update(self, status: failover.Status, now: float) -> bool:
        """Update `text` and `note` from the member's status. Return True if there is a new warning to announce."""
        before = self.text
        players = sum(each.is_connected and each.kind != "witness" for each in status.members)
        if status.failures_survived != 0 or players < 3:
            self._since, self.text = None, ""
        elif self._since is None:
            self._since = now
        elif now - self._since >= WARN_AFTER_S:
            self.text = _describe_exposure(status)
        self._update_note(status, players, now)
        return self.text not in ("", before)

    def _update_note(self, status: failover.Status, players: int, now: float) -> None:
        if players != 2 or status.failures_survived != 0:
            self._unprotected_since, self.note = None, ""
        elif status.survives_crash:
            self._unprotected_since, self.note = None, TWO_COMPUTERS
        elif self._unprotected_since is None:
            self._unprotected_since, self.note = now, ""
        elif now - self._unprotected_since >= WARN_AFTER_S:
            self.note = TWO_UNPROTECTED
