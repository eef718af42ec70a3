"""Sends one command to the host. A player's outbox and the gateway for guests both use this."""

import math

from failover import Member, UsageError
from failover.rooms.protocol.answers import Outcome, parse_answer_untrusted
from failover.rooms.protocol.changes import NOT_APPLIED
from failover.rooms.protocol.commands import Command, Tick, encode_command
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
    return await _wait_until_applied(member, reply)


class KeyedRequest:
    """A command that is applied at most once, even if it is sent again after the member has rejoined the game."""

    def __init__(self, member: Member[RoomView], command: Command) -> None:
        self.command = command
        self._data = encode_command(command)
        self._key = member.new_key()

    async def send(self, member: Member[RoomView]) -> Outcome:
        """Like `send_command`. If the command has already been applied, this returns its original outcome."""
        while (reply := await member.request(self._data, math.inf, key=self._key)) == NOT_APPLIED:
            self._key = member.new_key()
        return await _wait_until_applied(member, reply)

    async def withdraw(self, member: Member[RoomView]) -> Outcome | None:
        """Return the outcome if the command has been applied. Otherwise, make sure that it never is."""
        try:
            await member.request(encode_command(Tick()), math.inf, key=self._key)  # this only uses up the key
        except UsageError:  # the command has used it
            reply = await member.request(self._data, math.inf, key=self._key)
            if reply != NOT_APPLIED:
                return await _wait_until_applied(member, reply)
        return None


async def _wait_until_applied(member: Member[RoomView], reply: bytes) -> Outcome:
    answer = parse_answer_untrusted(reply)
    while member.state.room.revision < answer.revision:
        await member.state.changed.wait()
    return answer.outcome
