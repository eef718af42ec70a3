"""The players of the `scale` benchmark: one frame loop, on a room or on a server with bare sockets."""

import json
import os
import pickle
import queue
import random
import socket
import statistics
import sys
import threading
import time
from contextlib import suppress
from dataclasses import replace
from typing import Any

import psutil

from failover import NetSettings
from tests.support.video import video_queue_s
from tests.support.waiting import wait_for
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.loop_players import FRAME_S, INPUT, RATE, Reassembler, RoomPlayer, fragments_of
from tests.tools.benchmarks.scale_game import SCENARIOS, Scenario, World, game_for

HEADERS_SIZE = 28
"""The size of the IPv4 and UDP headers."""
QUEUE_S = 0.2
"""A limited upload drops the datagrams that would wait for longer than this."""


class BarePlayer:
    """The cheapest ordinary server: a thread and pickle, with no encryption, and a map that it never sends."""

    def __init__(self, scenario: Scenario, seat: int, ticket: str) -> None:
        self._scenario = replace(scenario, has_map=False)
        self._seat = seat
        self.is_host = seat == 0
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind(("127.0.0.1", 0))
        self.ticket = ticket or str(self._socket.getsockname()[1])
        self._inputs: dict[int, int] = {}
        self._latest = b""
        self._shown = self._latest
        self._view: World | None = None
        threading.Thread(target=self._serve if self.is_host else self._receive, daemon=True).start()

    def is_settled(self) -> bool:
        return self.frame(0) is not None

    def frame(self, value: int) -> World | None:
        if self.is_host:
            self._inputs[self._seat] = value
        else:
            self._socket.sendto(INPUT.pack(self._seat, value), ("127.0.0.1", int(self.ticket)))
        if self._latest is not self._shown:
            self._shown = self._latest
            self._view = pickle.loads(self._shown)  # from this benchmark's server
        return self._view

    def _serve(self) -> None:
        self._socket.setblocking(False)
        world = World(self._scenario)
        clients = set()
        began = time.monotonic()
        while True:
            time.sleep(max(0.0, began + world.ticks / RATE - time.monotonic()))
            with suppress(BlockingIOError):
                while True:
                    data, sender = self._socket.recvfrom(INPUT.size)
                    seat, value = INPUT.unpack(data)
                    self._inputs[seat] = value
                    clients.add(sender)
            world.update(self._inputs, 1 / RATE)
            self._latest = pickle.dumps(world)
            fragments = fragments_of(world.ticks, self._latest)
            for client in clients:
                for fragment in fragments:
                    self._socket.sendto(fragment, client)

    def _receive(self) -> None:
        reassembler = Reassembler()
        while True:
            if state := reassembler.add(*self._socket.recvfrom(2048)):
                self._latest = state


class Upload:
    """Counts the datagrams and bytes that this process sends, and can limit their rate as a router does."""

    def __init__(self) -> None:
        self.size = 0
        self.datagrams = 0
        self._bits_per_s = 0
        self._has_video = False
        self._free_at = 0.0
        self._queue: queue.SimpleQueue[tuple[float, socket.socket, bytes, Any]] = queue.SimpleQueue()
        self._send_now = socket.socket.sendto

        def sendto(sender: socket.socket, data: bytes, address: Any) -> int:
            return self._send(sender, data, address)

        socket.socket.sendto = sendto  # type: ignore[method-assign, assignment]  # a room opens its own socket

    def limit(self, bits_per_s: int, *, has_video: bool) -> None:
        self._bits_per_s = bits_per_s
        self._has_video = has_video
        threading.Thread(target=self._send_queued, daemon=True).start()

    def _send(self, sender: socket.socket, data: bytes, address: Any) -> int:
        size = len(data) + HEADERS_SIZE
        self.datagrams += 1
        if not self._bits_per_s:
            self.size += size
            return self._send_now(sender, data, address)
        now = time.monotonic()
        if self._free_at - now <= QUEUE_S:
            self.size += size
            self._free_at = max(self._free_at, now) + 8 * size / self._bits_per_s
            due_at = self._free_at
            if self._has_video:
                due_at += video_queue_s(now)
            self._queue.put((due_at, sender, bytes(data), address))
        return len(data)

    def _send_queued(self) -> None:
        while True:
            due_at, sender, data, address = self._queue.get()
            time.sleep(max(0.0, due_at - time.monotonic()))
            with suppress(OSError):
                self._send_now(sender, data, address)


def _play(player: RoomPlayer | BarePlayer, upload: Upload, render_s: float, duration_s: float) -> dict[str, Any]:
    """Run the frame loop, with a new input in every frame."""
    before = _counters(upload)
    due_at = time.monotonic()
    ticks: list[int] = []
    ages_s: list[float] = []
    rendered_s = 0.0
    while due_at < before["took_s"] + duration_s:
        due_at = max(due_at + FRAME_S, time.monotonic())
        time.sleep(max(0.0, due_at - time.monotonic()))
        world = player.frame(len(ticks))
        assert world is not None
        ticks.append(world.ticks)
        ages_s.append(time.monotonic() - world.updated_at)
        if render_s:
            rendered_s += _render(render_s)
    used = {name: value - before[name] for name, value in _counters(upload).items()}
    used["cpu_s"] -= rendered_s
    return used | {
        "ticks": ticks[-1] - ticks[0] + 1,
        "states": len(set(ticks)),
        "frames": len(ticks),
        "age_s": statistics.median(ages_s),
        "is_host": player.is_host,
    }


def _counters(upload: Upload) -> dict[str, float]:
    counters = {
        "took_s": time.monotonic(),
        "cpu_s": time.process_time(),
        "sent": upload.size,
        "datagrams": upload.datagrams,
    }
    if sys.platform != "darwin":  # psutil cannot read this there
        counters["written"] = psutil.Process().io_counters().write_bytes
    return counters


def _render(cpu_s: float) -> float:
    """Compute in Python for about `cpu_s`, and return the exact CPU time."""
    began = time.thread_time()
    while (spent_s := time.thread_time() - began) < cpu_s:
        sum(number * number for number in range(2000))
    return spent_s


def _run(*, kind: str, scenario_name: str, seat: int, folder: str, ticket: str) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    random.seed(1)
    scenario = SCENARIOS[scenario_name]
    upload = Upload()
    player: RoomPlayer | BarePlayer
    if kind == "room":
        player = RoomPlayer(seat, ticket, NetSettings(), game_for(scenario))
    else:
        player = BarePlayer(scenario, seat, ticket)
    render_s = scenario.render_s if seat == 0 else 0.0
    print(json.dumps({"number": 0, "ticket": player.ticket}), flush=True)
    for request in map(json.loads, sys.stdin):
        answer = {"number": request["number"]}
        if request["do"] == "settle":
            wait_for(player.is_settled, "a running match")
        else:
            if scenario.upload_bits_per_s:
                upload.limit(scenario.upload_bits_per_s, has_video=scenario.has_video and seat == 0)
            _play(player, upload, render_s, request["warm_up_s"])
            answer |= _play(player, upload, render_s, request["duration_s"])
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    die_with_parent()
    _run(**json.loads(sys.argv[1]))
