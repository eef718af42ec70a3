"""Wraps a member's transport with optional fault injection, packet capture and key logging."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from failover.ids import immutable
from failover.logs import player_logger
from failover.net.settings import Faults, FaultSettings, NetSettings
from failover.net.sockets import Transport
from failover.node.runtime.surroundings import Surroundings

if TYPE_CHECKING:
    from failover.net.diagnostics.capture import CaptureWriter

log = player_logger()

KEY_LOG_VARIABLE = "FAILOVER_KEY_LOG"
CAPTURE_VARIABLE = "FAILOVER_CAPTURE"


@immutable
class OpenedTransport:
    """A member's transport, together with its wrappers for fault injection and packet capture."""

    transport: Transport
    """The transport to send and receive with, including any fault injection and capture."""
    real: Transport
    """The underlying transport, without wrappers."""
    recorder: CaptureWriter | None

    @property
    def is_on_loopback(self) -> bool:
        """Whether this member is reachable only from its own computer."""
        return all(address.ip in ("127.0.0.1", "::1") for address in self.real.local_addresses)

    @property
    def log_key(self) -> Callable[[int, bytes], None] | None:
        """A callback that logs encryption keys, so that a packet capture can be decrypted.

        The value is None if packet capture and key logging are both off.
        """
        return self.recorder.key if self.recorder else None

    def dropped(self) -> dict[str, int]:
        """Return the counts of records that could not be written to the packet capture, by reason."""
        return dict(self.recorder.counters) if self.recorder else {}


@contextmanager
def wrap_transport(
    transport: Transport, settings: NetSettings, surroundings: Surroundings
) -> Iterator[OpenedTransport]:
    """Wrap the transport with fault injection and packet capture, if configured, and close everything on exit.

    Raises BadSettings if the capture file or the key log cannot be created.
    """
    try:
        opened = _open(transport, settings, surroundings)
    except BaseException:
        transport.close()
        raise
    try:
        yield opened
    finally:
        opened.transport.close()
        if opened.recorder is not None:
            opened.recorder.close()


def _open(transport: Transport, settings: NetSettings, surroundings: Surroundings) -> OpenedTransport:
    used = transport
    if settings.faults.is_on:
        from failover.net.diagnostics.faulty_transport import FaultyTransport  # noqa: PLC0415

        _log_faults(settings.faults)
        used = FaultyTransport(used, settings.faults, surroundings.clock)
    key_log = settings.key_log or surroundings.environ.get(KEY_LOG_VARIABLE, "")
    capture = settings.capture or surroundings.environ.get(CAPTURE_VARIABLE, "")
    if not key_log and not capture:
        return OpenedTransport(used, transport, None)
    from failover.net.diagnostics.capture import CaptureWriter  # noqa: PLC0415
    from failover.net.diagnostics.tapped_transport import TappedTransport  # noqa: PLC0415

    recorder = CaptureWriter(
        capture=capture,
        capture_size_max=settings.capture_size_max,
        key_log=key_log,
        unix_time=surroundings.unix_time,
    )
    if recorder.captures:
        used = TappedTransport(used, recorder.datagram)
    return OpenedTransport(used, transport, recorder)


def _log_faults(faults: FaultSettings) -> None:
    link = f"profile {faults.profile}; " if faults.profile else ""
    if faults.stall_s:
        link += f"stalls of {faults.stall_s * 1000:g} ms about every {faults.stall_every_s:g} s; "
    log.warning(
        "NETWORK FAULT INJECTION IS ON (settings.net.faults): %soutgoing datagrams: %s; incoming "
        "datagrams: %s; seed %d",
        link,
        _describe(faults.sent),
        _describe(faults.received),
        faults.seed,
    )


def _describe(faults: Faults) -> str:
    descriptions = [
        (faults.loss, f"{faults.loss:.1%} lost"),
        (faults.duplication, f"{faults.duplication:.1%} duplicated"),
        (faults.reordering, f"{faults.reordering:.1%} reordered by {faults.reordering_s * 1000:g} ms"),
        (faults.delay_s, f"{faults.delay_s * 1000:g} ms of delay"),
        (faults.jitter_s, f"up to {faults.jitter_s * 1000:g} ms of jitter"),
        (faults.rate_bytes_per_s, f"at most {faults.rate_bytes_per_s:,.0f} bytes/s"),
    ]
    return ", ".join(description for value, description in descriptions if value) or "no faults"
