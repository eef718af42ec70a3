"""Describes the computers that can host a room. Any thread may call these functions."""

from dataclasses import dataclass, field

from failover import MemberId
from failover.node.member_internals import MemberInternals
from failover.rooms.game import Player
from failover.rooms.player.link import Link


@dataclass(frozen=True)
class Computer:
    """A player's computer, as listed in `computers`. Equality ignores `is_host`, `fitness` and `ping_ms`."""

    player_id: str
    """Identifies the player, as `Hosting.player_id` does."""
    name: str
    """The player's name."""
    is_connected: bool
    """Whether the player is running the game and is reachable."""
    addresses: tuple[str, ...] = ()
    """With `share_hosting`, the computer's IPv4 addresses, with the most promising first."""
    is_host: bool = field(default=False, compare=False)
    """Whether that computer is the host."""
    fitness: int = field(default=0, compare=False)
    """How suitable that computer is as the host, from 1 to 255, or 0 if that is unknown."""
    ping_ms: float | None = field(default=None, compare=False)
    """The round-trip time from this computer: 0 for itself, and None if disconnected or not measured yet."""


def list_computers(link: Link) -> tuple[Computer, ...]:
    member = link.member
    scores = MemberInternals(member).log_status().fitness if member else {}
    pings_ms = MemberInternals(member).pings_ms() if member else {}
    host = link.connectivity.host
    latest = link.publisher.latest
    if latest is None:
        return ()
    computers = []
    for member_id, person in _people_at_computers(link).items():
        is_connected = person.is_connected and not _is_missing(person, link)
        computer = Computer(
            latest.room.player_id_of(member_id),
            person.name,
            is_connected,
            is_host=host is not None and host.host == member_id,
            fitness=scores.get(member_id, 0) if is_connected else 0,
            ping_ms=pings_ms.get(member_id) if is_connected else None,
        )
        computers.append(computer)
    return tuple(computers)


def next_host_name(link: Link) -> str:
    member = link.member
    host = link.connectivity.host
    if member is None or host is None:
        return ""
    people = _people_at_computers(link)
    for voter in MemberInternals(member).next_hosts():
        if voter != host.host and voter in people and people[voter].is_connected:
            return people[voter].name
    return ""


def _is_missing(person: Player, link: Link) -> bool:
    """The room's state cannot record a disconnection that has cost the quorum, but the pause does."""
    paused = link.connectivity.paused
    if paused is None or person.id == link.id:
        return False
    return paused.is_offline or person.name in paused.missing


def _people_at_computers(link: Link) -> dict[MemberId, Player]:
    latest = link.publisher.latest
    if latest is None:
        return {}
    return {MemberId(each.id): each for each in latest.room.people if not each.is_guest}
