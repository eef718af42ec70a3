"""Starts handshakes with one peer, retries them, and handles the peer's replies.

The first datagram of a handshake is called an initiation. This module decides when and where to send it.
"""

from collections.abc import Callable
from functools import partial

from failover.errors import MalformedBytes
from failover.ids import MemberId, immutable
from failover.net.addresses import AnyAddress, RelayedAddress, has_wrong_relay_sender
from failover.net.crypto import cookies, handshake, noise
from failover.net.crypto.channel import Channel
from failover.net.crypto.cookies import ReceivedCookies
from failover.net.datagram import VERSION, VERSION_2
from failover.net.peer.context import NetContext
from failover.net.peer.paths import Paths
from failover.net.rate_limit import TokenBucket
from failover.net.secrets import Credentials, entry_key_only

ATTEMPTS_MAX = 4
"""How many recent handshake attempts are remembered per peer.

On a slow path, retries are sent before the reply to the first attempt can arrive. Remembering the earlier attempts
allows that reply to be accepted.
"""
TARGETS_MAX = 6
HURRIED_S = 1.0
"""The initial retry delay for a handshake that was started because the peer may have a new address.

The value is in seconds. See `HandshakeInitiator.hurry`.
"""
RELAY_FIRST_S = 3.0
"""How long a handshake between members avoids the peer's NAT, if a relay is likely to connect them.

An initiation that arrives there too early can defeat `hole_punching`. A relay refuses a member that is still
joining, and this time allows for one retry after `relay.REFUSED_S`.
"""
CLAIMED_PER_S, CLAIMED_BURST = 1.0, 24.0
"""The rate limit on handshake initiations to one peer's unverified addresses.

Without the limit, a malicious peer could advertise a victim's address as its own. This member would then flood the
victim with initiations of 1,152 bytes each.
"""
ALL_CLAIMED_PER_S, ALL_CLAIMED_BURST = 16.0, 256.0
"""The rate limit on handshake initiations to unverified addresses, summed over all peers.

A per-peer limit is not enough. An attacker could create many fake members and have them all advertise a victim's
address. This member would then flood the victim with initiations.
"""
INFINITE = float("inf")


@immutable
class _Attempt:
    """The state of one handshake attempt whose INITIATION has been sent but not answered yet."""

    initiator: noise.Initiator
    psk: bytes
    mac1_key: bytes
    """The key for verifying mac1, the first of the two MACs in the peer's RESPONSE.

    The key is derived from this member's public key and the cluster's shared `entry_key`. The version of
    `entry_key` is the same as in this attempt's INITIATION.
    """
    datagram: bytes
    """The INITIATION as first built, without a cookie MAC (mac2).

    It is kept so that it can be resent with a cookie.
    """
    cookie_key: bytes
    """The key that decrypts a COOKIE datagram sent in reply to this attempt."""
    targets: frozenset[AnyAddress]
    uncookied: set[AnyAddress]
    """The destinations of this attempt that have not replied with a COOKIE yet.

    A COOKIE is accepted only from an address in this set, and the address is then removed.
    """


