"""A room's own thread keeps running while the program's callbacks or its terminal are blocked."""

import asyncio
import logging
import math
import subprocess
import sys
import threading
import time
from concurrent.futures import Future
from contextlib import contextmanager

import pytest

from failover import BecomeHost
from failover.hosting import share_hosting
from failover.rooms import Game, Reply, RoomClosed, create_room, move
from failover.rooms.session.runtime import Runtime
from failover.rooms.threads.catch_up import CatchUp
from failover.rooms.threads.output import BACKLOG_MAX, guarded_output
from failover.util.call_result import CallResult
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for

pytestmark = pytest.mark.usefixtures("rooms_folder")

log = logging.getLogger("failover")


class Echo(Game[dict]):
    id = "org.example.echo"
    min_players = 1

    def setup(self, ctx):
        return {}

    @move
    def echo(self, state, ctx, number: int):
        return number

    @move
    def fail(self, state, ctx):
        raise KeyError("a bug")


class Terminal:
    """A stream whose writes wait for an event."""

    def __init__(self, released):
        self.released = released
        self.text = ""

    def write(self, text):
        self.released.wait()
        self.text += text

    def flush(self):
        pass


@pytest.fixture
def room():
    with create_room(Echo, name="Ada", bind="127.0.0.1") as opened:
        opened.start().result(DEADLINE_S)
        yield opened


@contextmanager
def blocker():
    """Yield an event that is set at the end of the block."""
    released = threading.Event()
    try:
        yield released
    finally:
        released.set()


@contextmanager
def suspended(room):
    """Block the room's thread, so that no reply is done before it has its callback."""
    with blocker() as released:
        has_stopped = threading.Event()
        room._link.notifier.run_soon(lambda: (has_stopped.set(), released.wait()))
        assert has_stopped.wait(DEADLINE_S)
        yield


def test_a_waiting_callback_delays_only_the_later_callbacks(room, monkeypatch):
    monkeypatch.setattr("failover.rooms.session.session.CALLBACK_TIMEOUT_S", 0.1)

    async def await_moves():
        return [await room.send(Echo.echo, 3), await asyncio.wrap_future(room.send(Echo.echo, 4))]

    seen = []
    with blocker() as released:
        with suspended(room):
            room.send(Echo.echo, 0).add_done_callback(lambda _: released.wait())
            room.send(Echo.echo, 1).add_done_callback(seen.append)
        reply = room.send(Echo.echo, 2)
        assert reply.result(DEADLINE_S) == 2
        reply.add_done_callback(seen.append)
        assert asyncio.run(asyncio.wait_for(await_moves(), DEADLINE_S)) == [3, 4]
        room.close()
        assert seen == []
    wait_for(lambda: len(seen) == 2, "the later callbacks")
    assert [each.result() for each in seen] == [1, 2]


def test_a_result_follows_the_quick_callbacks_of_earlier_moves(room, monkeypatch):
    monkeypatch.setattr("failover.rooms.reply.CALLBACK_GRACE_S", DEADLINE_S)
    seen = []
    with suspended(room):
        room.send(Echo.echo, 1).add_done_callback(
            lambda _: seen.append(room.send(Echo.echo, 3).result(DEADLINE_S))
        )
        reply = room.send(Echo.echo, 2)
    assert reply.result(DEADLINE_S) == 2
    assert seen == [3]


def test_a_callback_on_a_finished_reply_runs_at_once(room):
    reply = room.send(Echo.echo, 1)
    reply.result(DEADLINE_S)
    threads = []
    reply.add_done_callback(lambda _: threads.append(threading.current_thread()))
    assert threads == [threading.current_thread()]


def test_callbacks_can_fail_wait_for_a_move_and_close_the_room(room, caplog):
    outcome = Future()

    def finish(_):
        number = room.send(Echo.echo, 2).result(DEADLINE_S)
        room.close()
        outcome.set_result(number)

    with suspended(room):
        room.send(Echo.echo, 0).add_done_callback(lambda _: sys.exit("bye"))
        room.send(Echo.echo, 1).add_done_callback(finish)
    assert outcome.result(DEADLINE_S) == 2
    assert "SystemExit: bye" in caplog.text


def test_closing_sends_the_moves_of_callbacks(room, monkeypatch):
    monkeypatch.setattr("failover.rooms.session.session.CLOSE_TIMEOUT_S", DEADLINE_S)
    monkeypatch.setattr("failover.rooms.session.session.CALLBACK_TIMEOUT_S", DEADLINE_S)
    replies = []

    def send_next(_):
        time.sleep(0.05)  # without a wait for this callback, the room closes meanwhile
        replies.append(room.send(Echo.echo, len(replies)))
        if len(replies) < 2:
            replies[-1].add_done_callback(send_next)

    with suspended(room):
        room.send(Echo.echo, -1).add_done_callback(send_next)
    room.close()
    assert [each.result(0) for each in replies] == [0, 1]


