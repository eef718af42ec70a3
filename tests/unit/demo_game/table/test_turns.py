from dataclasses import replace
from typing import Any

from demo_game.play.host_function import Pace, plan
from demo_game.rules import rules
from demo_game.rules.bots import Skill
from demo_game.table.commands import (
    Attack,
    Away,
    Back,
    Chat,
    EndTurn,
    GiveUp,
    HostChanged,
    Join,
    Surrender,
    Tick,
    Timeout,
)
from demo_game.table.table import Phase, substitute_bot


def a_move(room: Any) -> Attack:
    """Return an attack that is allowed now."""
    attack = next(rules.attacks(room.table.position))
    return Attack(room.table.turn, room.table.step, attack.source, attack.target)


def end(room: Any) -> EndTurn:
    return EndTurn(room.table.turn, room.table.step)


def time_out(room: Any) -> Timeout:
    return Timeout(room.table.turn, room.table.clock.epoch)


def test_only_the_current_player_can_move(room: Any) -> None:
    room.deal(3)
    other = (room.on_turn() + 1) % 3
    assert "not your turn" in room.refused(a_move(room), other)
    assert "a human player controls" in room.refused(a_move(room), None)
    assert room.do(a_move(room), room.on_turn()).battle == room.table.battle is not None


def test_duplicate_move_is_applied_once(room: Any) -> None:
    room.deal(2)
    move = a_move(room)
    room.do(move, room.on_turn())
    assert "too late" in room.refused(move, room.on_turn())


def test_a_move_of_an_earlier_turn_or_game_does_nothing(room: Any) -> None:
    room.deal(2)
    old = end(room)
    who = room.on_turn()
    room.do(old, who)
    room.do(end(room), room.on_turn())
    assert room.on_turn() == who
    assert "too late" in room.refused(old, who)


def test_refused_commands_leave_the_dice_as_they_are(room: Any, new_room: Any) -> None:
    room.deal(2)
    other = new_room()
    other.deal(2)
    for _ in range(5):
        other.ask(Attack(other.table.turn, other.table.step, 0, 0), other.on_turn())
        other.do(Chat("noise"), 0)
    move = a_move(room)
    assert room.do(move, room.on_turn()) == other.do(move, other.on_turn())


def test_a_turn_times_out_when_its_time_is_over_and_not_before(room: Any) -> None:
    room.deal(2, turn=20)
    room.now_ms += 19_999
    assert "has not expired" in room.refused(time_out(room))
    room.now_ms += 1
    late = time_out(room)
    room.do(late)
    assert "timer command is stale" in room.refused(late)


def test_nothing_times_out_without_a_turn_timer(room: Any) -> None:
    room.deal(2, turn=0)
    room.now_ms += 10**9
    assert "timer command is stale" in room.refused(time_out(room))
    room.do(a_move(room), room.on_turn())


def test_attacks_and_ticks_commit_the_time_used(room: Any) -> None:
    room.deal(2, turn=60)
    room.now_ms += 3_000
    room.do(a_move(room), room.on_turn())
    assert room.table.clock.used_ms == 3_000
    room.now_ms += 5_000
    room.do(Tick(room.table.turn, room.table.clock.epoch, 8_000))
    assert (room.table.clock.used_ms, room.table.clock.mark_ms) == (8_000, room.now_ms)
    room.do(Tick(room.table.turn, room.table.clock.epoch, 4_000_000_000))
    assert room.table.clock.used_ms == 8_000  # no more than has passed


def test_new_host_resumes_from_the_committed_turn_time(room: Any) -> None:
    room.deal(2, turn=60)
    room.now_ms += 5_000
    room.do(Tick(room.table.turn, room.table.clock.epoch, 5_000))
    room.now_ms += 4_000  # never committed
    room.do(HostChanged(room.members[1]))
    assert room.table.clock.used_ms == 5_000 and room.table.clock.refunds == 0


def test_host_migration_leaves_at_least_ten_seconds_up_to_three_times_per_turn(room: Any) -> None:
    room.deal(2, turn=20)
    for refunds in (1, 2, 3):
        room.now_ms += 15_000
        room.do(Tick(room.table.turn, room.table.clock.epoch, 20_000))
        room.do(HostChanged(room.members[refunds % 2]))
        assert (room.table.clock.used_ms, room.table.clock.refunds) == (10_000, refunds)
    room.now_ms += 9_000
    room.do(Tick(room.table.turn, room.table.clock.epoch, 20_000))
    room.do(HostChanged(room.members[0]))
    assert (room.table.clock.used_ms, room.table.clock.refunds) == (19_000, 3)
    room.now_ms += 1_000
    room.do(time_out(room))
    assert room.table.clock.refunds == 0  # a new turn


def test_overlong_host_id_is_refused(room: Any) -> None:
    assert "member ID is invalid" in room.refused(HostChanged(bytes(33)))


def test_a_timeout_of_the_old_host_does_nothing(room: Any) -> None:
    room.deal(2, turn=20)
    old = time_out(room)
    room.now_ms += 20_000
    room.do(HostChanged(room.members[1]))
    assert "timer command is stale" in room.refused(old)
    assert "has not expired" not in room.refused(Tick(old.turn, old.epoch, 1))


def test_host_migration_keeps_the_seal_and_the_dice(room: Any, new_room: Any) -> None:
    room.deal(3)
    other = new_room()
    other.deal(3)
    for step in range(40):
        if step % 5 == 0:
            seal = other.table.seal
            other.do(HostChanged(other.members[step % 3]))
            assert other.table.seal == seal
        for each in (room, other):
            each.play(1)
        assert room.table.battle == other.table.battle
    assert room.table.position == other.table.position
    assert any("Same dice." in line.text for line in other.table.lines)


