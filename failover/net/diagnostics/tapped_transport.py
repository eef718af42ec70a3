"""A `Transport` wrapper that passes every sent and received datagram to a listener.

The only overhead is one function call per datagram. The listener receives the datagrams in encrypted form, and
must decrypt them itself if it needs their content.
"""

from collections.abc import Callable, Mapping, Sequence

from failover.net.addresses import Address
from failover.net.datagram import HEADER_SIZE
from failover.net.diagnostics.keylog import KeyRing
from failover.net.sockets import CountsLosses, Transport

TYPE_OPENED = 0x84
"""The datagram type that marks a decrypted DATA datagram in a capture file.

Its header is followed by the plaintext frames, without an authentication tag.
"""

Listener = Callable[[bytes, Address, Address], None]
"""Called with a datagram, its source and its target. It must not block or raise."""


def opened(datagram: bytes, keys: KeyRing) -> bytes:
    """Return `datagram` in the form in which it is written to a capture file.

    A DATA datagram is decrypted if `keys` contains its key. Any other datagram is returned unchanged.
    """
    content = keys.open_untrusted(datagram)
    return datagram if content is None else bytes([TYPE_OPENED]) + datagram[1:HEADER_SIZE] + content


class TappedTransport:
    """Wraps a `Transport` and reports every datagram to a listener."""

    def __init__(self, transport: Transport, listener: Listener) -> None:
        self._transport = transport
        self._listener = listener
        self._own: dict[bool, Address] = {}

    def send(self, data: bytes, address: Address) -> None:
        """Send a datagram and report it to the listener."""
        self._transport.send(data, address)
        self._listener(data, self._local(address), address)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Receive the next datagram and report it to the listener. Return None if no datagram is waiting."""
        received = self._transport.receive_nowait()
        if received is not None:
            data, source = received
            self._listener(data, source, self._local(source))
        return received

    async def wait_readable(self) -> None:
        """Wait until the wrapped transport is readable."""
        await self._transport.wait_readable()

    def close(self) -> None:
        self._transport.close()

    @property
    def local_addresses(self) -> Sequence[Address]:
        return self._transport.local_addresses

    @property
    def counters(self) -> Mapping[str, int]:
        """The wrapped transport's counters of dropped datagrams, if it has any."""
        return self._transport.counters if isinstance(self._transport, CountsLosses) else {}

    def _local(self, other: Address) -> Address:
        """Return the local address to report to the listener for traffic with the remote address `other`.

        A socket that is bound to all interfaces does not reveal which address it used. This method therefore
        guesses, by picking a local address of the same IP version as the remote address.
        """
        is_ipv6 = ":" in other.ip
        if is_ipv6 not in self._own:
            known = [each for each in self._transport.local_addresses if (":" in each.ip) == is_ipv6]
            any_ip = "::" if is_ipv6 else "0.0.0.0"  # noqa: S104  # a placeholder, not a bind address
            port = self._transport.local_addresses[0].port if self._transport.local_addresses else 0
            self._own[is_ipv6] = known[0] if known else Address(any_ip, port)
        return self._own[is_ipv6]
