"""Notices when three or more computers are playing, and yet the loss of one would pause the game."""

from typing import NoReturn

from failover import Member, MemberPresence
from failover.node.member_internals import MemberInternals
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

POLL_S = 0.5
WARN_AFTER_S = 5.0
"""The state is normal for a moment after a player has joined or left, until the cluster has chosen new voters."""
ONLY_LINK = "{} is the only link between the other players. If that player drops out, the game pauses."
TOO_MANY_OFFLINE = "Too many players are offline. If one more drops out, the game pauses."
SAFE_AGAIN = "The game now continues if any one player drops out."


class CrashWarning:
    """Any thread may read the public attributes."""

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier
        self.text = ""
        """The warning that applies now, or ""."""
        self.notice = ""
        """The latest warning, or `SAFE_AGAIN` once it has been resolved."""
        self._link: MemberPresence | None = None
        """The player whom the latest warning has named, until it is resolved."""

    def advise_on_pause(self, internals: MemberInternals) -> str:
        """Return the advice for a pause that a warning has predicted, or ""."""
        if self._link is None or internals.is_connected(self._link.id):
            return ""
        name = self._link.name
        return f"The others could reach you only through {name}, who is gone. Ask {name} to reopen the game."

    async def keep_current(self, member: Member[RoomView]) -> NoReturn:
        """Update the attributes, and wake the program whenever they change."""
        internals = MemberInternals(member)
        poller = Poller(internals.tolerance_changed, POLL_S)
        exposed_s = 0.0
        safe_s = 0.0
        while True:
            players = sum(each.is_connected and not each.is_witness for each in member.members)
            is_exposed = players >= 3 and member.failures_survived == 0
            is_recovering = member.failures_survived > 0 and self.notice not in ("", SAFE_AGAIN)
            exposed_s = exposed_s + POLL_S if is_exposed else 0.0
            safe_s = safe_s + POLL_S if is_recovering else 0.0
            before = self.text, self.notice
            if member.failures_survived > 0:
                self._link = None
            elif exposed_s > WARN_AFTER_S and (link := internals.sole_link):  # its failure hides that
                self._link = next((each for each in member.members if each.id == link), None)
            self.text = _describe(internals, self._link) if exposed_s > WARN_AFTER_S else ""
            self.notice = SAFE_AGAIN if safe_s > WARN_AFTER_S else self.text or self.notice
            if (self.text, self.notice) != before:
                self._notifier.notify()
            await poller.wait(is_idle=not (is_exposed or is_recovering))


def _describe(internals: MemberInternals, link: MemberPresence | None) -> str:
    if internals.are_links_independent:
        return TOO_MANY_OFFLINE
    warning = ONLY_LINK.format(link.name if link else "One player")
    failure = internals.own_address.mapping_failure
    if failure is not None and failure.remedy:
        return f"{warning} To prevent that, {failure.remedy}, and reopen the game."
    if internals.own_address.maps_port:
        return f"{warning} To prevent that, another player must enable UPnP, or the game needs a relay."
    return f"{warning} To prevent that, the game needs a relay, or port mapping in another home."