def test_bot_takes_over_a_disconnected_players_turn_after_thirty_seconds(room: Any) -> None:
    room.deal(2, turn=60)
    absent = room.on_turn()
    room.do(Away(room.members[absent]))
    room.now_ms += 29_999
    assert "a human player controls" in room.refused(a_move(room))
    room.now_ms += 1
    room.do(a_move(room))
    assert room.table.on_turn.missed == 0
    room.do(a_move(room), absent)  # the player reconnects during the turn
    assert not room.table.on_turn.away_ms
    assert "a human player controls" in room.refused(a_move(room))


def test_after_two_missed_turns_a_bot_plays_at_once_until_any_input(room: Any) -> None:
    room.deal(2, turn=10)
    idle = room.on_turn()
    for _ in range(2):
        room.now_ms += 10_000
        room.do(time_out(room))
        room.do(end(room), room.on_turn())
    assert room.on_turn() == idle and substitute_bot(room.table) == (Skill.MEDIUM, 0)
    room.do(a_move(room))
    room.do(Back(b""), idle)
    assert substitute_bot(room.table) is None
    assert "a human player controls" in room.refused(a_move(room))


def test_turn_with_a_move_does_not_count_as_missed(room: Any) -> None:
    room.deal(2, turn=10)
    who = room.on_turn()
    room.do(a_move(room), who)
    room.now_ms += 10_000
    room.do(time_out(room))
    assert all(seat.missed == 0 for seat in room.table.seats)


def test_repeated_disconnects_and_reconnects_are_refused(room: Any) -> None:
    room.deal(2)
    room.do(Away(room.members[0]))
    assert "already disconnected" in room.refused(Away(room.members[0]))
    room.do(Back(room.members[0]))
    assert "already connected" in room.refused(Back(room.members[0]))
    assert "has no seat" in room.refused(Away(b"stranger"))


def test_a_bot_plays_a_surrendered_seat_to_the_end(room: Any) -> None:
    room.deal(2)
    who = room.on_turn()
    room.do(Surrender(), who)
    assert substitute_bot(room.table) == (Skill.MEDIUM, 0)
    assert "a bot controls" in room.refused(a_move(room), who)
    assert "a bot already controls" in room.refused(Surrender(), who)
    room.do(Join("again"), who)
    room.do(a_move(room))


def test_a_game_ends_with_a_winner_a_history_and_luck(room: Any) -> None:
    room.deal(3, map=0)
    room.play(100_000)
    table = room.table
    assert table.phase is Phase.OVER and table.position.outcome is not None
    assert "wins" in table.lines[-1].text
    assert len(table.history) == table.position.round + 1 and all(sum(row) == 24 for row in table.history)
    assert all(1.5 < seat.pips / seat.dice_thrown < 5.5 for seat in table.seats)
    assert "no game" in room.refused(EndTurn(table.turn, table.step), 0)


def almost_won(room: Any, winner: int = 0) -> None:
    """Give a seat all but three territories, with many dice on each."""
    position = room.table.position
    owners = bytearray([winner] * position.size.territories)
    dice = bytearray([6] * position.size.territories)
    for place, seat in enumerate(range(position.players)):
        owners[place], dice[place] = seat, 1
    room.table = replace(room.table, position=replace(position, owners=bytes(owners), dice=bytes(dice)))


def test_bots_give_up_when_a_win_is_certain_and_no_other_human_is_playing(room: Any) -> None:
    room.deal(3, map=0, turn=0)
    almost_won(room)
    turn, table = room.table.turn, room.table
    winner, other, third = table.seats
    assert "a human player is still in the game" in room.refused(GiveUp(turn, 0)), "a person is on turn"
    room.do(EndTurn(turn, 0), room.on_turn())
    room.do(Surrender(), room.members.index(other.member))
    turn = room.table.turn
    assert "a human player is still in the game" in room.refused(GiveUp(turn, 0)), "another person is left"
    room.do(Surrender(), room.members.index(third.member))
    assert "too late" in room.refused(GiveUp(turn - 1, 0))
    assert plan(room.table, room.now_ms + 700, Pace()).command == GiveUp(turn, 0)
    room.do(GiveUp(turn, 0))
    assert room.table.phase is Phase.OVER
    assert room.table.position.outcome == rules.Outcome(0, "surrender")
    assert room.table.lines[-1].text == f"{winner.name} wins: the others give up."


def test_only_the_host_can_make_the_bots_give_up(room: Any) -> None:
    room.deal(2, map=0, turn=0)
    assert "only the host" in room.refused(GiveUp(room.table.turn, 0), 0)


def test_bots_keep_playing_if_the_rules_of_an_old_save_do_not_support_giving_up(room: Any) -> None:
    room.deal(2, map=0, turn=0)
    almost_won(room)
    room.do(EndTurn(room.table.turn, 0), room.on_turn())
    room.do(Surrender(), room.on_turn())
    todo = plan(room.table, room.now_ms + 700, Pace(), gives_up=False)
    assert isinstance(todo.command, Attack | EndTurn)


def test_bots_speed_up_when_no_human_is_playing(room: Any) -> None:
    room.deal(2, map=0, turn=0)
    room.do(Surrender(), 0)
    room.do(Surrender(), 1)
    due_ms = plan(room.table, room.table.clock.moved_ms, Pace()).due_ms
    assert due_ms == room.table.clock.moved_ms + Pace().unwatched_delay_ms
