"""Handlers for the messages that a game sends once the member is open.

Each method's name is a message type, its parameters are the message's fields, and its return value is the
response. These names are the wire protocol and must not change. Synchronous handlers run in arrival order.
"""

import hashlib
import math
from collections.abc import Mapping
from typing import Any

import trio

import failover
from failover.http.member_api.member_handlers import to_json_value
from failover.machines import ABSENT, Absent
from failover.machines.coding import number
from failover.sidecar import json_text
from failover.sidecar.calls import ID_MAX, Object
from failover.sidecar.game import ANSWERED, Game
from failover.sidecar.hosting import Hosting
from failover.sidecar.machine import BODY_SIZE_MAX, DIGEST, command
from failover.sidecar.pending_calls import PendingCall
from failover.sidecar.session import DEFAULT_TIMEOUT_S, Session
from failover.sidecar.state_streamer import StateStreamer
from failover.util.trio_tools import open_unwrapping_nursery


class Messages:
    """The message handlers for one connected game, valid while the member is open."""

    def __init__(self, session: Session, game: Game, streamer: StateStreamer, hosting: Hosting) -> None:
        self._member = session.member
        self._session, self._game, self._streamer, self._hosting = session, game, streamer, hosting

    # --- replicated state ---

    async def request(self, id: int, body: Any, wait: bool = False) -> object:  # noqa: A002 - the protocol's name
        """Submit `body` as a command, which every player's game then applies.

        A successful request gets no `answer` message. Instead, the game receives the committed command in a
        `command` message, which carries the same `id` as the request.

        With `wait`, the default timeout does not run while the game is paused. Any other `request_timeout_s` is
        the game's own choice, and always applies.
        """
        self._streamer.check_not_outdated()
        pending = self._game.pending
        call = PendingCall(id, pending.new_tag())
        encoded = command(call.tag, _encode_body(body, BODY_SIZE_MAX))
        deadline = trio.current_time() + self._session.request_timeout_s
        pending.add(call)
        try:
            if wait and self._session.request_timeout_s == DEFAULT_TIMEOUT_S:
                await self._request_through_pauses(encoded)
            else:
                await self._member.request(encoded)
                call.deadline = deadline
            call.is_confirmed = True
        except Exception:
            # The command can reach the game although the host's reply never arrives.
            if pending.remove(call):
                raise
        return ANSWERED

    async def _request_through_pauses(self, encoded: bytes) -> None:
        # This is one request however long it waits, so the host recognizes every retransmission.
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(self._time_out_unless_paused, nursery.cancel_scope)
            await self._member.request(encoded, math.inf)
            nursery.cancel_scope.cancel()
            return
        raise failover.OutcomeUnknown(
            f"no response within {DEFAULT_TIMEOUT_S:g} s; the request may have been applied, so check the state"
        )

    async def _time_out_unless_paused(self, scope: trio.CancelScope) -> None:
        """Cancel `scope` once there has been a host for the whole timeout, as when its game never decides.

        Counting ticks instead of reading the clock leaves out any time for which this computer was frozen.
        """
        hosted_s = 0
        while hosted_s < DEFAULT_TIMEOUT_S:
            await trio.sleep(1)
            hosted_s = 0 if self._member.status().host is None else hosted_s + 1
        scope.cancel()

    def snapshot(self, index: int, part: str, more: bool = False) -> None:
        """Handle one part of a snapshot that the game sends at the sidecar's request.

        `index` must be the log index for which the snapshot was requested. `more` is true if more parts follow.
        """
        self._streamer.snapshot_part(index, part, more=more)

    async def digest(self, index: int, digest: str) -> None:
        """Handle the game's report of a hash of its state at log index `index`.

        The sidecar compares the hash with those that the other players' games report for the same index. Equal
        states must have equal hashes.
        """
        if not 0 <= index <= ID_MAX:
            raise failover.UsageError(f"`index` must be the one from a `digest` message, got {index!r:.40}")
        short = hashlib.blake2b(json_text.encode(digest), digest_size=16).digest()
        await self._member.request(number(DIGEST, 1) + number(index) + short)

    async def write(self, write: Object, expect: Object | None = None) -> bool:
        """Update the shared key-value store atomically, and return whether the update took place.

        `write` maps keys to their new values; null deletes a key. `expect` maps keys to the values that they must
        currently have; null means that the key must not exist. If any expectation fails, nothing is written.
        """
        self._streamer.check_not_outdated()
        return await self._session.dictionary.transact(_values(expect or {}), _values(write))

    # --- host only ---

    def propose(self, epoch: str, body: Any, request: int | None = None, id: int | None = None) -> object:  # noqa: A002
        """Propose a command for every player's game to apply. Only the host can send this message.

        To accept a pending request from a player, pass the number of that request in the `request` field.
        """
        encoded = _encode_body(body, BODY_SIZE_MAX)
        if id is None:
            self._hosting.propose(epoch, encoded, request, b"")
            return ANSWERED
        tag = self._hosting.propose(epoch, encoded, request, self._game.pending.new_tag())
        assert self._hosting.host is not None
        call = PendingCall(
            id,
            tag,
            deadline=trio.current_time() + self._session.request_timeout_s,
            epoch=self._hosting.host.epoch,
            accepted_body=None if request is None else encoded,
        )
        self._game.pending.add(call)
        return ANSWERED

    def refuse(self, epoch: str, request: int, why: str = "") -> None:
        """Refuse the player's request with the number `request`. Only the host can send this message."""
        self._hosting.refuse(epoch, request, why)

    # --- unreliable messages ---

    def send(self, body: Any, to: str = "all", epoch: str | None = None) -> None:
        """Send an unreliable message. `to` is "all" (every other member), "host" or a member ID.

        To send the message as the host rather than as a player, pass the `epoch` from the latest `become_host`
        message.
        """
        text = json_text.encode(body)
        receiver: Any = to if to in ("all", "host") else _parse_member_id(to)
        if epoch is None:
            self._member.send_unreliable(text, receiver)
        else:
            self._hosting.send_unreliable(epoch, text, receiver)

    # --- membership ---

    async def invite(self, uses: int = 1, expires_s: float = 86_400.0) -> str:
        """Create a ticket with which another player can join, and return it."""
        return await self._member.invite(uses=uses, expires_s=expires_s)

    async def short_code(self, uses: int = 1, valid_s: float = 600.0, listed: str = "") -> str:
        """Create and return a short code that lets players on this LAN join, or players anywhere with a relay.

        `listed` is an optional title under which to advertise the game on the LAN. To find advertised games,
        another player's game sends a `games` message to its own sidecar.
        """
        return await self._member.short_code(uses=uses, valid_s=valid_s, listed=listed)

    def invitation(self) -> Any:
        """Return the game's open short code with a matching ticket, whichever member created it, or None."""
        return to_json_value(self._member.invitation)

    def relist(self, title: str) -> None:
        """Change the title under which the game is listed on the LAN."""
        self._member.relist(title)

    def close_short_code(self) -> None:
        """Invalidate the short code, so that no more players can join with it."""
        self._member.close_short_code()

    def admit(self, member: str) -> None:
        """Approve the join request that a `join_requested` event reported."""
        self._member.admit(_parse_member_id(member))

    def reject(self, member: str, why: str = "") -> None:
        """Reject the join request that a `join_requested` event reported."""
        self._member.refuse(_parse_member_id(member), why)

    async def remove(self, member: str) -> None:
        """Remove a member from the cluster permanently."""
        await self._member.remove(_parse_member_id(member))

    async def leave(self) -> None:
        """Leave the cluster permanently."""
        await self._member.leave()

    async def hand_over(self, to: str | None = None) -> None:
        """Transfer the host role to the member `to`. If `to` is omitted, the cluster chooses a member."""
        await self._member.hand_over(_parse_member_id(to) if to else None)

    def loss(self) -> Mapping[str, Any]:
        """Report which commands might be lost if the game sent `continue_alone` now."""
        return _loss(self._member.loss())

    async def continue_alone(self, accept_loss: bool = False) -> Mapping[str, Any]:
        """Make this member the cluster's only member, so that the game can continue after losing its quorum.

        Returns a report of the commands that might have been lost.
        """
        return _loss(await self._member.continue_alone(accept_loss=accept_loss))

    def rejoin(self, generation: str) -> None:
        """Give up this side of a split game, and join the side that a `generation_met` event reported."""
        try:
            parsed = failover.Generation(bytes.fromhex(generation))
        except ValueError:
            raise failover.UsageError(
                f"invalid generation {generation!r:.70}; use the one from a `generation_met` event"
            ) from None
        self._member.rejoin(parsed)
        self._game.has_given_up = True

    def status(self) -> Any:
        """Return `Member.status()` as JSON."""
        return to_json_value(self._member.status())


def _encode_body(value: Any, size_max: int) -> bytes:
    text = json_text.encode(value)
    if len(text) > size_max:
        raise failover.UsageError(
            f"the JSON encoding of `body` must be at most {size_max} bytes, got {len(text)} bytes"
        )
    return text


def _values(fields: Object) -> dict[str, bytes | Absent]:
    return {key: ABSENT if value is None else json_text.encode(value) for key, value in fields.items()}


def _parse_member_id(text: str) -> failover.MemberId:
    try:
        return failover.MemberId(bytes.fromhex(text))
    except ValueError:
        raise failover.UsageError(
            f"invalid member ID {text!r:.70}; use an ID from the `members` message"
        ) from None


def _loss(loss: failover.Loss) -> Mapping[str, Any]:
    return {**to_json_value(loss), "entries": loss.entries}
