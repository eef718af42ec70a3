"""Publishes and discovers TXT records on the LAN with multicast DNS (mDNS). Only this module imports zeroconf.

zeroconf runs its own threads and event loop. A dedicated thread starts and stops it, and takes the records to
publish from a queue. Discovered records go into a bounded deque that the member's main loop polls. The main loop
therefore never blocks on zeroconf and never runs its callbacks.

Service instances have random names, and neither the real host name nor address records are published. All data is
in the TXT record, under single-letter keys.
"""

import queue
import socket
import threading
from collections import Counter, deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Protocol

import trio

from failover.logs import player_logger, remembering
from failover.net.interfaces import interface_ips

log = remembering(player_logger())

SERVICE = "_failover._udp.local."
DISCOVERED_MAX = 64
"""Maximum number of discovered TXT records that may be queued for the main loop. The oldest are dropped first."""
VALUE_SIZE_MAX = 200
"""The size limit of one value in a TXT record, in bytes. DNS allows 255 for the key and the value together."""
KEYS_MAX = 8
CLOSE_S = 3.0
"""How long `aclose` waits for the thread. Sending the mDNS goodbye packets takes about a quarter of a second."""
POLL_INTERVAL_S = 2.0
"""The interval between checks for changes to this computer's network interfaces."""
QUERY_TIMEOUT_MS = 300
"""The timeout for querying the TXT record of a service that was announced without one."""

TxtRecord = Mapping[str, bytes]
"""The keys and values in the TXT record of one service instance."""
Networks = frozenset[str]
"""The IPv4 addresses of this computer's active network interfaces."""


class Mdns(Protocol):
    """Publishes one TXT record on the LAN, and collects the records that are published there."""

    def post(self, note: TxtRecord) -> None:
        """Publish a TXT record in place of the previous one.

        Passing an empty record withdraws the previous one.
        """

    @property
    def counters(self) -> Counter[str]:
        """The number of discarded records, by reason."""

    def take(self) -> list[TxtRecord]:
        """Return the records discovered since the last call, including this member's own. This never blocks."""

    async def aclose(self) -> None:
        """Withdraw the published record and shut down."""


