from dataclasses import replace
from typing import Any

from demo_game.play.host_function import Pace, Plan, after_sleep, plan, watch
from demo_game.play.player import Player
from demo_game.rules.bots import Skill
from demo_game.table.commands import (
    AddBot,
    Attack,
    Away,
    Back,
    EndTurn,
    HostChanged,
    Join,
    Option,
    Reveal,
    SetOption,
    Start,
    Surrender,
    Tick,
    Timeout,
)
from demo_game.table.table import Phase, Table

PACE = Pace(bot_delay_ms=700, tick_ms=5_000)


def test_there_is_nothing_to_do_in_the_lobby(room: Any) -> None:
    assert plan(Table(), 10**9, PACE) == Plan(None, None)
    room.gather(3)
    assert plan(room.table, 10**9, PACE) == Plan(None, None)


def test_host_waits_two_seconds_for_nonces(room: Any) -> None:
    room.gather(2)
    room.do(Start(), 0)
    assert plan(room.table, room.now_ms, PACE) == Plan(None, room.now_ms + 2_000)
    todo = plan(room.table, room.now_ms + 2_000, PACE)
    assert todo.command == Timeout(room.table.turn, 1)


def test_human_players_turn_gets_ticks_and_then_a_timeout(room: Any) -> None:
    room.deal(2, turn=12)
    proposed = []
    for _ in range(3):
        todo = plan(room.table, room.now_ms, PACE)
        assert todo.command is None and todo.due_ms is not None
        room.now_ms = todo.due_ms
        todo = plan(room.table, room.now_ms, PACE)
        assert todo.command is not None
        proposed.append(todo.command)
        room.do(todo.command)
    turn = proposed[0].turn
    assert proposed == [Tick(turn, 1, 5_000), Tick(turn, 1, 10_000), Timeout(turn, 1)]


def test_time_that_the_computer_sleeps_is_not_charged_to_the_turn(room: Any) -> None:
    room.deal(2, turn=45)
    looked_ms = room.now_ms + 4_000
    assert after_sleep(room.table, looked_ms, looked_ms + 50) is None
    room.now_ms = looked_ms + 600_000
    todo = after_sleep(room.table, looked_ms, room.now_ms)
    assert todo is not None and todo.command == Tick(room.table.turn, 1, 4_000)
    room.do(todo.command)
    assert room.table.used_ms(room.now_ms) == 4_000
    assert plan(room.table, room.now_ms, PACE) == Plan(None, room.now_ms + 5_000)


def test_turn_timer_continues_under_a_new_host(room: Any) -> None:
    room.deal(2, turn=12)
    room.now_ms += 5_000
    room.do(Tick(room.table.turn, 1, 5_000))
    room.do(HostChanged(room.members[1]))
    todo = plan(room.table, room.now_ms, PACE)
    assert todo == Plan(None, room.now_ms + 5_000)  # the next tick; 10 s are left, refunded
    assert plan(room.table, room.now_ms + 10_000, PACE).command == Tick(room.table.turn, 2, 12_000)


def test_bot_moves_after_its_delay_and_its_move_applies_only_once(room: Any) -> None:
    room.deal(2)
    room.do(Surrender(), room.on_turn())
    due = room.table.clock.moved_ms + 700
    assert plan(room.table, due - 1, PACE) == Plan(None, due)
    move = plan(room.table, due, PACE).command
    assert isinstance(move, Attack | EndTurn) and (move.turn, move.step) == (room.table.turn, room.table.step)
    room.now_ms = due
    room.do(move)
    assert "too late" in room.refused(move)


def test_bots_alone_play_a_game_to_its_end(room: Any) -> None:
    room.gather(1, map=0, turn=10)
    room.do(AddBot(Skill.HARD), 0)
    room.do(AddBot(Skill.EASY), 0)
    room.ready(0)
    room.begin(1)
    room.do(Surrender(), 0)
    commands = 0
    while room.table.phase is Phase.PLAY:
        todo = plan(room.table, room.now_ms, PACE)
        assert todo.due_ms is not None
        room.now_ms = max(room.now_ms, todo.due_ms)
        if todo.command is not None:
            room.do(todo.command)
            commands += 1
    assert commands > 20
    assert plan(room.table, room.now_ms + 10**6, PACE) == Plan(None, None)


