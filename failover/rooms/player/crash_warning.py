"""Notices when three or more computers are playing, and yet the loss of one would pause the game."""

from typing import NoReturn

from failover import Member, MemberId, MemberPresence
from failover.node.member_internals import MemberInternals
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

POLL_S = 0.5
WARN_AFTER_S = 5.0
"""The state is normal for a moment after a player has joined or left, until the cluster has chosen new voters."""
ONLY_LINK = "{} is the only link between the other players. If that player drops out, the game pauses."
TOO_MANY_OFFLINE = "Too many players are offline. If one more drops out, the game pauses."
BEHIND = "Until {} has caught up with the game, it pauses if another player drops out."
EXPOSED = "The game pauses if one player drops out."
SAFE_AGAIN = "The game now continues if any one player drops out."


class CrashWarning:
    """Any thread may read the public attributes."""

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier
        self.text = ""
        """The warning that applies now, or ""."""
        self.notice = ""
        """The latest warning, or `SAFE_AGAIN` once it has been resolved."""
        self.remedy = ""
        """How players turn on port mapping, if the start screen has a switch for it."""
        self._link: MemberPresence | None = None
        """The player whom the latest warning has named, until it is resolved."""
        self._own_id: MemberId | None = None

    def advise_on_pause(self, internals: MemberInternals) -> str:
        """Return the advice for a pause that a warning has predicted, or ""."""
        if self._link is None or self._link.id == self._own_id or internals.is_connected(self._link.id):
            return ""
        name = self._link.name
        remedy = f"Ask {name} to check the connection, or to reopen the game."
        return f"The others could reach you only through {name}, who has disconnected. {remedy}"

    async def keep_current(self, member: Member[RoomView]) -> NoReturn:
        """Update the attributes, and wake the program whenever they change."""
        self._own_id = member.id
        internals = MemberInternals(member)
        poller = Poller(internals.tolerance_changed, POLL_S)
        exposed_s = 0.0
        safe_s = 0.0
        while True:
            is_exposed = len(_players(member)) >= 3 and member.failures_survived == 0
            is_recovering = member.failures_survived > 0 and self.notice not in ("", SAFE_AGAIN)
            exposed_s = exposed_s + POLL_S if is_exposed else 0.0
            safe_s = safe_s + POLL_S if is_recovering else 0.0
            before = self.text, self.notice
            if member.failures_survived > 0:
                self._link = None
            self.text = self._describe(member) if exposed_s > WARN_AFTER_S else ""
            self.notice = SAFE_AGAIN if safe_s > WARN_AFTER_S else self.text or self.notice
            if (self.text, self.notice) != before:
                self._notifier.notify()
            has_newcomer = member.failures_survived == 0 and len(_players(member)) < _count_connected(member)
            await poller.wait(is_idle=not (is_exposed or is_recovering or has_newcomer))

    def _describe(self, member: Member[RoomView]) -> str:
        """Return the warning, with a cause only if one is observed."""
        internals = MemberInternals(member)
        membership = internals.membership
        connected = {each.id for each in member.members if each.is_connected}
        if membership is None:
            return EXPOSED
        if membership.survivable(connected) > 0 and not internals.are_links_independent:
            if link := internals.sole_link:  # remembered, because its failure hides that
                self._link = next((each for each in member.members if each.id == link), None)
            return _describe_link(internals, self._link, self.remedy)
        if membership.voters - connected:
            return TOO_MANY_OFFLINE
        # With too few voters, the leader promotes every connected member that it has seen to keep up.
        behind = [each.name for each in _players(member) if each.id not in membership.voters]
        return BEHIND.format(behind[0]) if behind and len(membership.voters) < 3 else EXPOSED


def _count_connected(member: Member[RoomView]) -> int:
    return sum(each.is_connected and not each.is_witness for each in member.members)


def _players(member: Member[RoomView]) -> list[MemberPresence]:
    """Return the connected members that are in the room. A newcomer enters it only after its download."""
    room = member.state.room
    return [each for each in member.members if each.is_connected and room.find(each.id) is not None]


def _describe_link(internals: MemberInternals, link: MemberPresence | None, remedy: str) -> str:
    warning = ONLY_LINK.format(link.name if link else "One player")
    if internals.relay_status() is not None:  # the game has a relay, whose outage has its own notice
        return warning
    failure = internals.own_address.mapping_failure
    if failure is not None and failure.remedy:
        return f"{warning} To prevent that, {failure.remedy}, and reopen the game."
    if remedy:
        return f"{warning} To prevent that, {remedy}."
    if internals.own_address.maps_port:
        return f"{warning} To prevent that, another player must enable UPnP, or the game needs a relay."
    return f"{warning} To prevent that, the game needs a relay, or port mapping in another home."
