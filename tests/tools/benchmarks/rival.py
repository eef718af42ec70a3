"""Runs the same workloads on PySyncObj: a dictionary replicated on three members, in memory (its default)."""

import importlib.util
import json
import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from tests.system.support.children import Child, ChildFailed
from tests.system.support.parentage import die_with_parent

MODULE = "tests.tools.benchmarks.rival"
MEMBERS = 3
WINDOW = 2_000


def is_installed() -> bool:
    """Return True if PySyncObj is installed. It is part of the `benchmark` extra."""
    return importlib.util.find_spec("pysyncobj") is not None


def latencies(count: int) -> list[float]:
    """Return the seconds that each of `count` sequential commits takes on the leader."""
    with _warm_leader(WINDOW) as leader:
        return list(leader.ask("latency", count=count, size=100)["took"])


def throughput(count: int) -> float:
    """Return the commits per second with `WINDOW` of them in flight."""
    with _warm_leader(count // 5) as leader:
        return float(count / leader.ask("throughput", 120, count=count, size=100)["seconds"])


@contextmanager
def _warm_leader(commits: int) -> Iterator[Child]:
    children = _cluster()
    try:
        leader = _leader(children)
        leader.ask("throughput", 120, count=commits, size=100)
        yield leader
    finally:
        _end(children)


def gap() -> float:
    """Return the seconds from killing the leader to the next commit.

    Each kill needs a new cluster, because a member without a journal cannot restart.
    """
    children = _cluster()
    try:
        leader = _leader(children)
        watcher = next(child for child in children if child is not leader)
        number = watcher.send("watch", seconds=6.0, size=100)
        time.sleep(1.0)
        killed = leader.kill()
        done = watcher.wait(number, 20)["done"]
        first = next((reply for sent, reply in done if sent >= killed), None)
        if first is None:
            raise ChildFailed("PySyncObj committed nothing within 5 s of the kill")
        return float(first - killed)
    finally:
        _end(children)


def _cluster() -> list[Child]:
    sockets = [socket.socket() for _ in range(MEMBERS)]
    for each in sockets:
        each.bind(("127.0.0.1", 0))
    addresses = [f"127.0.0.1:{each.getsockname()[1]}" for each in sockets]
    for each in sockets:
        each.close()
    children = [
        Child(MODULE, {"name": "PySyncObj", "own": own, "others": [a for a in addresses if a != own]})
        for own in addresses
    ]
    try:
        for child in children:
            child.wait(0, 20)
    except ChildFailed:
        _end(children)
        raise
    return children


def _leader(children: list[Child]) -> Child:
    until = time.monotonic() + 20
    while time.monotonic() < until:
        for child in children:
            if child.ask("leads")["leads"]:
                return child
        time.sleep(0.05)
    raise ChildFailed("PySyncObj has no leader after 20 s")


def _end(children: list[Child]) -> None:
    for child in children:
        child.__exit__(None, None, None)


# --- the child process ---


def main() -> None:
    """Run one PySyncObj member and respond to requests on stdin."""
    from pysyncobj import SyncObj, SyncObjConf, replicated  # type: ignore[import-untyped]

    class Store(SyncObj):  # type: ignore[misc]
        def __init__(self, own: str, others: list[str]) -> None:
            super().__init__(own, others, SyncObjConf(appendEntriesUseBatch=True, autoTick=True))
            self.data: dict[int, str] = {}

        @replicated  # type: ignore[untyped-decorator]
        def put(self, key: int, value: str) -> bool:
            self.data[key] = value
            return True

    die_with_parent()
    options = json.loads(sys.argv[1])
    store = Store(options["own"], options["others"])
    while not store.isReady():
        time.sleep(0.01)
    print(json.dumps({"number": 0}), flush=True)
    for line in sys.stdin:
        question = json.loads(line)
        answer = _answer(store, question["do"], question)
        print(json.dumps({"number": question["number"], **answer}), flush=True)


def _answer(store: Any, do: str, question: dict[str, Any]) -> dict[str, Any]:
    if do == "leads":
        return {"leads": store._isLeader()}
    value = "x" * question["size"]
    if do == "latency":
        return {"took": [_put(store, number, value) for number in range(question["count"])]}
    if do == "throughput":
        return {"seconds": _throughput(store, question["count"], value)}
    done, until = [], time.monotonic() + question["seconds"]
    while time.monotonic() < until:
        sent = time.monotonic()
        try:
            store.put(0, value, sync=True, timeout=0.4)
        except Exception:  # retry after any error, since there may be no leader yet
            continue
        done.append((sent, time.monotonic()))
    return {"done": done}


def _put(store: Any, number: int, value: str) -> float:
    began = time.monotonic()
    store.put(number % 100, value, sync=True, timeout=5)
    return time.monotonic() - began


def _throughput(store: Any, count: int, value: str) -> float:
    places, left, finished = threading.Semaphore(WINDOW), [count], threading.Event()

    def done(result: object, error: object) -> None:
        places.release()
        left[0] -= 1
        if not left[0]:
            finished.set()

    began = time.monotonic()
    for number in range(count):
        places.acquire()
        store.put(number % 100, value, callback=done)
    if not finished.wait(60):
        raise TimeoutError("PySyncObj did not finish its commits within 60 s")
    return time.monotonic() - began


if __name__ == "__main__":
    main()
