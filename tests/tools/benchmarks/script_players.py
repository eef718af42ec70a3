"""The players of a benchmark whose module is both their program and their server script."""

import json
import os
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import psutil

from failover.hosting import Hosting, share_hosting
from tests.support.waiting import wait_for
from tests.system.support.children import Child
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.bench import Bench

NAMES = ("Ada", "Ben", "Cyn")

Operation = Callable[..., dict[str, Any]]


@contextmanager
def players(bench: Bench, module: str, count: int) -> Iterator[list[Child]]:
    """Yield the players' processes, with the host first."""
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        children = []
        ticket = None
        for name in NAMES[:count]:
            options = {"name": name, "folder": str(folder), "ticket": ticket}
            children.append(stack.enter_context(Child(module, options, root=bench.root)))
            ticket = children[-1].wait(0)["ticket"]
        wait_for(lambda: all(each.ask("status")["is_safe"] for each in children), "the players to become voters")
        host = children[0].ask("status")["host"]
        yield sorted(children, key=lambda each: each.name != host)


def play(module: str, operations: dict[str, Operation], name: str, folder: str, ticket: str | None) -> None:
    """In a player's process, run the operations that the benchmark requests."""
    die_with_parent()
    os.environ["FAILOVER_ROOMS"] = folder
    operations = operations | {"status": _status}
    with share_hosting("org.failover.benchmark.script", name=name, code=ticket, server=module) as hosting:
        print(json.dumps({"number": 0, "ticket": hosting.ticket}), flush=True)
        for request in map(json.loads, sys.stdin):
            number = request.pop("number")
            result = operations[request.pop("do")](hosting, **request)
            print(json.dumps({"number": number, **result}), flush=True)


def cpu_s(player: Child) -> float:
    """Return the CPU time of all of a player's processes."""
    process = psutil.Process(player.pid)
    times = [each.cpu_times() for each in (process, *process.children(recursive=True))]
    return sum(each.user + each.system for each in times)


def connect(address: tuple[str, int]) -> socket.socket:
    """Open a TCP connection that sends each write at once."""
    connection = socket.create_connection(address)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def _status(hosting: Hosting) -> dict[str, Any]:
    hosting.poll()
    is_safe = hosting.survives_crash and (len(hosting.computers) < 3 or hosting.failures_survived > 0)
    return {"is_safe": is_safe, "host": hosting.host_name}
