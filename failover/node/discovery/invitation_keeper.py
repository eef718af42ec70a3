"""Opens short codes, and keeps one open for as long as the application wants players to join."""

import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from hashlib import blake2s

import trio

from failover.errors import FailoverError, PortInUse, Unreachable
from failover.logs import player_logger, remembering
from failover.net.crypto.handshake import INVITE_ID_SIZE
from failover.net.tickets import Ticket
from failover.node.discovery import short_codes
from failover.node.discovery.relay_link import RelayLink
from failover.node.discovery.shared_codes import Invitation, SharedCodes
from failover.node.discovery.short_codes import CODE_MAX_S, INVITE_GRACE_S, USES_MAX
from failover.node.runtime.context import NodeContext
from failover.state.log_records import OpenInvite
from failover.util.signals import Poller
from failover.util.trio_tools import ki_protected

log = remembering(player_logger())

POLL_S = 0.25
RESTORED_MIN_S = 60.0
"""A code that would expire within this many seconds is replaced instead of restored."""


def _kept_id(secret: bytes, *, is_listed: bool) -> bytes:
    """Return the id of an invite that a keeper opens. Only a holder of the secret can tell it from a random id."""
    return blake2s(secret, digest_size=INVITE_ID_SIZE, person=b"listed" if is_listed else b"kept").digest()


def _is_kept(invite: OpenInvite) -> bool:
    return any(invite.invite == _kept_id(invite.secret, is_listed=each) for each in (False, True))


