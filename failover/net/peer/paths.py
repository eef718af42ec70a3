"""Chooses the network path to one peer, and probes for alternatives.

This module implements path migration, and starts `hole_punching`. It tracks up to four paths, and sends on one of
them, the *active* path.

A valid datagram from a new address is not enough to switch paths, because an attacker along the route could have
rewritten its source address. The new path must first be *validated*: a PING to its address must be answered from
that same address. A validated path takes over if the active path has gone silent or is clearly slower. QUIC does
the same (RFC 9000, sections 8.2 and 9.3).

When a reply on the active path is overdue, that path becomes *suspect*, and two things happen:

- *Critical* datagrams, such as Raft messages, are also sent over the best other path. If both copies arrive, the
  receiver drops the second. A laptop that changes networks therefore loses only a few heartbeats.
- A *search* starts, which sends several rounds of PINGs to all of the peer's addresses and relays. These PINGs are
  rate limited, because a malicious peer could advertise a victim's address as its own.

A mesh VPN can be as fast as the LAN under it, so speed alone would never bring a connection back after a stall. A
member therefore keeps probing the peer's *LAN address*, and prefers it unless it is clearly slower. This matters
to `OutageWatch`, which must assume that a peer behind a VPN is far away.
"""

from collections.abc import Callable
from ipaddress import ip_network
from itertools import takewhile

from failover.ids import MemberId, mutable
from failover.net import frames
from failover.net.addresses import Address, AnyAddress, RelayedAddress, ip_of, is_safe_target
from failover.net.crypto.channel import Channel
from failover.net.peer.channels import Channels
from failover.net.peer.context import NetContext
from failover.net.peer.hole_punching import HolePuncher
from failover.net.peer.path import Path
from failover.net.rate_limit import TokenBucket
from failover.net.transfers.congestion import RoundTripTime

PATHS_MAX = 4
CANDIDATES_MAX = 8
PINGS_MAX = 32
PING_LIFE_S = 10.0
"""A PONG that arrives more than this many seconds after its PING is ignored.

Such a long delay means that one of the two computers was asleep. It is not a measure of the path's latency.
"""
PING_BACK_S = 1.0
"""The minimum time between this member's previous PING and a return PING, in seconds.

A return PING is one that this member sends because the peer has just pinged it.
"""
REVALIDATE_S = 0.2
"""The interval between PINGs on an active path that has not been validated yet."""
SUSPECT_MIN_S = 0.05
"""The minimum time to wait for a reply before suspecting that the active path is broken, in seconds.

The actual wait is longer on a path where replies are usually slow.
"""
ASSURED_LEADING_S, ASSURED_FOLLOWING_S = 0.5, 1.5
"""How long the active path is trusted after a PONG has shown that it works, in seconds.

Normally, a datagram that arrives over another path makes this member check the active path with a PING. While the
active path is trusted, that check is skipped.

The two values break a tie. Suppose that two paths work, and each member sends on a different one. Neither member
then receives anything on its own active path, and exactly one of them should switch.

The member with the smaller public key uses the shorter time. It checks its path again soon enough that the path
never appears broken, so it keeps the path. The other member uses the longer time. Its path appears broken before
the next check, so it switches.
"""
DOUBTED_AGAIN_S = 5.0
"""Limits how often a datagram on an inactive path can trigger a full path search, in seconds.

Such a datagram makes this member check whether the active path still works. Normally, the check is a full search,
which pings all of the peer's addresses. If the previous check was less than this long ago, only the active path is
pinged.
"""
REPLY_TIME_MAX_S = 1.0
"""Measured reply times are capped at this many seconds.

A longer delay could just mean that one of the two computers was asleep.
"""
SWITCH_BACK_DELAY_S = 2.0
"""After a path switch, how many seconds must pass before switching back to the previous path.

The delay does not apply if the new path fails.
"""
PROBE_ROUNDS_S = (0.0, 0.1, 0.2, 0.4, 0.8)
"""When each round of PINGs is sent during a search for a path, in seconds from the start of the search.

Several rounds are needed because NAT hole punching succeeds only after both sides have sent a datagram.
"""
SEARCH_INTERVAL_S = 30.0
"""The interval between searches for a direct path while the active one is relayed."""
LAN_PROBE_S = SWITCH_BACK_DELAY_S
"""The first interval between PINGs to the peer's LAN address while another path is active."""
LAN_PROBES_QUICK = 15
"""After this many of those PINGs, the interval becomes `SEARCH_INTERVAL_S`."""
LAN_PROBES_UNPROVEN = 3
"""The limit for an address that has never responded. Two homes often use the same range of addresses."""
LAN_PREFIX = 16
"""Members do not advertise netmasks, so addresses that share this many bits are assumed to be on one LAN."""
RELAY_PROBED_S = 0.2
"""By this time, a search has sent three PINGs over a relayed path, which random loss is unlikely to drop."""
PROBES_PER_S, PROBES_BURST = 10.0, 12.0
INFINITE = float("inf")


