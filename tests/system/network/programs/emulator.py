"""The link emulator: a process in the internet namespace that forwards all traffic between homes.

The kernel routes every packet from a home to a TUN device. The emulator reads the packet and writes it back at the
time that `links.py` chooses. Unlike a UDP proxy, a TUN device lets unmodified members keep their real addresses,
keeps the NATs on the route, carries ICMP and other protocols, and needs no special handling when a member changes
its address. Like the rest of the lab, it requires root on Linux.

`Homes.emulate` starts this process and controls it with JSON lines; see tests/system/support/children.py.
"""

import fcntl
import gc
import json
import os
import select
import struct
import sys
import time
from contextlib import suppress
from typing import Any

from tests.system.network.support.links import Line, Links, Route
from tests.system.support.parentage import die_with_parent

DEVICE = "weather"
_TUNSETIFF = 0x4004_54CA
_IFF_TUN, _IFF_NO_PI = 0x0001, 0x1000
_PR_SET_TIMERSLACK = 29
PACKET_SIZE_MAX = 65_535
DRAINED_MAX = 64
"""The most packets to read in a row before checking which packets are due."""
LATENESSES_MAX = 1_000_000


class Emulator:
    """Moves packets between the TUN device and the link model, and responds to requests on stdin."""

    def __init__(self, seed: int) -> None:
        self.links = Links(seed)
        self.lateness_us: list[int] = []
        """For each packet, the microseconds between its due time and when it was written back to the kernel."""
        self._tun = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(self._tun, _TUNSETIFF, struct.pack("16sH", DEVICE.encode(), _IFF_TUN | _IFF_NO_PI))
        self._held = b""

    def run(self) -> None:
        """Forward packets until stdin closes."""
        stdin, links = sys.stdin.fileno(), self.links
        while True:
            deadline = links.deadline
            wait_s = None if deadline is None else max(0.0, deadline - time.monotonic())
            readable, _, _ = select.select(
                [self._tun, stdin], [], [], wait_s
            )  # unlike poll, select has microsecond resolution
            if self._tun in readable:
                self._take_in()
            now = time.monotonic()
            for due, data in links.due(now):
                with suppress(BlockingIOError, OSError):  # drop undeliverable packets, as a real network does
                    os.write(self._tun, data)
                self.lateness_us.append(int((time.monotonic() - due) * 1e6))
            if len(self.lateness_us) > LATENESSES_MAX:
                del self.lateness_us[: LATENESSES_MAX // 2]
            if stdin in readable and not self._answer(os.read(stdin, 65_536)):
                return

    def _take_in(self) -> None:
        for _ in range(DRAINED_MAX):
            try:
                data = os.read(self._tun, PACKET_SIZE_MAX)
            except BlockingIOError:
                return
            homes = homes_of(data)
            if homes is not None:
                self.links.enter(*homes, data, time.monotonic())

    def _answer(self, data: bytes) -> bool:
        *lines, self._held = (self._held + data).split(b"\n")
        for line in lines:
            question = json.loads(line)
            number, do = question.pop("number"), question.pop("do")
            answer = getattr(self, f"do_{do}")(**question)
            print(json.dumps({"number": number, **answer}), flush=True)
        return bool(data)

    def do_set(
        self, what: str, values: dict[str, Any], sender: int | None = None, receiver: int | None = None
    ) -> dict[str, Any]:
        """Configure a route (`what` is "way") or an access line ("up" or "down"). Without homes, set the
        default.
        """
        links = self.links
        if what == "way":
            if sender is None or receiver is None:
                links.way = Route(**values)
            else:
                links.ways[sender, receiver] = Route(**values)
        else:
            line = Line(**values)
            if sender is None:
                setattr(links, what, line)
            else:
                (links.ups if what == "up" else links.downs)[sender] = line
        return {}

    def do_report(self) -> dict[str, Any]:
        """Return the packet counters, the emulator's CPU time, and how late it forwarded packets."""
        late = sorted(self.lateness_us) or [0]
        return {
            **self.links.counters,
            "cpu_s": time.process_time(),
            "late_us": {"p50": late[len(late) // 2], "p99": late[len(late) * 99 // 100], "max": late[-1]},
        }


def homes_of(packet: bytes) -> tuple[int, int] | None:
    """Return the source and destination home numbers from the addresses 11.22.HOME.x, or None for other
    packets.
    """
    if len(packet) < 20 or packet[0] >> 4 != 4 or packet[12:14] != b"\x0b\x16" or packet[16:18] != b"\x0b\x16":
        return None
    return packet[14], packet[18]


def main() -> None:
    """Run the emulator with minimal timing noise: real-time priority if permitted, and no garbage collection."""
    import ctypes

    die_with_parent()
    ctypes.CDLL(None).prctl(_PR_SET_TIMERSLACK, 1, 0, 0, 0)
    with suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(10))
    emulator = Emulator(json.loads(sys.argv[1])["seed"])
    gc.disable()
    print(json.dumps({"number": 0}), flush=True)
    emulator.run()


if __name__ == "__main__":
    main()