class ZeroconfMdns:
    """Implements `Mdns` with the zeroconf library.

    Args:
        bind: The local IPv4 address to use, or "0.0.0.0" for all interfaces.
        entropy: Returns the given number of random bytes. It is used only for instance names.
    """

    def __init__(self, bind: str, entropy: Callable[[int], bytes]) -> None:
        self.counters: Counter[str] = Counter()
        self._bind = bind
        self._entropy = entropy
        self._has_warned = False
        self._discovered: deque[TxtRecord] = deque(maxlen=DISCOVERED_MAX)
        self._to_publish: queue.SimpleQueue[TxtRecord | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, name="failover LAN", daemon=True)
        self._thread.start()

    # Called from the member's main loop.

    def post(self, note: TxtRecord) -> None:
        """Queue a record for the mDNS thread to publish in place of the previous one."""
        assert len(note) <= KEYS_MAX and all(len(value) <= VALUE_SIZE_MAX for value in note.values())
        self._to_publish.put(dict(note))

    def take(self) -> list[TxtRecord]:
        """Return the records discovered since the last call."""
        taken: list[TxtRecord] = []
        while self._discovered:
            taken.append(self._discovered.popleft())
        return taken

    async def aclose(self) -> None:
        """Stop the mDNS thread, waiting at most `CLOSE_S`."""
        self._to_publish.put(None)
        with trio.CancelScope(shield=True), trio.move_on_after(CLOSE_S):
            await trio.to_thread.run_sync(self._thread.join, abandon_on_cancel=True)

    # Called from the mDNS thread.

    def _run(self) -> None:
        try:
            # Imported lazily: zeroconf has 100,000 lines and takes 0.1 s to load, and most members never need it.
            import zeroconf  # noqa: PLC0415
        except ImportError as error:
            log.warning("LAN discovery is disabled because zeroconf is not installed (%s)", error)
            return
        record: TxtRecord | None = {}
        while record is not None:
            record = self._serve(zeroconf, record)

    def _serve(self, library: Any, record: TxtRecord) -> TxtRecord | None:
        """Run zeroconf until it must be restarted, and return the TXT record to publish after the restart.

        zeroconf must be restarted when the network interfaces change, because it uses only the interfaces that
        exist when it starts.

        zeroconf is also restarted to publish a new record. This rarely costs an extra restart, because the record
        lists the member's addresses and so usually changes when the interfaces do.
        """
        networks = _networks()
        try:
            choice = library.InterfaceChoice.All if self._bind == "0.0.0.0" else [self._bind]  # noqa: S104
            engine = library.Zeroconf(interfaces=choice, ip_version=library.IPVersion.V4Only)
        except (OSError, RuntimeError) as error:  # zeroconf raises RuntimeError if no interface has an address
            self._warn_once("LAN discovery is temporarily unavailable: %s", error)
            return self._next(record, networks)
        try:
            browser = library.ServiceBrowser(engine, SERVICE, handlers=[self._on_service_change])
            if record:
                # Skip the mDNS probe for name conflicts, which takes a second. A random name will not conflict.
                engine.register_service(self._service(library, record), cooperating_responders=True)
            following = self._next(record, networks)
            browser.cancel()
        except Exception as error:  # a failure in zeroconf must not stop the game
            self._warn_once("LAN discovery is paused because of an error in zeroconf: %r", error)
            return self._next(record, networks)
        finally:
            with suppress(Exception):
                engine.close()  # this sends the mDNS goodbye packets
        return following

    def _next(self, record: TxtRecord, networks: Networks) -> TxtRecord | None:
        """Wait until a new TXT record is queued or the network interfaces change.

        Return the record to publish next, or None to shut down.
        """
        while True:
            try:
                return self._to_publish.get(timeout=POLL_INTERVAL_S)
            except queue.Empty:
                if _networks() != networks:
                    return record

    def _service(self, library: Any, record: TxtRecord) -> Any:
        name = self._entropy(8).hex()
        return library.ServiceInfo(
            SERVICE, f"{name}.{SERVICE}", port=9, server=f"{name}.local.", properties=dict(record)
        )

    def _warn_once(self, text: str, error: Exception) -> None:
        """Log a warning only once, so that an intermittent network does not flood the log."""
        if not self._has_warned:
            log.warning(text, error)
        self._has_warned = True

    def _on_service_change(self, zeroconf: Any, service_type: str, name: str, state_change: Any) -> None:
        """Queue the TXT record of an added or updated service. This runs in one of zeroconf's threads."""
        if state_change.name == "Removed":
            return
        try:
            record = read_untrusted(self._resolve(zeroconf, service_type, name).properties)
        except Exception:  # a malicious record must not stop the service browser
            record = None
        if record is None:
            self.counters["announcement: not readable"] += 1
        else:
            self._discovered.append(record)

    @staticmethod
    def _resolve(engine: Any, service_type: str, name: str) -> Any:
        import zeroconf  # noqa: PLC0415

        info = zeroconf.ServiceInfo(service_type, name)
        # `load_from_cache` returns whether the service's records are complete. Ignore that result: members publish
        # no address records, so it is always False.
        info.load_from_cache(engine)
        if not info.text:
            info.request(engine, QUERY_TIMEOUT_MS)
        return info


def _networks() -> Networks:
    """Return the IPv4 addresses of the active interfaces, or an empty set if they cannot be listed."""
    try:
        return frozenset(interface_ips([socket.AF_INET]))
    # Listing the interfaces can fail while a VPN connects or disconnects, and Android may deny access.
    except Exception:
        return frozenset()


def read_untrusted(properties: Mapping[bytes, bytes | None]) -> TxtRecord | None:
    """Validate the properties of a TXT record and return them, or None if they are too large or malformed."""
    if not 0 < len(properties) <= KEYS_MAX:
        return None
    record: dict[str, bytes] = {}
    for key, value in properties.items():
        if len(key) != 1 or not key.isalpha() or value is None or len(value) > VALUE_SIZE_MAX:
            return None
        record[key.decode("ascii", "replace")] = value
    return record
