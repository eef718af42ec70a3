"""Measures a host's tick rate and traffic, for `failover try`."""

import trio

from failover import Member
from failover.rooms.player.link import Link
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.schema import Schema

INTERVAL_S = 2.0
_HEADERS_SIZE = 28
"""What IPv4 and UDP add to each datagram."""


async def measure_host(schema: Schema, link: Link) -> str:
    """Return a summary of the next `INTERVAL_S`, or "" unless this player hosts one match throughout."""
    member = link.member
    if member is None or not member.is_host or member.state.room.phase != "playing":
        await trio.sleep(INTERVAL_S / 4)
        return ""
    began = trio.current_time()
    before = member.state.room
    calls = link.call_counts.copy()
    sent = _bytes_sent(member)
    await trio.sleep(INTERVAL_S)
    if link.member is not member or not member.is_host or member.state.room.stage != before.stage:
        return ""
    seconds = trio.current_time() - began
    room = member.state.room
    calls = link.call_counts - calls
    rates = [f"{_rounded(calls[name] / seconds)} of {rate:g} ticks/s" for name, rate in schema.tick_rates.items()]
    rates = rates or [f"{_rounded((room.revision - before.revision) / seconds)} changes/s"]
    total = sum(max(0, count - sent.get(peer, count)) for peer, count in _bytes_sent(member).items())
    upload = f"upload {8 * total / seconds / 1e6:.2f} Mbit/s"
    return f"{', '.join(rates)}, state {_rounded(len(room.game) / 1000)} kB, {upload}"


def _bytes_sent(member: Member[RoomView]) -> dict[bytes, int]:
    links = {each.member: each.link for each in member.status().members if each.link is not None}
    return {peer: each.bytes_out + _HEADERS_SIZE * each.datagrams_out for peer, each in links.items()}


def _rounded(number: float) -> str:
    return f"{number:.2g}" if number < 10 else f"{number:,.0f}"