class HandshakeInitiator:
    """Sends initiations to one peer, with exponential backoff, until a handshake completes.

    Args:
        context: The state that all peers share.
        member: The peer's ID.
        paths: Supplies the addresses and relays to try.
        accept: Called as `accept(payload, source, now)` for each authentic RESPONSE. Returns False to reject the
            RESPONSE, for example because the peer sent it before its latest restart.
        on_channel: Called as `on_channel(channel, source, now, size, is_proved)` when the handshake completes.
            `source` and `size` describe the RESPONSE. `is_proved` is true if the peer is known to receive
            datagrams at `source`.
        wake_at: Schedules a call to `tick` no later than the given time.
    """

    def __init__(
        self,
        context: NetContext,
        member: MemberId,
        paths: Paths,
        *,
        accept: Callable[[handshake.ResponsePayload, AnyAddress, float], bool],
        on_channel: Callable[[Channel, AnyAddress, float, int, bool], None],
        wake_at: Callable[[float], None],
    ) -> None:
        self._context = context
        self._member = member
        self._paths = paths
        self._accept = accept
        self._on_channel = on_channel
        self._wake_at = wake_at
        self._attempts: list[int] = []
        self._cookies = ReceivedCookies()
        self._backoff = 0.0
        self._claimed: TokenBucket | None = None
        self._tries = 0
        self._relay_first_until = -INFINITE
        self.wanted_at = -INFINITE
        """When this member last had something to send to the peer.

        For `wanted_s` seconds after this time, handshakes are retried more often than on an idle connection.
        """
        self.deadline = INFINITE
        """When the next handshake attempt is due, or infinity if no handshake is in progress."""
        self.credentials: Credentials | None = None
        """What this process presents as a joiner, or None if it connects as a member."""

    @property
    def _has_ticket(self) -> bool:
        """Whether the peer's addresses come from a ticket, rather than from the peer's own claims."""
        return self.credentials is not None and self.credentials.entry_key is not None

    @property
    def is_running(self) -> bool:
        return self.deadline != INFINITE

    @property
    def is_retrying(self) -> bool:
        """Whether the handshake in progress has been retried at least once because no reply arrived."""
        return self._tries >= 2

    def start(self, now: float) -> None:
        """Start a handshake, unless one is in progress."""
        if not self.is_running:
            self._backoff = self._context.timings.handshake_retry_s
            self._tries = 0
            expects_relay = self._context.relayer.expects_route_to(self._member)
            self._relay_first_until = now + RELAY_FIRST_S if expects_relay else -INFINITE
            self._initiate(now)

    def tick(self, now: float) -> None:
        """Retry the handshake if the backoff delay has passed."""
        if now >= self.deadline:
            self._initiate(now)

    def hurry(self, now: float) -> None:
        """Start a handshake attempt at once, because the peer may have a new address.

        The first retry waits `HURRIED_S` seconds, which is longer than usual. The new address is unverified, and
        fast retries could flood an innocent third party.
        """
        self._backoff = HURRIED_S
        self._initiate(now)

    def retry_now(self, now: float) -> None:
        """Retry the handshake in progress at once and reset the backoff, because a new route has appeared."""
        if self.is_running:
            self._backoff = self._context.timings.handshake_retry_s
            self._initiate(now)

    def cancel(self) -> None:
        """Stop the handshake in progress.

        Call this when a channel has been established by either side, or when the peer is removed.
        """
        for index in self._attempts:
            self._context.attempts.pop(index, None)
        self._attempts.clear()
        self._tries = 0
        self.deadline = INFINITE

    def _initiate(self, now: float) -> None:
        context, timings = self._context, self._context.timings
        targets = self._targets(now)
        if targets:
            try:
                datagram = self._new_attempt(targets)
            except MalformedBytes:  # a cluster that the first release has stored can have an invalid public key
                context.counters["peer: unusable key"] += 1
                self.deadline = INFINITE
                return
            for target in targets:
                cookie = self._cookies.for_target(target, now)
                context.send(datagram if cookie is None else handshake.with_cookie(datagram, cookie), target, now)
        self._tries += 1
        self.deadline = now + self._backoff * (1 + context.jitter() / 4)
        is_wanted = now < self.wanted_at + timings.wanted_s
        limit_s = timings.handshake_retry_max_s if is_wanted else timings.handshake_retry_idle_s
        self._backoff = min(self._backoff * 2, limit_s)
        self._wake_at(self.deadline)

    def _targets(self, now: float) -> list[AnyAddress]:
        """Return the addresses and relays to send the next handshake attempt to.

        Addresses that fail `is_safe_target` are left out. A joiner skips that check, because its addresses come
        from its ticket.
        """
        paths, addresses = self._paths, self._paths.addresses
        claimed = list(addresses.known) if self._has_ticket else addresses.candidates(self._context.addresses)
        has_relay_failed = (
            paths.active is not None and self._tries > 0
        )  # as when the relay was a host that crashed
        avoided = paths.to_punch(now) if now < self._relay_first_until and not has_relay_failed else []
        claimed = [address for address in claimed if address not in avoided]
        active = () if paths.active is None else (paths.active,)
        # Rotate the list on each retry, so that every address is eventually tried even if the limits allow only a
        # few per attempt.
        first = self._tries % len(claimed) if claimed else 0
        direct = list(dict.fromkeys((*active, *claimed[first:], *claimed[:first])))[:TARGETS_MAX]
        direct = [address for address in direct if self._may_try(address, address in claimed, now)]
        relays = paths.relay_routes(now) if self._tries or (avoided and not active) else []
        return list(dict.fromkeys((*direct, *relays)))

    def _may_try(self, address: AnyAddress, is_claimed: bool, now: float) -> bool:
        """Return whether the rate limits allow a handshake attempt to `address`.

        An allowed attempt counts toward the limits. The limits do not apply to relays, to validated addresses, or
        to the addresses in a joiner's ticket.
        """
        path = self._paths.known.get(address)
        if isinstance(address, RelayedAddress) or (path is not None and path.was_validated):
            return True
        # The peer has not advertised this address. This member only saw it as the source of a handshake datagram,
        # and source addresses can be forged. Therefore, limit the bytes sent to the address in proportion to the
        # bytes received from it.
        if not is_claimed:
            return path is not None and path.try_charge(handshake.HANDSHAKE_SIZE, now)
        if self._has_ticket:
            return True
        context = self._context
        self._claimed = self._claimed or TokenBucket(CLAIMED_PER_S, CLAIMED_BURST, now)
        context.claimed = context.claimed or TokenBucket(ALL_CLAIMED_PER_S, ALL_CLAIMED_BURST, now)
        return self._claimed.take(now) and context.claimed.take(now)

    def _new_attempt(self, targets: list[AnyAddress]) -> bytes:
        """Build an INITIATION datagram, and register a handler for the replies to it.

        The peer might not have the newest version of the cluster's secrets. Successive attempts therefore cycle
        through all the versions that this member has.
        """
        context = self._context
        secrets = context.secrets[self._tries % len(context.secrets)]
        context.attempt_number += 1
        credentials = self.credentials or Credentials(handshake.NO_INVITE, secrets.psk)
        if credentials.entry_key is not None:
            secrets = entry_key_only(credentials.entry_key)
        payload = handshake.InitiationPayload(
            incarnation=context.incarnation,
            previous_incarnation=context.copy_detector.previous_for(self._member),
            attempt=context.attempt_number,
            version_min=VERSION,
            version_max=VERSION_2,
            secrets_version=secrets.version,
            generation=context.generation,
            invite_id=credentials.invite_id,
            name=context.name,
            addresses=context.candidates(),
            seal=context.copy_detector.own.seal,
        )
        initiator = noise.Initiator(
            static=context.private_key,
            ephemeral=context.entropy(32),
            responder_static=self._member,
            prologue=context.prologue,
            payload=payload.pack(),
        )
        index = context.new_index()
        key = handshake.mac1_key(self._member, secrets.entry_key)
        datagram = handshake.initiation(sender_index=index, noise_message=initiator.message, key=key)
        attempt = _Attempt(
            initiator,
            credentials.invite_secret,
            mac1_key=handshake.mac1_key(context.member, secrets.entry_key),
            datagram=datagram,
            cookie_key=cookies.cookie_key(self._member, secrets.entry_key),
            targets=frozenset(targets),
            uncookied=set(targets),
        )
        context.attempts[index] = partial(self._on_reply, attempt)
        self._attempts.append(index)
        while len(self._attempts) > ATTEMPTS_MAX:
            context.attempts.pop(self._attempts.pop(0), None)
        return datagram

    def _on_reply(self, attempt: _Attempt, datagram: bytes, source: AnyAddress, now: float) -> None:
        """Handle a COOKIE or a RESPONSE. A RESPONSE must pass the cheap checks before the costly key exchange."""
        counters = self._context.counters
        if datagram[0] == cookies.TYPE_COOKIE:
            self._on_cookie(attempt, datagram, source, now)
        elif not handshake.has_valid_mac1(attempt.mac1_key, datagram):
            counters["response: wrong mac1"] += 1
        elif has_wrong_relay_sender(source, self._member):
            counters["relay: in another's name"] += 1
        elif not self._context.responses.take(now):
            counters["response: too many"] += 1
        else:
            self._on_response(attempt, datagram, source, now)

    def _on_cookie(self, attempt: _Attempt, datagram: bytes, source: AnyAddress, now: float) -> None:
        """Handle a COOKIE by resending the initiation with that cookie attached.

        A peer under load sends a cookie to check that this member really receives datagrams at its source address.

        Only one COOKIE is accepted from each address that the initiation went to, and the initiation is resent
        only to that address. A forged or replayed COOKIE therefore cannot multiply this member's traffic or
        redirect it to a victim.
        """
        counters = self._context.counters
        if source not in attempt.uncookied:
            counters["cookie: not asked for"] += 1
            return
        try:
            cookie = cookies.open_cookie_untrusted(
                attempt.cookie_key, datagram, attempt.datagram[handshake.MAC1_OFFSET : handshake.MAC2_OFFSET]
            )
        except MalformedBytes:
            counters["cookie: not authentic"] += 1
            return
        attempt.uncookied.discard(source)
        self._cookies.keep(cookie, source, now)
        self._context.send(handshake.with_cookie(attempt.datagram, cookie), source, now)

    def _on_response(self, attempt: _Attempt, datagram: bytes, source: AnyAddress, now: float) -> None:
        """Verify a RESPONSE, and complete the handshake if it is authentic.

        A forged RESPONSE leaves the handshake's state unchanged, so the genuine RESPONSE can still be accepted
        later.
        """
        context = self._context
        sender_index, local_index, message = handshake.split_response(datagram)
        try:
            packed, keys = attempt.initiator.read_response_untrusted(message, attempt.psk)
            payload = handshake.ResponsePayload.unpack_untrusted(packed)
        except MalformedBytes:
            context.counters["response: not authentic"] += 1
            return
        if payload.met.incarnation:
            context.copy_detector.on_own_incarnation_reported(self._member, payload.met)
            return
        if not VERSION <= payload.version <= VERSION_2 or not self._accept(payload, source, now):
            context.counters["response: refused"] += 1
            return
        channel = Channel(
            send_key=keys.initiator_sends,
            receive_key=keys.responder_sends,
            local_index=local_index,
            remote_index=sender_index,
            initiated=True,
            confirmed=True,
            created=now,
            peer_incarnation=payload.incarnation,
            generation=payload.generation,
            version=payload.version,
            address=source,
        )
        context.log_keys(
            ours=local_index, receive=keys.responder_sends, theirs=sender_index, send=keys.initiator_sends
        )
        # Decide whether the peer is known to receive datagrams at `source`. The RESPONSE shows that the peer
        # received the initiation. If the initiation went only to `source`, the peer must have received it there.
        # If it went to several addresses, the peer could have received it elsewhere and forged the source of the
        # RESPONSE.
        is_proved = attempt.targets == {source}
        self._on_channel(channel, source, now, len(datagram), is_proved)
