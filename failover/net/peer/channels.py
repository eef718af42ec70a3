"""Tracks the encrypted channels to one peer, chooses the one to send on, and expires old ones.

Each handshake creates one channel. If both sides start a handshake at once, there are two channels. That is
harmless, because both sides use the same rule to choose the channel to send on (see `prefer`).

When the peer starts a handshake, the new channel is *provisional* (unconfirmed) until a valid DATA datagram
arrives on it. An attacker can create a provisional channel by replaying the first message of a handshake. An
attacker who has stolen this member's private key can also create one by posing as the peer. Neither attacker can
derive the channel's keys to encrypt valid DATA, so the channel is never confirmed.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from failover.ids import MemberId
from failover.net.addresses import AnyAddress
from failover.net.crypto.channel import REKEY_AFTER_DATAGRAMS, Channel
from failover.net.peer.context import NetContext
from failover.net.peer.traffic import Traffic, loss

CHANNELS_MAX = 4
PROVISIONAL_MAX = 4
"""The maximum number of unconfirmed channels per peer.

Each of the peer's handshake attempts creates an unconfirmed channel. On a slow path, the peer makes several
attempts before the first response reaches it. The limit is high enough to keep the channels of those attempts.
"""
RESPONDER_REKEYS_LATER_S = 20.0
INFINITE = float("inf")


class Channels:
    """The encrypted channels to one peer. A channel holds the keys from one handshake.

    Incoming DATA datagrams for these channels go to the `on_data` callback. To arrange that, each open channel is
    registered in the shared `NetContext`.
    """

    __slots__ = ("_context", "_ended", "_member", "_on_data", "confirmed", "provisional", "sending")

    def __init__(
        self, context: NetContext, member: MemberId, on_data: Callable[[Channel, bytes, AnyAddress, float], None]
    ) -> None:
        self._context = context
        self._member = member
        self._on_data = on_data
        self.confirmed: list[Channel] = []
        self.provisional: list[Channel] = []
        self.sending: Channel | None = None
        self._ended = Traffic()
        """The traffic totals of the expired channels.

        Unlike the other totals, `handshakes` also includes the channels that are still open.
        """

    def add_provisional(self, channel: Channel) -> None:
        """Add an unconfirmed channel from a handshake that the peer started, evicting the oldest if necessary."""
        while len(self.provisional) >= PROVISIONAL_MAX:
            self._drop_provisional(self.provisional[0])
        self.provisional.append(channel)
        self._context.channels[channel.local_index] = partial(self._on_data, channel)
        self._context.provisional_count += 1

    def confirm(self, channel: Channel) -> None:
        """Mark a channel as confirmed, because valid DATA has arrived on it. The caller must then call `adopt`."""
        self.provisional.remove(channel)
        self._context.provisional_count -= 1
        channel.confirmed = True

    def adopt(self, channel: Channel, now: float) -> bool:
        """Add a confirmed channel, and return whether the peer has restarted.

        The peer has restarted if this channel comes from a newer process than the existing channels do. In that
        case, the channels to the old process are dropped.
        """
        is_new_process = channel.peer_incarnation > max(
            (each.peer_incarnation for each in self.confirmed), default=0
        )
        if is_new_process:
            for each in list(self.confirmed):
                self._drop(each)
            for each in [each for each in self.provisional if each.peer_incarnation < channel.peer_incarnation]:
                self._drop_provisional(each)
        if not channel.initiated:
            # Drop the channels left over from the peer's earlier handshake attempts, but keep all other
            # unconfirmed channels. Dropping them all would break the connection when both sides start a handshake
            # at once. Each side would keep only the channel that it initiated, and the other side would have
            # closed that channel.
            for each in [each for each in self.provisional if each.created <= channel.created]:
                self._drop_provisional(each)
        while len(self.confirmed) >= CHANNELS_MAX:
            self._drop(min(self.confirmed, key=lambda each: each.created))
        self.confirmed.append(channel)
        self._ended.handshakes += 1
        self._context.channels[channel.local_index] = partial(self._on_data, channel)
        self.choose(now)
        return is_new_process

    def choose(self, now: float) -> None:
        """Choose the channel to send on.

        The channels that are not chosen still accept datagrams for `retired_s` seconds, and then expire.
        """
        timings = self._context.timings
        best: Channel | None = None
        for channel in self.confirmed:
            if now < channel.created + timings.channel_age_max_s:
                best = channel if best is None else self._prefer(best, channel)
        self.sending = best
        for channel in self.confirmed:
            if channel is not best and channel.retire_at == INFINITE:
                channel.retire_at = now + timings.retired_s

    def _prefer(self, first: Channel, second: Channel) -> Channel:
        return prefer(
            first,
            second,
            own=self._context.member,
            peer=self._member,
            apart_s=self._context.timings.prefer_apart_s,
        )

    def keep_receiving(self, channel: Channel, now: float) -> bool:
        """Return whether `channel` still accepts incoming datagrams.

        Calling this method also postpones the expiry of a channel that a newer channel has replaced. The peer
        might still be sending on the old channel.
        """
        timings = self._context.timings
        if now >= channel.retire_at or now >= channel.created + timings.channel_age_max_s:
            return False
        if channel.retire_at != INFINITE:
            channel.retire_at = now + timings.retired_s
        return True

    def rekey_at(self) -> float:
        """Return when the channel used for sending is due to be replaced by a new handshake (a rekey).

        The side that initiated the channel rekeys first. The other side waits `RESPONDER_REKEYS_LATER_S` longer.
        """
        channel = self.sending
        if channel is None:
            return INFINITE
        if channel.counter >= REKEY_AFTER_DATAGRAMS:
            return channel.created
        later = 0.0 if channel.initiated else RESPONDER_REKEYS_LATER_S
        return channel.created + self._context.timings.rekey_s + later

    def expire(self, now: float) -> None:
        timings = self._context.timings
        for channel in list(self.confirmed):
            if now >= self._ends_at(channel):
                self._drop(channel)
        for channel in list(self.provisional):
            if now >= channel.created + timings.provisional_s:
                self._drop_provisional(channel)
        if self.sending is None and self.confirmed:
            self.choose(now)

    def _ends_at(self, channel: Channel) -> float:
        """Return when a channel expires.

        Both `expire` and `deadline` must use this method, so that they agree exactly. A test such as `now -
        created >= age` is mathematically equivalent, but can round differently. The main loop would then wake at
        the deadline, find nothing to expire, and spin.
        """
        return min(channel.retire_at, channel.created + self._context.timings.channel_age_max_s)

    @property
    def deadline(self) -> float:
        """When the next channel expires."""
        timings = self._context.timings
        ages = [self._ends_at(each) for each in self.confirmed]
        ages += [each.created + timings.provisional_s for each in self.provisional]
        return min(ages, default=INFINITE)

    def traffic(self) -> Traffic:
        """Return the total traffic of all channels, including expired ones."""
        total = replace(self._ended)
        for channel in self.confirmed:
            total.add(channel)
        return total

    def loss(self) -> float | None:
        """Return the fraction of the peer's recent datagrams that were lost, or None without enough data."""
        return loss(self.confirmed)

    @property
    def is_empty(self) -> bool:
        """Whether there are no channels to the peer, not even unconfirmed ones."""
        return not self.confirmed and not self.provisional

    def close(self) -> None:
        for channel in list(self.confirmed):
            self._drop(channel)
        for channel in list(self.provisional):
            self._drop_provisional(channel)

    def _drop(self, channel: Channel) -> None:
        self.confirmed.remove(channel)
        self._ended.add(channel)
        self._context.channels.pop(channel.local_index, None)
        if self.sending is channel:
            self.sending = None

    def _drop_provisional(self, channel: Channel) -> None:
        self.provisional.remove(channel)
        self._context.channels.pop(channel.local_index, None)
        self._context.provisional_count -= 1


def prefer(first: Channel, second: Channel, *, own: MemberId, peer: MemberId, apart_s: float) -> Channel:
    """Return the channel to send on, out of `first` and `second`. The peer makes the same choice.

    Normally the newer channel wins. Simultaneous handshakes are the exception. Two handshakes are simultaneous if
    different sides started them and they completed within `apart_s` seconds of each other. In that case, the
    channel started by the side with the smaller public key wins.
    """
    apart = abs(first.created - second.created) > apart_s
    if apart or first.initiated == second.initiated:
        return second if second.created >= first.created else first
    return first if first.initiated == (own < peer) else second
