"""The responding side of handshakes.

A handshake starts with an INITIATION datagram, which must pass the following checks in order. The cheap checks
come first, so that an attacker cannot easily cause expensive work.

1. The size and version are correct (`Peers` checks both), and the datagram is not a duplicate.
2. The first MAC (mac1) is valid. Computing mac1 requires a key that only members and ticket holders have. A
   datagram from an outsider is therefore dropped here, within microseconds and without a reply.
3. If this member is under load, the second MAC (mac2) must be valid too. Computing mac2 requires a cookie that
   this member sent to the source address, so a valid mac2 shows that the address is genuine. If mac2 is invalid,
   the only reply is a COOKIE datagram, which lets the sender try again.
4. Neither the per-source rate limit nor the total rate limit is exceeded.
5. The Noise handshake message is authentic.
6. The sender is a member, or presents the ID of an open invite, or has one of the `known_keys`.
7. The datagram is not a replay. It carries an attempt number and the sender's *incarnation*, a number that
   increases whenever the sender restarts. This pair of numbers must be new.

The responder then sends a RESPONSE and creates a channel. The channel is *provisional* until the initiator sends
data on it. A provisional channel has no effect on the active path, the channel used for sending, the membership or
the stored details of the peer.

If the initiator was started from a copy or an old backup of its storage, the RESPONSE reports that problem, and no
channel is created.
"""

import hmac
from collections.abc import Collection, Iterable, Mapping
from hashlib import blake2s

from failover.errors import MalformedBytes
from failover.ids import MemberId, immutable
from failover.net.addresses import (
    RELAY_SERVER,
    Address,
    AnyAddress,
    RelayedAddress,
    has_wrong_relay_sender,
    short_id,
)
from failover.net.crypto import cookies, handshake, noise
from failover.net.crypto.channel import Channel
from failover.net.crypto.cookies import CookieMaker
from failover.net.crypto.copy_detection import NO_INCARNATION, SealedIncarnation
from failover.net.crypto.handshake_limits import HandshakeLimits, LoadDetector, network_of
from failover.net.datagram import VERSION
from failover.net.peer.context import NetContext, PeerRole
from failover.net.peer.peer import Peer
from failover.net.rate_limit import TokenBucket
from failover.net.secrets import KNOWN_KEY, Secrets, entry_key_only

PROVISIONAL_TOTAL_MAX = 64
JOINERS_MAX = 16
SEEN_MAX = 1024
"""How many handshake initiations are remembered by their MAC, so that rejecting a replay costs only a lookup."""
RETIRED_CHECKS_PER_S = 100.0
"""How many initiations are checked against the retired entry keys, so that an outsider's flood stays cheap."""

_MacKeys = list[tuple[Secrets, blake2s]]


@immutable
class _Initiation:
    """A decrypted handshake initiation from a member, or from a joiner with an open invite."""

    responder: noise.Responder
    psk: bytes
    secrets: Secrets
    claims: handshake.InitiationPayload
    index: int
    """The number that the initiator chose to identify this handshake. Replies carry it as their receiver index."""
    source: AnyAddress


