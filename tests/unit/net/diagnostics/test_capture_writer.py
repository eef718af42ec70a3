"""The thread that writes packet captures and key logs never blocks the event loop, even if the disk fails."""

import errno
import gc
import os
import threading
import time

import pytest

from failover.net.addresses import Address
from failover.net.diagnostics import capture as recording
from failover.net.diagnostics import keylog, pcap
from failover.net.diagnostics.capture import WAITING_MAX, CaptureWriter
from failover.net.diagnostics.keylog import KeyRing
from tests.support.waiting import DEADLINE_S

HERE, THERE = Address("192.0.2.1", 1), Address("192.0.2.2", 2)


def recorder(tmp_path, **options):
    chosen = {"capture": str(tmp_path / "c.pcap"), "capture_size_max": 1 << 30, "key_log": str(tmp_path / "k.txt")}
    return CaptureWriter(**(chosen | options), unix_time=lambda: 1_000.0)


def captured(tmp_path):
    with (tmp_path / "c.pcap").open("rb") as file:
        return list(pcap.read_untrusted(file))


@pytest.mark.slow
def test_a_hung_disk_neither_blocks_the_caller_nor_exhausts_memory(tmp_path, monkeypatch):
    made, released, real = recorder(tmp_path), threading.Event(), os.write

    def hang(descriptor, data):
        released.wait(30)
        return real(descriptor, data)

    monkeypatch.setattr(recording.os, "write", hang)
    monkeypatch.setattr(recording, "CLOSE_S", DEADLINE_S)  # a busy computer needs seconds to write the backlog
    gc.collect()  # so that no full collection of earlier tests' objects is charged to a call below
    slowest = 0.0
    for _ in range(WAITING_MAX + 1_000):
        began = time.thread_time()
        made.datagram(b"x" * 1152, HERE, THERE)
        slowest = max(slowest, time.thread_time() - began)
    missing = made.counters["capture: written too slowly"]
    assert 998 <= missing <= 1_000
    assert slowest < 0.05
    released.set()
    made.close()
    assert len(captured(tmp_path)) == WAITING_MAX + 1_000 - missing


@pytest.mark.parametrize("short", [False, True])
def test_a_full_disk_ends_the_capture_and_nothing_else(tmp_path, monkeypatch, caplog, short):
    made, real = recorder(tmp_path), os.write
    room = [5_000]

    def fill(descriptor, data):
        if len(data) > room[0] and not short:
            raise OSError(errno.ENOSPC, "No space left on device")
        room[0] -= len(data)
        return real(descriptor, data[: len(data) + min(0, room[0])])

    monkeypatch.setattr(recording.os, "write", fill)
    for _ in range(100):
        made.datagram(b"x" * 1000, HERE, THERE)
        made.key(7, b"k" * 32)
    made.close()
    assert sum("packet capture stopped" in record.getMessage() for record in caplog.records) == 1
    assert (tmp_path / "c.pcap").stat().st_size <= 5_100
    if not short:
        assert len(captured(tmp_path)) == 4


def test_each_logged_key_is_a_line_that_the_key_ring_can_read(tmp_path):
    made = recorder(tmp_path, capture="")
    for number in range(100):
        made.key(number, bytes([number]) * 32)
    made.close()
    lines = (tmp_path / "k.txt").read_text().splitlines(keepends=True)
    assert lines == [keylog.line(number, bytes([number]) * 32) for number in range(100)]
    ring = KeyRing()
    ring.read_untrusted(lines)
    assert ring.count == 100


def test_the_key_ring_is_bounded_and_evicts_the_oldest_keys(monkeypatch):
    monkeypatch.setattr(keylog, "KEYS_MAX", 500)
    ring = KeyRing()
    for number in range(510):
        ring.add(number.to_bytes(4, "little"), b"k" * 32)
    assert ring.count == 500
    for _ in range(100):
        ring.add(b"same", b"k" * 32)
    assert ring.count <= 500
    assert ring.knows((509).to_bytes(4, "little")) and not ring.knows(bytes(4))


def test_an_invalid_address_does_not_stop_the_capture(tmp_path):
    made = recorder(tmp_path)
    made.datagram(b"x", Address("carrier pigeon", 1), THERE)
    made.datagram(b"y", Address("fe80::1%eth0", 1), THERE)
    made.datagram(b"z", HERE, THERE)
    made.close()
    assert captured(tmp_path)[-1].payload == b"z"
