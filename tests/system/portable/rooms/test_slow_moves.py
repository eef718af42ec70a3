"""A view that needs the stored variables does not make the host's window wait for a slow move."""

import math
import queue
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from failover.rooms import Game, GameEvent, InvalidMove, create_room, move, stored
from failover.worlds import VARIABLE_LOCK
from failover.worlds.environment import variable_lock
from tests.support.waiting import DEADLINE_S, wait_for

started = queue.SimpleQueue()
may_end = queue.SimpleQueue()


class Board:
    turns = 0


class Duel(Game[Board]):
    id = "org.example.duel"
    min_players = 1
    state_types = (stored(Board, "turns"),)

    def setup(self, ctx):
        return Board()

    def view(self, board, player):
        return Board.turns

    @move
    def play(self, board, ctx):
        Board.turns += 1
        ctx.emit(Board.turns)

    @move
    def think(self, board, ctx):
        Board.turns = -1
        started.put(True)
        may_end.get(timeout=DEADLINE_S)
        raise InvalidMove("No idea.")


@pytest.fixture
def room(rooms_folder, relaxed_timing):
    with create_room(Duel, name="Ada", bind="127.0.0.1") as room:
        room.start().result(DEADLINE_S)
        room.poll()
        yield room


def start_thinking(room):
    reply = room.send(Duel.think)
    started.get(timeout=DEADLINE_S)
    return reply


def finish_thinking(reply):
    may_end.put(True)
    assert str(reply.exception(DEADLINE_S)) == "No idea."  # it has not timed out


def test_a_poll_keeps_the_previous_view_and_its_events_until_the_move_ends(room):
    room.send(Duel.play).exception(DEADLINE_S)
    reply = start_thinking(room)
    assert GameEvent(1) not in room.poll()
    assert room.view == 0
    finish_thinking(reply)
    wait_for(lambda: GameEvent(1) in room.poll(math.inf), "the event")
    assert room.view == 1


def test_a_move_that_starts_after_the_poll_does_not_block_the_view(room):
    room.send(Duel.play)
    wait_for(lambda: GameEvent(1) in room.poll(math.inf), "the event")
    reply = start_thinking(room)
    assert room.view == 1
    finish_thinking(reply)


def test_a_result_still_shows_its_own_move(room):
    played = room.send(Duel.play)
    played.exception(DEADLINE_S)
    reply = start_thinking(room)
    played.result()
    finish_thinking(reply)
    assert room.view == 1


def test_a_deferred_reader_is_woken_even_if_nothing_changes():
    woken = []

    def read():
        with VARIABLE_LOCK.held_unless_busy(lambda: woken.append(True)) as is_held:
            return is_held

    with ThreadPoolExecutor(1) as reader:
        with VARIABLE_LOCK.held():
            assert (reader.submit(read).result(), woken) == (False, [])
        assert (reader.submit(read).result(), woken) == (True, [True])


def test_a_phones_view_that_waits_for_the_variables_does_not_block_the_windows(room, monkeypatch):
    is_waiting = threading.Event()
    held = VARIABLE_LOCK.held
    monkeypatch.setattr(VARIABLE_LOCK, "held", lambda: is_waiting.set() or held())
    with ThreadPoolExecutor(1) as gateway, held():
        phones_view = gateway.submit(lambda: replace(room._frame).view)
        assert is_waiting.wait(DEADLINE_S)
        assert replace(room._frame).view == 0
    assert phones_view.result() == 0


def test_a_woken_reader_gets_its_turn_before_the_next_move(monkeypatch):
    lock = variable_lock.VariableLock()
    order = []

    def read():
        with lock.held_unless_busy(tuple) as is_held:
            order.append(is_held)

    def run_move():
        with lock.held():
            order.append("move")

    with ThreadPoolExecutor(1) as other:
        with lock.held():
            other.submit(read).result()
            monkeypatch.setattr(variable_lock, "TURN_S", DEADLINE_S)
            other.submit(run_move)
        wait_for(lambda: lock._readers._waiters or "move" in order, "the next move")
        read()
    assert order == [False, True, "move"]