@mutable
class PeerAddresses:
    """The unverified addresses at which a peer may be reachable."""

    known: tuple[Address, ...]
    """The addresses from the cluster's membership or from a ticket."""
    claimed: tuple[Address, ...] = ()
    """The addresses that the peer itself advertises."""
    proved: tuple[Address, ...] = ()
    """The address at which another connection has last reached the peer, if any."""

    def candidates(self, own: tuple[Address, ...]) -> list[Address]:
        """Return the peer's addresses that are safe to probe, with the freshest first.

        `own` holds this member's own addresses. They affect which targets are safe, for example whether a loopback
        address is allowed.
        """
        unique = dict.fromkeys((*self.proved, *self.claimed, *self.known))
        return [address for address in unique if is_safe_target(address, own)][:CANDIDATES_MAX]

    def open_to_all(self) -> tuple[Address, ...]:
        """Return the addresses that need no hole punching.

        A member publishes its mapped and configured addresses before its LAN address, and observed ones after it.
        """
        return (*self.proved, *takewhile(_is_public_ipv4, self.known))

    def on_lan(self, own: tuple[Address, ...]) -> Address | None:
        """Return the peer's address on the LAN that it appears to share with this member, if any.

        Only each member's main address counts, so that two members that share several networks pick the same one.
        """
        ours = _main_private_address(own)
        theirs = _main_private_address(self.claimed or self.known)
        if ours is None or theirs is None or not is_safe_target(theirs, own):
            return None
        lan = ip_network((ours.ip, LAN_PREFIX), strict=False)
        return theirs if ip_of(theirs) in lan else None


def _is_public_ipv4(address: Address) -> bool:
    return ip_of(address).version == 4 and ip_of(address).is_global


def _main_private_address(addresses: tuple[Address, ...]) -> Address | None:
    """Return the first private IPv4 address. A member lists its default route's address before the others."""
    for address in addresses:
        ip = ip_of(address)
        if ip.version == 4 and ip.is_private and not ip.is_loopback:
            return address
    return None


