"""Lets a cluster use a game's own network instead of UDP.

Examples are Steam's relay service, WebRTC and TCP. The library still encrypts all traffic.

Such networks identify players by opaque names, such as Steam IDs or UUIDs. This module encodes each name as an
address in the private IPv6 range fd00::/8. Names can then be used wherever addresses are, including in tickets,
and the rest of the library needs no special case.
"""

import ipaddress
import logging
from collections import Counter, deque
from collections.abc import Callable

import trio

from failover.errors import UsageError
from failover.net.addresses import Address

log = logging.getLogger("failover")

NAME_SIZE_MAX = 16
WAITING_MAX = 1024
"""The maximum number of received datagrams that may be queued until the member reads them.

When the queue is full, the oldest are dropped. That is safe because senders retransmit.
"""
_PREFIX = 0xFD
_SHORT, _FULL = 0xF000, 0xE000
"""The base port numbers of the addresses that encode players' names.

The IP address has room for only 15 bytes of a name, so the port carries the remaining information:

- For a name of up to 15 bytes, the port is `_SHORT` plus the length of the name.
- For a name of 16 bytes, the port is `_FULL` plus the last byte of the name.
"""


def address_of(name: bytes) -> Address:
    """Encode a player's name as an IPv6 address and port.

    A given name maps to the same address on every computer.
    """
    # The rate limiters treat all addresses in one IPv6 /64 prefix as a single source, so each player needs a
    # different prefix. Numeric names often differ only in their last bytes. Reversing the name moves those bytes
    # into the prefix.
    raw = name[:15][::-1].ljust(15, b"\0")
    port = _SHORT + len(name) if len(name) <= 15 else _FULL + name[15]
    return Address(str(ipaddress.ip_address(bytes([_PREFIX]) + raw)), port)


def name_of(address: Address) -> bytes | None:
    """Return the player name that `address_of` encoded in an address, or None for an ordinary address."""
    raw, port = ipaddress.ip_address(address.ip).packed, address.port
    if len(raw) != 16 or raw[0] != _PREFIX:
        return None
    size = port - _SHORT
    if 1 <= size <= 15 and not any(raw[1 + size :]):
        return raw[1 : 1 + size][::-1]
    return raw[1:][::-1] + bytes([port - _FULL]) if 0 <= port - _FULL <= 255 else None


class NamedTransport:
    """A `Transport` over a network that identifies players by name.

    Pass an instance to `open_member(transport=...)`, and call its `arrived` method for each datagram that the
    network delivers.

    The library encrypts and authenticates all traffic. The network learns only which players communicate and how
    much they send. The worst that the network can do is drop datagrams.

    Args:
        name: This player's identifier on the network, 1 to 16 bytes long. For example, a Steam ID has 8 bytes and
            a UUID has 16. The name is shared with the other members and included in tickets.
        send: Called as `send(name, data)` on the member's thread to send one datagram of at most 1,200 bytes. The
            callback must not block. It may drop, duplicate or reorder datagrams. If it cannot send a datagram, it
            should drop the datagram rather than queue it. If it raises an exception, the datagram counts as lost.
            Only the first exception is logged.
        close: Called once, when the member is closed.

    Raises:
        UsageError: If `name` is not 1 to 16 bytes.
    """

    def __init__(
        self, name: bytes, send: Callable[[bytes, bytes], object], close: Callable[[], object] = lambda: None
    ) -> None:
        if not isinstance(name, bytes) or not 1 <= len(name) <= NAME_SIZE_MAX:
            raise UsageError(f"the name of a NamedTransport must be a bytes object of length 1 to {NAME_SIZE_MAX}")
        self.name = name
        self.counters: Counter[str] = Counter()
        """The number of datagrams that this transport dropped, by reason.

        These counts also appear in `Member.status().dropped`.
        """
        self._send = send
        self._close = close
        self._queue: deque[tuple[bytes, Address]] = deque(maxlen=WAITING_MAX)
        self._arrived = trio.Event()
        self._token: trio.lowlevel.TrioToken | None = None
        """The trio token of the task that is in `wait_readable`, or None if no task is waiting."""
        self._is_closed = False

    def arrived(self, name: bytes, data: bytes) -> None:
        """Deliver a datagram from the network to the member. This is thread-safe and never blocks.

        Args:
            name: The sender's name as reported by the network. It does not have to be trustworthy.
            data: One complete datagram, exactly as it was passed to the sender's `send` callback.
        """
        if not 1 <= len(name) <= NAME_SIZE_MAX:
            self.counters["socket: no such name"] += 1
            return
        if len(self._queue) == WAITING_MAX:
            self.counters["socket: not read in time"] += 1
        self._queue.append((data, address_of(name)))
        if (token := self._token) is None:
            return
        if trio.lowlevel.in_trio_run() and trio.lowlevel.current_trio_token() is token:
            self._arrived.set()
        else:
            self._wake_from_elsewhere(token)

    def _wake_from_elsewhere(self, token: trio.lowlevel.TrioToken) -> None:
        try:
            token.run_sync_soon(self._wake, idempotent=True)
        except trio.RunFinishedError:
            self._token = None

    def _wake(self) -> None:
        self._arrived.set()

    # The `Transport` interface.

    def send(self, data: bytes, address: Address) -> None:
        """Pass a datagram to the `send` callback, with the name that `address` encodes."""
        name = name_of(address)
        if name is None or self._is_closed:
            self.counters["socket: no such name"] += 1
            return
        try:
            self._send(name, data)
        except Exception:  # treat any failure as a lost datagram, so that it cannot stop the member
            if not self.counters["socket: send raised"]:
                log.exception(
                    "the send callback of NamedTransport raised an exception; later exceptions from it "
                    "will be counted but not logged"
                )
            self.counters["socket: send raised"] += 1

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Return the next datagram that was passed to `arrived`, with its sender's address, or None."""
        return self._queue.popleft() if self._queue else None

    async def wait_readable(self) -> None:
        """Wait until a datagram has arrived. Raises `trio.ClosedResourceError` if the transport is closed."""
        # `arrived` needs the trio token to wake this task, so store the token before checking the queue. In the
        # opposite order, a datagram could arrive between the two steps and leave this task asleep.
        self._token = trio.lowlevel.current_trio_token()
        self._arrived = trio.Event()
        try:
            if self._queue:
                await trio.lowlevel.checkpoint()
            elif self._is_closed:
                raise trio.ClosedResourceError
            else:
                await self._arrived.wait()
                if self._is_closed:
                    raise trio.ClosedResourceError
        finally:
            self._token = None

    def close(self) -> None:
        """Close the transport and call the `close` callback. Calling this again has no effect."""
        if not self._is_closed:
            self._is_closed = True
            self._arrived.set()
            self._close()

    @property
    def local_addresses(self) -> tuple[Address, ...]:
        """The single address that encodes this player's name."""
        return (address_of(self.name),)
