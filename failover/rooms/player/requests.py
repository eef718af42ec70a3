"""Sends one command to the host. A player's outbox and the gateway for guests both use this."""

from __future__ import annotations

import math

from failover import Member
from failover.rooms.protocol.answers import Outcome, parse_answer_untrusted
from failover.rooms.protocol.changes import NOT_APPLIED
from failover.rooms.protocol.commands import Command, encode_command
from failover.rooms.protocol.view import RoomView


async def send_command(member: Member[RoomView], command: Command) -> Outcome:
    """Send a command, and wait until this member's own state includes it.

    `Member.request` retries across host migrations, and the cluster applies the request at most once. There is no
    timeout, because a command waits for as long as the room is paused.
    """
    data = encode_command(command)
    reply = NOT_APPLIED
    while reply == NOT_APPLIED:
        reply = await member.request(data, math.inf)
    answer = parse_answer_untrusted(reply)
    while member.state.room.revision < answer.revision:
        await member.state.changed.wait()
    return answer.outcome