class Paths:
    """Tracks the network paths to one peer, and chooses the active path, over which datagrams are sent.

    Args:
        context: The state that all peers share.
        member: The peer's ID.
        channels: The peer's channels, which encrypt the PINGs.
        addresses: The addresses to probe when searching for a path.
        relay_routes: Returns the relayed routes to the peer at a given time.
        is_member: Returns whether the connection is one between members. Joins never use a low TTL.
        announce: Sends this member's addresses to the peer.
        on_switch: Called when another path becomes the active one.
        wake_at: Requests a call of `tick` no later than the given time.
    """

    def __init__(
        self,
        context: NetContext,
        member: MemberId,
        channels: Channels,
        addresses: PeerAddresses,
        *,
        relay_routes: Callable[[float], list[RelayedAddress]],
        is_member: Callable[[], bool],
        announce: Callable[[float], None],
        on_switch: Callable[[], None],
        wake_at: Callable[[float], None],
    ) -> None:
        self._context = context
        self._channels = channels
        self._is_member = is_member
        self._on_switch = on_switch
        self._wake_at = wake_at
        self._assured_s = ASSURED_LEADING_S if context.member < member else ASSURED_FOLLOWING_S
        self.addresses = addresses
        self.relay_routes = relay_routes
        punch_limit = TokenBucket(PROBES_PER_S, PROBES_BURST, 0.0)  # searches must not starve the first round
        self.puncher = HolePuncher(self.to_punch, self.ping, announce, wake_at, punch_limit)
        self.active: AnyAddress | None = None
        self.active_since = -INFINITE
        self.known: dict[AnyAddress, Path] = {}
        """All tracked paths, including the active one, ordered from least to most recently used."""
        self.switches = 0
        """How many times the connection has switched from one path to another."""
        self.deadline = INFINITE
        """When `tick` must send the next round of probes."""
        self._unvalidated: Path | None = None
        """The active path while it awaits validation, or None at all other times.

        A path that was learned from a handshake needs validation, because the source address could have been
        forged.
        """
        self._pings: dict[int, tuple[float, AnyAddress]] = {}
        """The send time and the destination of each unanswered PING, by token."""
        self._pinged_at = self._active_received_at = self._assured_until = -INFINITE
        self._unanswered_since = self._suspect_at = INFINITE
        self._reply_time = RoundTripTime()
        """An estimate of how long the peer usually takes to reply on the active path.

        Each sample is the time from the first unanswered datagram sent on that path to the next datagram received
        on it.
        """
        self._doubted_since = INFINITE
        """When this member began to suspect that the active path is broken, or infinity if it does not.

        The suspicion begins when the peer's datagrams arrive over another path. It ends when a PONG arrives on the
        active path.
        """
        self._searched_for = -INFINITE
        """The start time of the most recent outage that triggered a path search.

        An outage is a period without replies on the active path. This field ensures that each outage triggers only
        one search.
        """
        self._previous: AnyAddress | None = None
        self._probe_rounds: list[float] = []
        self._probe_limit: TokenBucket | None = None
        self._lan_probes = 0
        """How often the peer's LAN address has been probed since the active path was chosen."""

    @property
    def is_direct(self) -> bool:
        """Whether there is an active path and it does not use a relay."""
        return self.active is not None and not isinstance(self.active, RelayedAddress)

    @property
    def round_trip_s(self) -> float | None:
        """The smoothed round-trip time of the active path, or None until it has been measured."""
        path = self.known.get(self.active) if self.active is not None else None
        return path.round_trip.smoothed_s if path is not None else None

    def is_suspect(self, now: float) -> bool:
        """Return whether a reply on the active path is overdue."""
        return now >= self._suspect_at

    # Sending.

    def send(self, datagram: bytes, now: float, is_critical: bool, is_relaying: bool, is_one_way: bool) -> None:
        """Send a datagram to the peer, normally over the active path.

        If a reply on the active path is overdue and another path works, the datagram goes over the other path
        instead. If a reply is overdue and `is_critical` is true, the datagram goes over both paths.

        Pass `is_relaying=True` if the datagram carries a RELAY frame. The datagram is then kept off relayed paths,
        because it must not pass through two relays. Pass `is_one_way=True` if no reply is due.
        """
        active = self.active
        assert active is not None
        if now >= self._suspect_at:
            self._send_while_suspect(datagram, now, is_critical=is_critical, may_be_relayed=not is_relaying)
            return
        if self._unvalidated is not None and not self._unvalidated.try_charge(len(datagram), now):
            self._context.counters["send: to an address that has not answered"] += 1
        elif type(active) is Address:  # fast path for direct addresses: skip `NetContext.send`
            self._context.transmit(datagram, active)
        else:
            self._context.send(datagram, active, now)
        if self._unanswered_since == INFINITE and not is_one_way:
            self._unanswered_since = now
            self._suspect_at = min(self._suspect_at, now + self._reply_timeout_s())

    def _reply_timeout_s(self) -> float:
        reply_time = self._reply_time
        return max(SUSPECT_MIN_S, (reply_time.smoothed_s or 0.0) + 4 * reply_time.deviation_s)

    def _send_while_suspect(self, datagram: bytes, now: float, *, is_critical: bool, may_be_relayed: bool) -> None:
        assert self.active is not None
        if self._searched_for != self._unanswered_since:
            self._searched_for = self._unanswered_since
            self.start_search(now)
        targets = [self.active]
        if self._unvalidated is not None and not self._unvalidated.try_charge(len(datagram), now):
            self._context.counters["send: to an address that has not answered"] += 1
            targets.clear()
        other = self._best_other(now, may_be_relayed=may_be_relayed)
        works = other is not None and other.received_at > min(self._unanswered_since, self._doubted_since)
        if other is not None and (works or is_critical) and other.try_charge(len(datagram), now):
            targets.append(other.address)
        if is_critical and not works and may_be_relayed:
            targets += self.relay_routes(now)[:1]
        for target in dict.fromkeys(targets if is_critical else targets[-1:]):
            self._context.send(datagram, target, now)

    def _best_other(self, now: float, *, may_be_relayed: bool) -> Path | None:
        """Return the best alternative to the active path, or None if there is no alternative.

        Validated paths are preferred. Among equally good paths, the most recently used one is chosen.
        """
        others = [path for path in reversed(self.known.values()) if path.address != self.active]
        if not may_be_relayed:
            others = [path for path in others if not path.is_relayed]
        return next((path for path in others if path.is_valid(now)), others[0] if others else None)

    def ping(self, now: float, address: AnyAddress | None = None, channel: Channel | None = None) -> None:
        """Send a PING. `address` defaults to the active path, and `channel` to the channel used for sending."""
        channel, target = channel or self._channels.sending, address or self.active
        if channel is None or target is None:
            return
        token = int.from_bytes(self._context.entropy(8), "little")
        self._pings[token] = (now, target)
        if target == self.active:
            self._pinged_at = now
        while len(self._pings) > PINGS_MAX:
            del self._pings[next(iter(self._pings))]
        datagram = channel.seal(frames.ping(token))
        # If the address is not validated yet, the anti-amplification limit can prevent this PING from being sent.
        # That does not leave the connection stuck, because a peer that receives nothing retries its handshake.
        if self._charge(target, len(datagram), now):
            self._context.send(datagram, target, now)

    def _charge(self, address: AnyAddress, size: int, now: float) -> bool:
        """Return whether a PING or PONG of `size` bytes can be sent to `address`. If so, count its bytes.

        The anti-amplification limit is enforced only for the active path, and only until that path is validated.
        Other addresses are exempt, because NAT hole punching has to send to addresses that have not replied yet.
        """
        if self._unvalidated is not None and self._unvalidated.address == address:
            return self._unvalidated.try_charge(size, now)
        path = self.known.get(address)
        if path is not None:
            path.sent += size
        return True

    # Receiving.

    def on_datagram(self, source: AnyAddress, size: int, now: float) -> None:
        """Record that an authenticated datagram of `size` bytes arrived from `source`."""
        if source == self.active:
            self._active_received_at = now
            if self._unvalidated is not None:
                self._revalidate(self._unvalidated, size, now)
            if self._unanswered_since != INFINITE:
                self._reply_time.sample(min(now - self._unanswered_since, REPLY_TIME_MAX_S))
                self._unanswered_since = INFINITE
                if self._doubted_since == INFINITE:
                    self._suspect_at = INFINITE
            return
        path = self._touch(source)
        path.received_at = now
        path.received += size
        self._doubt(now)
        if path.is_valid(now):
            self._consider(path, now)
        else:
            self._probe(now, source)

    def _revalidate(self, path: Path, size: int, now: float) -> None:
        """Try again to validate the active path, because the PING sent after the handshake may have been lost."""
        path.received += size
        if now - self._pinged_at >= REVALIDATE_S and path.try_charge(0, now):
            self._probe(now)

    def on_ping(self, token: int, source: AnyAddress, now: float) -> None:
        """Send a PONG to the source of a PING. A PING alone never changes the active path."""
        channel = self._channels.sending
        if channel is None:
            return
        datagram = channel.seal(frames.pong(token, None if isinstance(source, RelayedAddress) else source))
        if self._charge(source, len(datagram), now):
            self._context.send(datagram, source, now)
        # Ping the peer back. The peer might have sent its PING because this member's public address changed. If
        # so, the peer's PONG will report the new address.
        #
        # Wait at least two round trips between PINGs. Otherwise, two peers on a slow path would keep answering
        # each other's PINGs with more PINGs.
        interval_s = max(PING_BACK_S, 2 * (self.round_trip_s or 0.0))
        if source == self.active and now - self._pinged_at >= interval_s:
            self.ping(now)

    def awaits(self, token: int) -> bool:
        """Return whether a PING with this token is still unanswered."""
        return token in self._pings

    def on_pong(self, frame: frames.Pong, source: AnyAddress, now: float) -> float | None:
        """Handle a PONG. If it answers a recent PING to `source`, mark that path as validated.

        Return the measured round-trip time if the PONG validated the active path. Otherwise, return None.
        """
        sent_at, address = self._pings.pop(frame.token, (0.0, None))
        if address is None:
            self._context.counters["pong: unknown"] += 1
            return None
        if now - sent_at > PING_LIFE_S:
            self._context.counters["pong: late"] += 1
            return None
        if source != address:
            self._context.counters["pong: from elsewhere"] += 1
            return None
        path = self._touch(address)
        path.received_at = path.validated_at = now
        path.sent = 0
        path.round_trip.sample(now - sent_at)
        if address == self.active:
            if self._doubted_since != INFINITE:
                self._assured_until = now + self._assured_s
            self._doubted_since = self._suspect_at = INFINITE
            self._unvalidated = None
            return now - sent_at
        self._consider(path, now)
        return None

    def on_addresses(self, claimed: tuple[Address, ...], now: float) -> None:
        """Store the addresses that the peer advertises.

        Start a path search if one of the addresses is new, or if the peer is not currently reached directly.
        """
        is_new = not set(claimed) <= {*self.addresses.claimed, *self.addresses.known}
        has_changed = claimed != self.addresses.claimed
        self.addresses.claimed = claimed
        if is_new or not self.is_direct:
            self.start_search(now)
        if has_changed and not self.is_direct:
            self.puncher.start(now)
        elif not self.is_direct:
            self.puncher.follow(now)

    def _doubt(self, now: float) -> None:
        """Check whether the active path still works, because the peer has sent a datagram over another path."""
        if self._doubted_since != INFINITE or now < self._assured_until:
            return
        self._doubted_since = now
        self._suspect_at = min(self._suspect_at, now + self._reply_timeout_s())
        if now - self._assured_until >= DOUBTED_AGAIN_S:
            self.start_search(now)
        else:
            self._probe(now)

    def on_handshake(
        self, source: AnyAddress, now: float, *, size: int, is_new_process: bool, is_proved: bool
    ) -> None:
        """Record the path over which a handshake has just completed, and switch to it if appropriate.

        If the active path is direct and still works, it stays active.

        `source` and `size` describe the last datagram of the handshake. Pass `is_proved=True` if the peer is known
        to receive datagrams at `source`. The path then counts as validated. Otherwise, the anti-amplification
        limit restricts how much can be sent on the path.
        """
        path = self._touch(source)
        path.received += size
        path.received_at = now
        if is_proved:
            path.validated_at = now
        if is_new_process:
            self._pings.clear()
        if (
            self.active is None
            or is_new_process
            or self._is_silent(now)
            or (not self.is_direct and not path.is_relayed and path.is_valid(now))
        ):
            self._activate(path, now)
        elif source != self.active:
            self._probe(now, source)
        if not self.is_direct:
            self.start_search(now)
            self.puncher.start(now)

    def _touch(self, address: AnyAddress) -> Path:
        """Return the path for `address`, creating it if necessary, and mark it as the most recently used."""
        path = self.known.pop(address, None) or Path(address)
        self.known[address] = path
        if len(self.known) > PATHS_MAX:
            others = [each for each in self.known if each not in (self.active, address)]
            del self.known[next((each for each in others if not self.known[each].was_validated), others[0])]
        return path

    # Choosing the active path.

    def _consider(self, path: Path, now: float) -> None:
        """Switch to `path`, which has been validated, if it should replace the active path.

        The active path is replaced if it appears broken, has not been validated, or is clearly worse than `path`.
        """
        active = self.known.get(self.active) if self.active is not None else None
        was_just_left = path.address == self._previous and now - self.active_since < SWITCH_BACK_DELAY_S
        if (
            active is None
            or self._is_silent(now)
            or (self._unvalidated is not None and not path.is_relayed)
            or (self._is_preferred(path, active) and not was_just_left)
        ):
            self._activate(path, now)
            self.switches += 1

    def _is_preferred(self, path: Path, active: Path) -> bool:
        if path.address == self._unused_lan_address():
            is_measured = path.round_trip.smoothed_s is not None
            return is_measured and not _is_better(active, path)
        return _is_better(path, active)

    def _unused_lan_address(self) -> Address | None:
        """Return the peer's LAN address if the active path is another direct one, which may be a VPN."""
        if not isinstance(self.active, Address) or ip_of(self.active).is_loopback:
            return None
        address = self.addresses.on_lan(self._context.addresses)
        if address is None or address.ip == self.active.ip:
            return None
        return address

    def _is_silent(self, now: float) -> bool:
        """Return whether the active path appears to be broken.

        The path appears broken once either of these conditions has lasted for `path_silence_s`:

        - Nothing has arrived on the active path.
        - The peer has been sending over other paths, and no PONG has arrived on the active path.
        """
        since = min(self._active_received_at, self._doubted_since)
        return now - since >= self._context.timings.path_silence_s

    def _activate(self, path: Path, now: float) -> None:
        if not path.is_relayed:
            self.puncher.stop()
        elif self.is_direct:
            self.puncher.start(now)
        if path.address != self.active:
            self._previous, self.active_since = self.active, now
            self.active = path.address
            self._reply_time = RoundTripTime()
            self._on_switch()
        self._active_received_at = now
        self._unvalidated = None if path.is_relayed or path.was_validated else path
        self._unanswered_since = self._doubted_since = self._suspect_at = INFINITE
        self._assured_until = -INFINITE
        if not path.is_relayed:
            self._probe_rounds.clear()
            self.deadline = INFINITE
            self._lan_probes = 0
            self._probe_lan_later(now)
        elif not self._probe_rounds:
            self._search_later(now)

    # Searching for paths.

    def start_search(self, now: float) -> None:
        """Probe the candidate addresses several times within the next second, except those left to `puncher`."""
        self._probe_rounds = [now + delay for delay in PROBE_ROUNDS_S]
        self.deadline = now
        self._wake_at(now)

    def to_punch(self, now: float) -> list[Address]:
        """Return the peer's addresses that may belong to a NAT that has no mapping for this member."""
        if not self._is_member():
            return []
        recent = [path.address for path in self.known.values() if path.is_valid(now)]
        working = {self.active, *recent, *self.addresses.open_to_all()}
        candidates = self.addresses.candidates(self._context.addresses)
        return [address for address in candidates if _is_public_ipv4(address) and address not in working]

    def _search_later(self, now: float) -> None:
        address = self.addresses.on_lan(self._context.addresses)
        has_responded = address is not None and address in self.known and self.known[address].was_validated
        interval_s = LAN_PROBE_S if has_responded and self._lan_probes < LAN_PROBES_QUICK else SEARCH_INTERVAL_S
        self.deadline = now + interval_s * (1 + self._context.jitter() / 4)
        self._wake_at(self.deadline)

    def tick(self, now: float) -> None:
        """Send the next round of probes if it is due."""
        if self._channels.sending is None:
            self.puncher.stop()
        self.puncher.tick(now)
        if now < self.deadline:
            return
        if self._channels.sending is None:
            self._probe_rounds.clear()
        elif self._probe_rounds:
            self._probe_candidates(now)
            self._probe_rounds = [at for at in self._probe_rounds if at > now]
        elif not self.is_direct:
            self._lan_probes += 1
            self.start_search(now)
        else:
            self._probe_lan(now)
        self.deadline = min(self._probe_rounds, default=INFINITE)
        if self._probe_rounds:
            return
        if isinstance(self.active, RelayedAddress):
            self._search_later(now)
        elif self._channels.sending is not None:
            self._probe_lan_later(now)

    def _probe_lan_later(self, now: float) -> None:
        address = self._unused_lan_address()
        if address is None:
            return
        has_responded = address in self.known and self.known[address].was_validated
        if has_responded or self._lan_probes < LAN_PROBES_UNPROVEN:
            interval_s = LAN_PROBE_S if self._lan_probes < LAN_PROBES_QUICK else SEARCH_INTERVAL_S
            self.deadline = now + interval_s
            self._wake_at(self.deadline)

    def _probe_lan(self, now: float) -> None:
        address = self._unused_lan_address()
        if address is None:
            return
        if address in self.known:  # samples from the stall would make the path look slow for a long time
            self.known[address].round_trip = RoundTripTime()
        self._lan_probes += 1
        self._probe(now, address)

    def _probe_candidates(self, now: float) -> None:
        is_doubted = self._doubted_since != INFINITE or (self.is_suspect(now) and not self.is_direct)
        relays = self.relay_routes(now) if self.is_suspect(now) else []
        targets: list[AnyAddress] = [*self.addresses.candidates(self._context.addresses), *relays]
        if self.active is not None and is_doubted:
            targets.insert(0, self.active)
        left_to_puncher = [] if self.is_direct or self._has_relay_failed(now) else self.to_punch(now)
        for target in dict.fromkeys(targets):
            if target not in left_to_puncher and (target != self.active or is_doubted):
                self._probe(now, target)

    def _has_relay_failed(self, now: float) -> bool:
        """Return whether this search has had no answer on the relayed path, and so cannot wait for `puncher`."""
        searched_at = self._probe_rounds[-1] - PROBE_ROUNDS_S[-1]
        waited_s = now - max(searched_at, self._suspect_at)
        return waited_s >= RELAY_PROBED_S + self._reply_timeout_s() and not self.puncher.is_running

    def _probe(self, now: float, address: AnyAddress | None = None) -> None:
        """Send a PING if the rate limit for probes allows it."""
        self._probe_limit = self._probe_limit or TokenBucket(PROBES_PER_S, PROBES_BURST, now)
        if self._probe_limit.take(now):
            self.ping(now, address)


def _is_better(path: Path, active: Path) -> bool:
    """Return whether `path` is enough of an improvement to replace the `active` path.

    A direct path beats a relayed one. Between two direct paths or two relayed paths, the round-trip time (RTT)
    decides: `path` wins if `path RTT < active RTT / 2 - 5 ms`.
    """
    if path.is_relayed != active.is_relayed:
        return active.is_relayed
    new_s, active_s = path.round_trip.smoothed_s, active.round_trip.smoothed_s
    return new_s is not None and active_s is not None and new_s < active_s / 2 - 0.005