class HandshakeResponder:
    """Checks and answers handshake initiations, and owns the `Peer` objects of joiners."""

    def __init__(self, context: NetContext, members: Mapping[MemberId, Peer]) -> None:
        self._context = context
        self._members = members
        self.joiners: dict[MemberId, Peer] = {}
        self._admitted: set[MemberId] = set()
        """The joiners that have been admitted as members.

        An admitted joiner stays in `joiners`, so that it can still receive the reply to its join request. When
        `joiners` is full, an admitted joiner can be evicted to make room for a new joiner.
        """
        self.invites: dict[bytes, bytes] = {}
        self.known_keys: Collection[MemberId] = ()
        """The peers that may connect as joiners with `KNOWN_KEY` in place of an invite."""
        self.turned_away: dict[MemberId, AnyAddress] = {}
        """The senders of authentic initiations that have failed check 6, with their source addresses."""
        self._retired_keys: _MacKeys = []
        self._retired_checks = TokenBucket(RETIRED_CHECKS_PER_S, RETIRED_CHECKS_PER_S, 0.0)
        self._keys: _MacKeys = []
        """Each version of the cluster's secrets, paired with a hash object that is keyed for that version.

        The hash objects verify the first MAC (mac1) of incoming handshake initiations.
        """
        self._seen: dict[bytes, None] = {}
        self._load = LoadDetector()
        self._limits = HandshakeLimits()
        self._cookies = CookieMaker()
        self.set_secrets()

    def set_secrets(self) -> None:
        """Recompute the keys that verify handshake MACs. Call this whenever the cluster's secrets change."""
        self._keys = self._mac_keys(self._context.secrets)

    def set_retired_entry_keys(self, keys: Iterable[bytes]) -> None:
        current = {each.entry_key for each in self._context.secrets}
        self._retired_keys = self._mac_keys(entry_key_only(key) for key in keys if key not in current)

    def _mac_keys(self, secrets: Iterable[Secrets]) -> _MacKeys:
        member = self._context.member
        return [
            (each, blake2s(key=handshake.mac1_key(member, each.entry_key), digest_size=16)) for each in secrets
        ]

    def initiation_received(self, datagram: bytes, source: AnyAddress, now: float) -> None:
        """Handle an INITIATION datagram whose size and protocol version the caller has already checked.

        If the datagram is dropped, it is counted under the reason for the drop.
        """
        reason = self._check_and_respond(datagram, source, now)
        if reason is not None:
            self._context.counters[f"initiation: {reason}"] += 1

    def _check_and_respond(self, datagram: bytes, source: AnyAddress, now: float) -> str | None:
        """Check a handshake initiation, and respond if it passes.

        Return the reason why the initiation was dropped, or None if it was accepted. Replays and datagrams from
        outside the cluster are rejected first, because those two checks are the cheapest.
        """
        mac1 = datagram[handshake.MAC1_OFFSET : handshake.MAC2_OFFSET]
        if mac1 in self._seen:
            return "seen before"
        digest = handshake.body_digest(datagram)
        secrets = self._secrets_of(self._keys, digest, mac1)
        if secrets is None and self._retired_keys and self._retired_checks.take(now):
            secrets = self._secrets_of(self._retired_keys, digest, mac1)
        if secrets is None:
            return "wrong mac1"
        is_at_its_address = self._has_valid_mac2(datagram, digest, mac1, source, now)
        if self._load.record(now) and not is_at_its_address:
            self._answer_with_cookie(datagram, mac1, secrets, source, now)
            return "under load, answered with a cookie"
        refusal = self._limits.allow(
            source, now, is_exempt=lambda: is_at_its_address and self._is_member_network(source)
        )
        if refusal is not None:
            return refusal
        self._seen[mac1] = None
        if len(self._seen) > SEEN_MAX:
            del self._seen[next(iter(self._seen))]
        return self._read(datagram, secrets, source, now, is_at_its_address=is_at_its_address)

    def _secrets_of(self, keys: _MacKeys, digest: bytes, mac1: bytes) -> Secrets | None:
        """Return the version of the cluster's secrets that produced `mac1`, or None if no version matches.

        This method copies hash objects that already contain the key. Copying is twice as fast as creating a new
        keyed hash object for each datagram.
        """
        for secrets, keyed in keys:
            mac = keyed.copy()
            mac.update(digest)
            if hmac.compare_digest(mac.digest(), mac1):
                return secrets
        return None

    def _has_valid_mac2(self, datagram: bytes, digest: bytes, mac1: bytes, source: AnyAddress, now: float) -> bool:
        found = datagram[handshake.MAC2_OFFSET :]
        if found == handshake.NO_MAC2 or self._cookies.is_stale(now):
            return False
        return cookies.is_valid_mac2(self._cookies.cookie(source), digest, mac1, found)

    def _answer_with_cookie(
        self, datagram: bytes, mac1: bytes, secrets: Secrets, source: AnyAddress, now: float
    ) -> None:
        context = self._context
        if self._cookies.is_stale(now):
            self._cookies.renew(now, context.entropy(cookies.MAKER_SEED_SIZE))
        sealer = self._cookies.sealer(cookies.cookie_key(context.member, secrets.entry_key))
        answer = sealer.datagram(
            receiver_index=handshake.split_initiation(datagram)[0], cookie=self._cookies.cookie(source), mac1=mac1
        )
        context.send(answer, source, now)

    def _is_member_network(self, source: AnyAddress) -> bool:
        """Return whether `source` is on the same network as a known member.

        Handshakes from such networks are allowed to exceed the total rate limit. A member that restarts usually
        reconnects from its previous network, so a flood from other networks cannot lock it out.
        """
        if isinstance(source, RelayedAddress):
            # A relaying member forwards only for members. The relay server forwards for any client, but it
            # authenticates the sender's ID.
            return source.relay != RELAY_SERVER or source.member in map(short_id, self._members)
        network = network_of(source)
        return any(
            network_of(address) == network
            for peer in self._members.values()
            for address in (peer.paths.active, *peer.addresses.known, *peer.addresses.claimed)
            if isinstance(address, Address)
        )

    def _read(
        self, datagram: bytes, secrets: Secrets, source: AnyAddress, now: float, *, is_at_its_address: bool
    ) -> str | None:
        """Run the expensive checks on a handshake initiation: decrypt it, and identify its sender."""
        index, message = handshake.split_initiation(datagram)
        try:
            responder = noise.Responder(
                static=self._context.private_key, prologue=self._context.prologue, message=message
            )
            payload = handshake.InitiationPayload.unpack_untrusted(responder.payload)
        except MalformedBytes:
            return "not authentic"
        if payload.chosen_version < max(payload.version_min, VERSION):
            return "no common version"
        if not noise.is_canonical(responder.initiator_static):
            return "static key in a second spelling"
        is_joiner = payload.invite_id != handshake.NO_INVITE
        if isinstance(source, RelayedAddress) and (
            (is_joiner and source.relay != RELAY_SERVER)
            or has_wrong_relay_sender(source, MemberId(responder.initiator_static))
        ):
            return "relayed for who is no member"
        sender = MemberId(responder.initiator_static)
        found = self._admit(sender, payload, now)
        if isinstance(found, str):
            if len(self.turned_away) < JOINERS_MAX:
                self.turned_away[sender] = source
            return found
        peer, psk = found
        initiation = _Initiation(responder, psk, secrets, payload, index, source)
        return self._check_incarnation(peer, initiation, now, is_at_its_address=is_at_its_address)

    def _check_incarnation(
        self, peer: Peer, initiation: _Initiation, now: float, *, is_at_its_address: bool
    ) -> str | None:
        """Respond to a handshake initiation, unless it is a replay or its sender's storage is out of date.

        Storage is out of date if it was copied or restored from an old backup. Return the reason for rejecting the
        initiation, or None if it was accepted.
        """
        claims, replay_filter = initiation.claims, peer.replay_filter
        if replay_filter.needs_copy_warning(claims.run, claims.previous_incarnation, claims.attempt):
            peer.detect_rollback(claims)
            replay_filter.record_accepted(claims.incarnation, claims.attempt)
            self._send_copy_warning(peer, initiation, now)
            return "stale incarnation"
        refusal = replay_filter.check(claims.incarnation, claims.attempt, is_at_its_address=is_at_its_address)
        if refusal is None and self._context.provisional_count >= PROVISIONAL_TOTAL_MAX:
            refusal = "too many provisional channels"
        if refusal is None:
            replay_filter.record_accepted(claims.incarnation, claims.attempt)
            self._respond(peer, initiation, now)
        return refusal

    def _admit(
        self, static: MemberId, payload: handshake.InitiationPayload, now: float
    ) -> tuple[Peer, bytes] | str:
        """Check that the handshake's initiator is a member or has presented the ID of an open invite.

        If the check passes, return the initiator's `Peer` and the pre-shared key for the handshake. Otherwise,
        return a string with the reason for the rejection.
        """
        if payload.invite_id == handshake.NO_INVITE:
            peer = self._members.get(static)
            if peer is None:
                return "not a member"
            psk = next(
                (each.psk for each in self._context.secrets if each.version == payload.secrets_version), None
            )
            return "unknown secret epoch" if psk is None else (peer, psk)
        secret = self.invites.get(payload.invite_id)
        if payload.invite_id == KNOWN_KEY.invite_id and static in self.known_keys:
            secret = KNOWN_KEY.invite_secret
        if secret is None or static == self._context.member:
            return "invite not open"
        joiner = self.joiners.get(static)
        if joiner is None and not self._make_room():
            return "too many guests"
        if joiner is None:
            joiner = self.joiners[static] = Peer(self._context, static, PeerRole.JOINER, ())
            joiner.asked_at = now
        return joiner, secret

    def record_members(self, members: Collection[MemberId]) -> None:
        """Mark each joiner that appears in `members` as admitted to the cluster."""
        self._admitted = {joiner for joiner in self.joiners if joiner in self._admitted or joiner in members}

    def _make_room(self) -> bool:
        """Make room for another joiner if necessary, and return whether there is room.

        When `joiners` is full, one entry is evicted if possible. A joiner can be evicted if it is or has been
        a member, or if it has not completed its handshake.
        """
        if len(self.joiners) < JOINERS_MAX:
            return True
        admitted = {*self._admitted, *self.known_keys}
        over = (key for key, joiner in self.joiners.items() if key in admitted or not joiner.channels.confirmed)
        idle = next(over, None)
        if idle is None:
            return False
        self.joiners.pop(idle).close()
        return True

    def _respond(self, peer: Peer, initiation: _Initiation, now: float) -> None:
        """Send a RESPONSE, and create the new channel.

        The channel stays unconfirmed until the initiator sends a valid DATA datagram on it.
        """
        context = self._context
        local_index = context.new_index()
        keys = self._send_response(peer, initiation, local_index, NO_INCARNATION, now)
        channel = Channel(
            send_key=keys.responder_sends,
            receive_key=keys.initiator_sends,
            local_index=local_index,
            remote_index=initiation.index,
            initiated=False,
            confirmed=False,
            created=now,
            peer_incarnation=initiation.claims.incarnation,
            generation=initiation.claims.generation,
            address=initiation.source,
            claims=initiation.claims,
            version=initiation.claims.chosen_version,
        )
        context.log_keys(
            ours=local_index, receive=keys.initiator_sends, theirs=initiation.index, send=keys.responder_sends
        )
        peer.add_provisional(channel)

    def _send_copy_warning(self, peer: Peer, initiation: _Initiation, now: float) -> None:
        """Reject an initiator that was started from a copy or an old backup of its storage.

        Each time that a member starts, it issues an authenticated record of that start. The RESPONSE contains one
        such record that the initiator issued earlier. The initiator will not find that start in its storage, which
        proves to the initiator that its storage is out of date.
        """
        self._send_response(peer, initiation, self._context.new_index(), peer.replay_filter.run, now)

    def _send_response(
        self, peer: Peer, initiation: _Initiation, local_index: int, met: SealedIncarnation, now: float
    ) -> noise.TransportKeys:
        """Send a RESPONSE, and return the encryption keys for the new channel.

        A RESPONSE has the same size as an INITIATION.
        """
        context, source = self._context, initiation.source
        payload = handshake.ResponsePayload(
            incarnation=context.incarnation,
            previous_incarnation=context.copy_detector.previous_for(peer.member),
            version=initiation.claims.chosen_version,
            generation=context.generation,
            observed=None if isinstance(source, RelayedAddress) else source,
            seal=context.copy_detector.own.seal,
            met=met,
        )
        message, keys = initiation.responder.respond(
            ephemeral=context.entropy(32), psk=initiation.psk, payload=payload.pack()
        )
        response = handshake.response(
            sender_index=local_index,
            receiver_index=initiation.index,
            noise_message=message,
            key=handshake.mac1_key(peer.member, initiation.secrets.entry_key),
        )
        context.send(response, source, now)
        return keys

    def tick(self, now: float) -> None:
        """Run the timers of all joiners.

        A joiner is dropped if it has no channel left, or if it has stopped sending join requests.
        """
        for key, joiner in list(self.joiners.items()):
            joiner.tick(now)
            if joiner.channels.is_empty or now >= joiner.idle_at:
                del self.joiners[key]
                joiner.close()
