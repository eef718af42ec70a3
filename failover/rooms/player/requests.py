"""Sends one command to the host. A player's outbox and the gateway for guests both use this."""

import math

from failover import Member, UsageError
from failover.node.member_internals import MemberInternals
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
    while (outcome := await _request(member, data)) is None:
        pass
    return outcome


class KeyedRequest:
    """A command that is applied at most once, even if it is sent again after the member has rejoined the game."""

    def __init__(self, member: Member[RoomView], command: Command) -> None:
        self.command = command
        self._data = encode_command(command)
        self._key = member.new_key()

    async def send(self, member: Member[RoomView]) -> Outcome:
        """Like `send_command`. If the command has already been applied, this returns its original outcome."""
        while (outcome := await _request(member, self._data, self._key)) is None:
            self._key = member.new_key()
        return outcome

    async def withdraw(self, member: Member[RoomView]) -> Outcome | None:
        """Return the outcome if the command has been applied. Otherwise, make sure that it never is."""
        try:
            await member.request(encode_command(Tick()), math.inf, key=self._key)  # this only uses up the key
        except UsageError:  # the command has used it
            return await _request(member, self._data, self._key)
        return None


async def _request(member: Member[RoomView], data: bytes, key: bytes | None = None) -> Outcome | None:
    """Return the outcome once this member has applied the command, or None if the host has not applied it.

    If this member continues alone after the answer, its log may lack the command, so it asks again. Without a key,
    the command must therefore be safe to repeat.
    """
    internals = MemberInternals(member)
    while (reply := await member.request(data, math.inf, key=key)) != NOT_APPLIED:
        answer = parse_answer_untrusted(reply)
        generation = internals.generation
        while member.state.room.revision < answer.revision and internals.generation == generation:
            await member.state.changed.wait()
        if internals.generation == generation:
            return answer.outcome
    return None
