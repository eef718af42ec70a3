"""Notices when three or more computers are playing, and yet the loss of one would pause the game."""

from __future__ import annotations

from typing import NoReturn

from failover import Member
from failover.node.member_internals import MemberInternals
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

POLL_S = 0.5
WARN_AFTER_S = 5.0
"""The state is normal for a moment after a player has joined or left, until the cluster has chosen new voters."""
ONLY_LINK = "One player is the only link between the others. If that player drops out, the game pauses."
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
            self.text = _describe(internals) if exposed_s > WARN_AFTER_S else ""
            self.notice = SAFE_AGAIN if safe_s > WARN_AFTER_S else self.text or self.notice
            if (self.text, self.notice) != before:
                self._notifier.notify()
            await poller.wait(is_idle=not (is_exposed or is_recovering))


def _describe(internals: MemberInternals) -> str:
    if internals.are_links_independent:
        return TOO_MANY_OFFLINE
    failure = internals.own_address.mapping_failure
    if failure is not None and failure.remedy:
        return f"{ONLY_LINK} To prevent that, {failure.remedy}, and reopen the game."
    if internals.own_address.maps_port:
        return f"{ONLY_LINK} To prevent that, another player must enable UPnP, or the game needs a relay."
    return f"{ONLY_LINK} To prevent that, the game needs a relay, or port mapping in another home."