def test_closing_from_a_callback_does_not_wait_for_that_callback(room, monkeypatch):
    monkeypatch.setattr("failover.rooms.session.session.CLOSE_TIMEOUT_S", 2 * DEADLINE_S)
    monkeypatch.setattr("failover.rooms.session.session.CALLBACK_TIMEOUT_S", 2 * DEADLINE_S)
    with suspended(room):
        room.send(Echo.echo, 1).add_done_callback(lambda _: room.close())
    wait_for(lambda: room.is_closed, "the room to close")


@pytest.mark.parametrize("kind", [Reply, CallResult])
@pytest.mark.parametrize("method", ["result", "exception"])
def test_a_future_accepts_an_infinite_timeout(kind, method):
    future = kind()
    timer = threading.Timer(0.02, future.set_result, [None])
    timer.start()
    assert getattr(future, method)(math.inf) is None
    timer.join()


def test_an_infinite_poll_ends_once_the_game_is_closed(room):
    with share_hosting("org.example.arena", bind="127.0.0.1") as hosting:
        wait_for(lambda: any(isinstance(each, BecomeHost) for each in hosting.poll(math.inf)), "the server")
    room.close()
    for game in (room, hosting):
        assert isinstance(game.poll(math.inf)[-1], RoomClosed)
        assert game.poll(math.inf) == []


def test_a_waiting_callback_does_not_block_later_saves():
    with share_hosting(Echo.id, bind="127.0.0.1") as hosting, blocker() as released:
        (event,) = wait_for(lambda: [e for e in hosting.poll() if isinstance(e, BecomeHost)], "the host role")
        with suspended(hosting._room):
            first = hosting.save(1, event.epoch)
            first.add_done_callback(lambda _: released.wait())
        first.result(DEADLINE_S)
        hosting.save(2, event.epoch).result(DEADLINE_S)


def test_both_kinds_of_poll_pause_for_a_thread_that_is_behind(room, monkeypatch):
    pauses = []
    monkeypatch.setattr(CatchUp, "_sleep_until_idle", lambda self, deadline: pauses.append(deadline))
    with suspended(room):
        wait_for(lambda: (room.poll(), pauses)[1], "a pause")
    pauses.clear()
    with share_hosting(Echo.id, bind="127.0.0.1") as hosting, suspended(hosting._room):
        wait_for(lambda: (hosting.poll(), pauses)[1], "a pause")


@pytest.mark.parametrize("has_handler", [False, True])
def test_a_blocked_terminal_delays_only_its_own_output(room, has_handler, monkeypatch, caplog):
    with blocker() as released:
        terminal = Terminal(released)
        monkeypatch.setattr(sys, "stderr", terminal)
        handler = logging.StreamHandler() if has_handler else logging.lastResort
        monkeypatch.setattr(log, "handlers", [handler] if has_handler else [])
        monkeypatch.setattr(log, "propagate", has_handler)
        with handler.lock:  # as if the game's thread were stuck in a write
            assert room.send(Echo.fail).exception(DEADLINE_S)
            room._link.notifier.run_soon(lambda: Runtime().print_line("The game is paused."))
            assert room.send(Echo.echo, 1).result(DEADLINE_S) == 1
            assert ("KeyError" in caplog.text) == has_handler
            room.close()
    wait_for(lambda: "paused" in terminal.text, "the output")
    assert terminal.text.count("KeyError: 'a bug'") == 1


def test_blocked_output_is_bounded_and_reports_what_it_drops(monkeypatch):
    with blocker() as released, guarded_output():
        terminal = Terminal(released)
        monkeypatch.setattr(sys, "stderr", terminal)
        for number in range(BACKLOG_MAX + 7):
            Runtime().print_line(str(number))
    wait_for(lambda: "dropped 7 messages" in terminal.text, "the output")
    assert terminal.text.splitlines()[:-1] == [str(number) for number in range(BACKLOG_MAX)]


EXITING = """
import atexit, logging, threading, time
from failover.rooms.threads.output import guarded_output
from failover.util.worker import Worker

is_exiting = threading.Event()
atexit.register(is_exiting.set)

def print_late(text):
    is_exiting.wait()
    time.sleep(0.05)
    print(text + " ", end="")

handler = logging.Handler()
handler.emit = lambda record: print_late(record.msg)
logging.getLogger().addHandler(handler)
with guarded_output(), Worker("slow", exit_timeout_s=60) as slow, Worker("stuck", exit_timeout_s=0.01) as stuck:
    logging.getLogger("failover").warning("record")
    slow.submit(lambda: print_late("callback"))
    stuck.submit(threading.Event().wait)
"""


def test_exiting_waits_for_output_and_callbacks_unless_a_callback_is_stuck():
    command = [sys.executable, "-c", EXITING]
    output = subprocess.check_output(command, cwd=ROOT, text=True, timeout=DEADLINE_S)
    assert sorted(output.split()) == ["callback", "record"]