def test_an_absent_player_is_replaced_after_thirty_seconds(room: Any) -> None:
    room.deal(2, turn=60)
    room.do(Away(room.members[room.on_turn()]))
    started = room.now_ms
    while not isinstance(command := plan(room.table, room.now_ms, PACE).command, Attack | EndTurn):
        if command is None:
            room.now_ms = plan(room.table, room.now_ms, PACE).due_ms
        else:
            room.do(command)
    assert room.now_ms == started + 30_000
    room.do(command)


def test_no_ticks_are_proposed_without_a_turn_timer(room: Any) -> None:
    room.deal(2, turn=0)
    assert plan(room.table, 10**9, PACE) == Plan(None, None)


def test_each_disconnect_and_reconnect_is_recorded_once(room: Any) -> None:
    room.deal(3)
    connected = frozenset(room.members)
    assert watch(room.table, connected) is None
    fewer = connected - {room.members[1]}
    assert watch(room.table, fewer) == Away(room.members[1])
    room.do(Away(room.members[1]))
    assert watch(room.table, fewer) is None
    assert watch(room.table, connected) == Back(room.members[1])
    room.do(Back(room.members[1]))
    assert watch(room.table, connected) is None


def alone(room: Any, bots: int = 2, **options: int) -> None:
    """Start a game with one human and `bots` bots."""
    room.do(HostChanged(room.members[0]))
    room.do(Join("Ada"), 0)
    for name, value in {"players": bots + 1, "map": 0, **options}.items():
        room.do(SetOption(Option[name.upper()], value), 0)
    for _ in range(bots):
        room.do(AddBot(Skill.HARD), 0)
    player = Player(room.members[0], "Ada", secret=bytes([room.now_ms % 256]) * 32)
    room.do(player.ready(room.table), 0)
    room.do(Start(), 0)
    nonce = player.nonce(room.table)
    assert nonce is not None
    room.do(Reveal(nonce), 0)


def test_solo_player_always_moves_first(new_room: Any) -> None:
    for number in range(20):
        room = new_room(now_ms=number)
        alone(room, bots=1 + number % 7)
        assert room.on_turn() == 0 and room.table.position.turn == 0


def test_solo_player_has_no_time_limit_and_is_never_replaced_by_a_bot(room: Any) -> None:
    alone(room)
    assert room.table.enforced_limit_ms is None
    for missed in (0, 9):
        seats = tuple(replace(seat, missed=missed) if seat.is_person else seat for seat in room.table.seats)
        assert plan(replace(room.table, seats=seats), room.now_ms + 10**7, PACE) == Plan(None, None)
    room.do(EndTurn(room.table.turn, room.table.step), 0)
    assert isinstance(plan(room.table, room.now_ms + 700, PACE).command, Attack | EndTurn)


def test_solo_player_can_choose_a_turn_timer_and_still_keeps_the_seat(room: Any) -> None:
    alone(room, turn=10)
    for _ in range(3):
        while room.table.on_turn.is_person:
            todo = plan(room.table, room.now_ms, PACE)
            assert todo.command is None or isinstance(todo.command, Tick | Timeout)
            room.now_ms = todo.due_ms
            if todo.command is not None:
                room.do(todo.command)
        while not room.table.on_turn.is_person:
            room.now_ms += 700
            room.do(plan(room.table, room.now_ms, PACE).command)


def test_disconnected_solo_player_is_replaced_by_a_bot(room: Any) -> None:
    alone(room, turn=0)
    room.do(Away(room.members[0]))
    assert isinstance(plan(room.table, room.now_ms + 30_000, PACE).command, Attack | EndTurn)
