"""Floods members with handshake initiations, either as an outsider or as the holder of a leaked ticket.

Run as `python -m tests.system.processes.programs.flooder OPTIONS`, where OPTIONS is JSON. All datagrams are
precomputed, and both the rate and the duration are capped. At the end, one line of JSON reports what was sent and
received.
"""

import json
import random
import socket
import subprocess
import sys
import time
from typing import Any

from failover.ids import MemberId
from failover.net.crypto import handshake
from failover.net.tickets import Ticket
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.support.cluster import Cluster
from tests.system.support.parentage import die_with_parent

DIFFERENT = 2_000
"""Distinct datagrams per target, sent in a cycle. A member that replies with cookies remembers none of them."""
SECONDS_MAX, RATE_MAX = 60.0, 20_000
STEP_S = 0.001
SOURCE = "127.0.0.2"


def initiations(member: MemberId, entry_key: bytes) -> list[bytes]:
    """Return initiations with random contents, and a mac1 that is valid only if `entry_key` is."""
    key = handshake.mac1_key(member, entry_key)
    dice = random.Random(1)
    return [
        handshake.initiation(sender_index=number, noise_message=dice.randbytes(1112), key=key)
        for number in range(DIFFERENT)
    ]


def flood(options: dict[str, Any]) -> dict[str, Any]:
    """Send the flood. Return the numbers of datagrams sent and received, and the elapsed seconds."""
    rate, seconds = min(options["rate"], RATE_MAX), min(options["seconds"], SECONDS_MAX)
    ticket = options.get("ticket")
    entry_key = Ticket.parse(ticket).entry_key if ticket else bytes(32)
    targets = [
        (("127.0.0.1", port), initiations(MemberId(bytes.fromhex(member)), entry_key))
        for member, port in options["targets"].items()
    ]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
        sender.bind((SOURCE, 0))
        sender.setblocking(False)
        sent, answers, answered_bytes = 0, 0, 0
        began = time.monotonic()
        while (passed := time.monotonic() - began) < seconds:
            for number in range(sent, min(int(passed * rate), sent + rate // 10)):
                for address, made in targets:
                    sender.sendto(made[number % DIFFERENT], address)
                sent += 1
            while (size := received(sender)) is not None:
                answers, answered_bytes = answers + 1, answered_bytes + size
            time.sleep(STEP_S)
        took = time.monotonic() - began
    return {
        "sent": sent,
        "answers": answers,
        "answered_bytes": answered_bytes,
        "took": took,
    }


def received(sender: socket.socket) -> int | None:
    """Receive a reply without blocking and return its size, or None if there is none."""
    try:
        return len(sender.recv(2048))
    except BlockingIOError:
        return None


def flood_cluster(cluster: Cluster, ticket: str | None, *, rate: int, seconds: float) -> dict[str, Any]:
    """Flood every member of a cluster from another process; return what `flood` returned there."""
    ports = {cluster.ids[child]: child.ask("status")["port"] for child in cluster.members}
    options = {"targets": ports, "ticket": ticket, "rate": rate, "seconds": seconds}
    command = [sys.executable, "-m", "tests.system.processes.programs.flooder", json.dumps(options)]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, timeout=seconds + DEADLINE_S, check=True)
    return json.loads(done.stdout)


def main() -> int:
    die_with_parent()
    print(json.dumps(flood(json.loads(sys.argv[1]))))
    return 0


if __name__ == "__main__":
    sys.exit(main())
