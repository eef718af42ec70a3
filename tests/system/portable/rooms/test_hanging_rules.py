"""A move that never returns gets a prompt on every computer, and then fails alone."""

import decimal
import threading
from contextlib import ExitStack

import pytest

from failover import Settings
from failover.rooms import Game, InvalidMove, Paused, Resumed, create_room, join_room, move, stored
from tests.support.waiting import DEADLINE_S, wait_for

may_end = threading.Event()
may_block = threading.Event()
may_continue = threading.Event()


class Board:
    turns = 0


class Duel(Game[Board]):
    id = "org.example.duel"
    state_types = (stored(Board, "turns"),)

    def setup(self, ctx):
        return Board()

    @move
    def play(self, board, ctx) -> int:
        Board.turns += 1
        return Board.turns

    @move
    def hang(self, board, ctx):
        Board.turns = -1
        may_end.wait()


def test_a_blocked_move_is_shown_and_canceled_without_loss(rooms_folder, relaxed_timing, caplog):
    options = {"bind": "127.0.0.1", "settings": Settings(serve_hang_s=4)}
    with ExitStack() as stack:
        stack.callback(may_end.set)
        ada = stack.enter_context(create_room(Duel, name="Ada", **options))
        ben = stack.enter_context(join_room(Duel, ada.ticket, name="Ben", **options))
        ada.start().result(DEADLINE_S)
        wait_for(lambda: (ben.poll(), ben.phase)[1] == "playing", "the match")
        assert ben.send(Duel.play).result(DEADLINE_S) == 1
        reply = ben.send(Duel.hang)
        queued = ada.send(Duel.play)
        for room, computer in ((ada, "this computer"), (ben, "Ada's computer")):
            shown = f"{computer} is still computing"
            wait_for(lambda room=room, shown=shown: shown in str(room._latest_prompt()), shown)
        with pytest.raises(InvalidMove, match="did not return within 4 s"):
            reply.result(DEADLINE_S)
        assert queued.result(DEADLINE_S) == 2
        assert ben.send(Duel.play).result(DEADLINE_S) == 3
        for room in (ada, ben):
            wait_for(lambda room=room: room._latest_prompt() is None, "the end of the pause")
    assert "may_end.wait()" in caplog.text
    assert "cannot host" not in caplog.text


class Waiting(Game[dict]):
    id = "org.example.waiting"

    def setup(self, ctx):
        return {}

    async def run_on_host(self, host):
        while not may_block.is_set():
            await host.sleep(0.05)
        may_continue.wait()


def test_any_other_code_that_blocks_the_host_is_shown_too(rooms_folder, relaxed_timing):
    may_block.clear()
    may_continue.clear()
    with ExitStack() as stack:
        ada = stack.enter_context(create_room(Waiting, name="Ada", bind="127.0.0.1"))
        ben = stack.enter_context(join_room(Waiting, ada.ticket, name="Ben", bind="127.0.0.1"))
        stack.callback(may_continue.set)
        ada.start().result(DEADLINE_S)
        wait_for(lambda: (ben.poll(), ben.phase)[1] == "playing", "the match")
        may_block.set()
        for room, computer in ((ada, "this computer"), (ben, "Ada's computer")):
            wait_for(lambda room=room: any(isinstance(each, Paused) for each in room.poll()), "the pause")
            assert f"{computer} is still computing" in room.prompt.text
            assert "canceled" not in room.prompt.text
        may_continue.set()
        for room in (ada, ben):
            wait_for(lambda room=room: Resumed() in room.poll(), "the end of the pause")
            assert room.prompt is None


class Bank(Game[dict]):
    id, min_players = "org.example.bank", 1

    def setup(self, ctx):
        return {}

    @move
    def round_half(self, state, ctx) -> int:
        return int(decimal.Decimal("2.5").to_integral_value())


def test_the_thread_of_the_rules_has_the_context_in_which_the_room_was_opened():
    with (
        decimal.localcontext(rounding=decimal.ROUND_HALF_UP),
        create_room(Bank, name="Ada", bind="127.0.0.1") as room,
    ):
        room.start().result(DEADLINE_S)
        assert room.send(Bank.round_half).result(DEADLINE_S) == 3