@ki_protected
class InvitationKeeper:
    """Implements `Member.short_code` and `Member.keep_invitation`.

    An invite is replicated, but its code is only in memory, so a host that has just restarted may not know the
    code. A keeper therefore derives the ids of its invites from their secrets, by which any later host recognizes
    them in the replicated state. That host can then restore the code, or close the invite. A closed code is
    never restored: the host closes its invite too, and until then `SharedCodes` remembers it across restarts.

    Codes from `short_code` have random ids. Every member remembers those that it saw while the invitation was
    open, and closes them itself. A code that is opened afterward is left alone.

    Args:
        open_invite: `Invites.open`.
        close_invite: A callback that closes the invite with the given id.
        is_host: A callback that returns whether this member is the host.
    """

    def __init__(
        self,
        context: NodeContext,
        codes: SharedCodes,
        relay: RelayLink,
        *,
        open_invite: Callable[[int, float, bytes | None, Callable[[bytes], bytes] | None], Awaitable[str]],
        close_invite: Callable[[bytes], Awaitable[object]],
        is_host: Callable[[], bool],
    ) -> None:
        self._context, self._codes, self._relay = context, codes, relay
        self._open_invite, self._close_invite, self._is_host = open_invite, close_invite, is_host
        self._is_started = self._is_open = self._is_hidden = False
        self._title = ""
        self._waiting = trio.CancelScope()
        self._kept: set[bytes] = set()
        """The ids of the invites to close when the application closes the invitation."""
        self._fallback: tuple[Invitation, bytes] | None = None
        """A ticket without a code and the id of its invite, if this member could not open a code."""
        self._renew_fallback_at = -math.inf

    @property
    def invitation(self) -> Invitation | None:
        """See `Member.invitation`. Any thread may read this property."""
        fallback = self._fallback
        return self._codes.invitation or (fallback[0] if fallback is not None else None)

    async def open_code(self, uses: int, valid_s: float, listed: str, *, is_kept: bool = False) -> str:
        """See `Member.short_code`. If the code `is_kept`, a socket error leaves a ticket without a code."""
        title = short_codes.check(uses, valid_s, listed)
        await short_codes.preload(self._context.surroundings)
        async with self._relay.reserve_slot() as secret:
            id_of = partial(_kept_id, is_listed=bool(title)) if is_kept else None
            text = await self._open_invite(uses, valid_s + INVITE_GRACE_S, secret, id_of)
            self._context.lifecycle.check_open()
            ticket = Ticket.parse(text)
            try:
                return self._codes.open(ticket, uses, valid_s, title)
            except (PortInUse, Unreachable) as error:
                if not is_kept:
                    raise
                log.warning("cannot open a short code, so players must join with the ticket: %s", error)
                self._fallback = Invitation("", text, "", str(error)), ticket.invite_id
                self._renew_fallback_at = trio.current_time() + valid_s
                self._kept.add(ticket.invite_id)
                self._context.lifecycle.notify_status()
                return ""

    def keep(self, is_open: bool, listed: str, is_hidden: bool) -> None:
        title = short_codes.sanitize_title(listed) if listed else ""
        if (is_open, title, is_hidden) != (self._is_open, self._title, self._is_hidden):
            self._context.lifecycle.notify_status()
        self._title = title
        if self._is_open and not is_open:
            self._remember_invites()
            self._close_codes()
            self._waiting.cancel()
        self._is_open, self._is_hidden = is_open, is_hidden
        if not self._is_started:
            self._is_started = True
            self._context.nursery.start_soon(self._run)

    async def _run(self) -> None:
        lifecycle = self._context.lifecycle
        poller = Poller(lifecycle.status_changed, POLL_S)
        while not lifecycle.is_over.is_set():
            has_succeeded = False
            with suppress(FailoverError):  # for example, the host has changed; the next round tries again
                await (self._keep_open() if self._is_open else self._close())
                has_succeeded = True
            with trio.CancelScope() as self._waiting:
                # Open the first code as soon as this member becomes the host, because a player is waiting for it.
                if self._is_open and self.invitation is None:
                    with trio.move_on_after(POLL_S):
                        await lifecycle.changed.wait()
                else:
                    await poller.wait(is_idle=has_succeeded and self._fallback is None)

    async def _keep_open(self) -> None:
        self._remember_invites()
        if self._fallback is not None:
            is_revoked = self._fallback[1] not in self._kept
            if is_revoked or trio.current_time() >= self._renew_fallback_at:
                self._fallback = None
        if not self._is_host():
            return
        if self.invitation is None:
            await short_codes.preload(self._context.surroundings)
            self._restore_code()
            if self.invitation is None:
                await self.open_code(USES_MAX, CODE_MAX_S, self._title, is_kept=True)
            self._remember_invites()
        # A code that was opened without a title is a secret, and stays unlisted.
        if self._codes.is_listable:
            self._codes.relist(None if self._is_hidden else self._title or None)
        for invite in self._usable_invites():
            if self._codes.is_closed(invite.invite) and _is_kept(invite):
                await self._close_invite(invite.invite)

    def _restore_code(self) -> None:
        """Open the code of the newest kept invite again, unless it is about to expire.

        The code is closed instead if the application has changed its mind about listing. A secret code must not be
        published, and a code that the whole LAN could read must not pass for a secret.
        """
        invite = next(filter(_is_kept, reversed(self._usable_invites())), None)
        if invite is None:
            return
        valid_s = invite.expires_at - INVITE_GRACE_S - self._context.surroundings.unix_time()
        is_listed = invite.invite == _kept_id(invite.secret, is_listed=True)
        if is_listed != bool(self._title):
            self._codes.close_code_of(invite.invite)
        elif valid_s > RESTORED_MIN_S:
            with suppress(PortInUse, Unreachable):  # `open_code` then reports the problem
                self._codes.restore(invite, min(valid_s, CODE_MAX_S), is_listed=is_listed)

    def _remember_invites(self) -> None:
        """Add the invites that have an open code, and forget those that have been closed or used up."""
        self._kept.update(each.invite for each in self._codes.open_invites())
        self._kept &= {each.invite for each in self._usable_invites()}

    def _usable_invites(self) -> list[OpenInvite]:
        cluster_info = self._context.replica.cluster_info
        return [each for each in cluster_info.invites.values() if each.uses > 0] if cluster_info else []

    def _close_codes(self) -> None:
        self._fallback = None
        for invite in sorted(self._kept):
            self._codes.close_code_of(invite)

    async def _close(self) -> None:
        # Another member may learn late that the invitation is open again, and would then close the new invite.
        if self._is_host():
            self._kept.update(each.invite for each in self._usable_invites() if _is_kept(each))
        self._close_codes()
        for invite in sorted(self._kept):
            await self._close_invite(invite)
            self._kept.discard(invite)
