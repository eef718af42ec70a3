"""Writes one member's packet capture and key log.

The files are written in a background thread, so that the main loop never blocks.

Either file can reveal the content of the encrypted traffic. Both are therefore off by default, and enabling them
logs a prominent warning. Only the owner of the files can read them.
"""

import os
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from threading import Thread

from failover.errors import BadSettings
from failover.logs import player_logger
from failover.net.addresses import Address
from failover.net.diagnostics import keylog, pcap
from failover.net.diagnostics.keylog import KeyRing
from failover.net.diagnostics.tapped_transport import opened

log = player_logger()

WAITING_MAX = 8192
"""The maximum number of datagrams that may be queued for the writer thread (about 10 MB).

Any more are left out of the capture.
"""
CLOSE_S = 5.0
"""How many seconds `close` waits for the writer thread.

If the thread has not finished by then, for example because the disk has stalled, the end of the capture is lost.
"""
NAMES_MAX = 1000
_NO_LINKS = getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_CLOEXEC", 0) | getattr(os, "O_BINARY", 0)

_Item = tuple[float, bytes, Address, Address] | tuple[int, bytes] | None
"""A queue item: (time, datagram, source, target), (receiver index, key), or None to stop the thread."""


class CaptureWriter:
    """Writes datagrams to a capture file and encryption keys to a key log, using a background thread.

    Args:
        capture: The path of the capture file, or "" for none. If the file exists, a number is added to the name.
        capture_size_max: The size limit of the capture file, in bytes.
        key_log: The path of the file to append keys to, or "" for none.
        unix_time: A function that returns the current Unix time.

    Raises:
        BadSettings: If a file cannot be created.
    """

    def __init__(
        self, *, capture: str, capture_size_max: int, key_log: str, unix_time: Callable[[], float]
    ) -> None:
        self.counters: Counter[str] = Counter()
        """How many datagrams were omitted from the capture, by reason."""
        self._unix_time = unix_time
        self._keys = KeyRing()
        self._bytes_left = capture_size_max
        self._queue: SimpleQueue[_Item] = SimpleQueue()
        self._key_log = _open_key_log(Path(key_log)) if key_log else -1
        self.captures = bool(capture)
        """Whether datagrams are written to a capture file. If false, only the key log is written."""
        self._capture = _open_capture(Path(capture)) if capture else -1
        self._write(pcap.file_header())
        self._thread = Thread(target=self._run, name="failover capture", daemon=True)
        self._thread.start()

    # The following methods are called from the member's thread.

    def datagram(self, data: bytes, source: Address, target: Address) -> None:
        """Queue a sent or received datagram for the capture, or count it as omitted if the queue is full."""
        if self._queue.qsize() < WAITING_MAX:
            self._queue.put((self._unix_time(), data, source, target))
        else:
            self.counters["capture: written too slowly"] += 1

    def key(self, index: int, key: bytes) -> None:
        """Queue a channel's encryption key for the writer thread.

        `index` is the receiver index, the header field that identifies the datagrams that `key` decrypts.
        """
        self._queue.put((index, key))

    def close(self) -> None:
        """Write the queued items and stop the thread, waiting at most `CLOSE_S`."""
        self._queue.put(None)
        self._thread.join(CLOSE_S)

    # The following methods run in the writer thread.

    def _run(self) -> None:
        while (item := self._queue.get()) is not None:
            if len(item) == 2:
                self._take_key(*item)
            elif self._capture >= 0:
                time, data, source, target = item
                with suppress(ValueError):  # a custom transport may use addresses that are not IP addresses
                    self._write(pcap.record(time, source, target, opened(data, self._keys)))
        for descriptor in (self._capture, self._key_log):
            if descriptor >= 0:
                os.close(descriptor)

    def _take_key(self, index: int, key: bytes) -> None:
        self._keys.add(index.to_bytes(4, "little"), key)
        if self._key_log >= 0:
            try:
                os.write(self._key_log, keylog.line(index, key).encode())
            except OSError as error:
                log.error("cannot write to the key log (%s); no more keys will be logged", error.strerror)
                os.close(self._key_log)
                self._key_log = -1

    def _write(self, data: bytes) -> None:
        """Write one pcap record, unbuffered so that it survives a crash.

        This may block, which is harmless because it runs in the writer thread.
        """
        if self._capture < 0:
            return
        why = ""
        if len(data) > self._bytes_left:
            why = "the file has reached capture_size_max"
        else:
            try:
                if os.write(self._capture, data) < len(data):
                    why = "the disk is full"
                self._bytes_left -= len(data)
            except OSError as error:
                why = str(error.strerror)
        if why:
            log.warning("packet capture stopped: %s", why)
            os.close(self._capture)
            self._capture = -1


def _open_key_log(path: Path) -> int:
    try:
        found = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | _NO_LINKS, 0o600)
        if hasattr(os, "fchmod"):  # an existing file keeps its old permissions, so restrict them too
            os.fchmod(found, 0o600)
    except OSError as error:
        raise BadSettings(f"cannot write the key log {path}: {error.strerror}") from None
    log.warning(
        "WRITING ALL CHANNEL KEYS TO %s: anyone with this file can decrypt all of this member's traffic. "
        "Never enable the key log in a released game.",
        path,
    )
    return found


def _open_capture(path: Path) -> int:
    for number in range(1, NAMES_MAX):
        name = path if number == 1 else path.with_stem(f"{path.stem}-{number}")
        try:
            found = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | _NO_LINKS, 0o600)
        except FileExistsError:
            continue
        except OSError as error:
            raise BadSettings(f"cannot write the capture file {name}: {error.strerror}") from None
        log.warning("WRITING ALL OF THIS MEMBER'S TRAFFIC, DECRYPTED, TO %s", name)
        return found
    raise BadSettings(
        f"cannot create the capture file {path}: the name is taken, and so is every numbered alternative; "
        "delete some old captures"
    )
