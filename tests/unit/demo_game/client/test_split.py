"""What counts as a move, and what the front ends do when the game splits."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import failover
from demo_game.client.host_changes import HostChanges
from demo_game.client.split import JOINING, split_notice
from demo_game.play.host_change_text import NOT_SPLIT
from demo_game.table import commands
from demo_game.table.commands import Order, encode_order
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase, Table
from demo_game.window.screens.board import Board
from demo_game.window.screens.host_banner import choose_banner
from demo_game.window.screens.lobby import Lobby
from tests.unit.demo_game.support.desk import Desk
from tests.unit.demo_game.support.scenes import member_id, met, played, table_of

OTHER = met(1, "Ben").generation
SUPERSEDED = failover.Stopped(failover.Superseded("moving"))
REJOINED = failover.Rejoined(OTHER, OTHER, 2, "left.jsonl", had_play=True)
DISCARDED = "You joined the other game. 2 moves were discarded and saved in left.jsonl"
SPLIT = "The game has split: Ben continued separately."


def test_only_what_a_player_chose_to_do_is_a_move() -> None:
    is_move, ada = Hexhold().is_move, member_id(0)
    for move in (commands.Attack(1, 0, 2, 3), commands.EndTurn(1, 0), commands.Surrender(), commands.Start()):
        assert is_move(encode_order(Order(move)), ada)
        assert not is_move(encode_order(Order(move)), None), "a bot's move"
    automatic = (commands.Join("Ada"), commands.Reveal(b"n"), commands.Back(b""), commands.Tick(1, 1, 1))
    for other in (*automatic, commands.Ready(b"h"), commands.Chat("hi")):
        assert not is_move(encode_order(Order(other)), ada)
    assert not is_move(b"", ada) and not is_move(b"\xff" * 65_536, ada)


def was_move(machine, command, sender):
    machine.apply(encode_order(Order(command)), failover.Context(1, failover.Epoch(OTHER, 1), sender, 1.0, 2))
    return machine.was_move()


def test_a_refused_move_is_not_play() -> None:
    machine = Hexhold()
    machine._table = table = table_of(2, 20)
    scratch = machine.scratch_copy()
    assert not was_move(scratch, commands.Attack(9999, 0, 2, 3), member_id(0))
    assert was_move(scratch, commands.Surrender(), member_id(0))
    assert machine.view() is table


def test_a_command_of_the_host_is_play_if_it_ends_the_match(monkeypatch) -> None:
    machine = Hexhold()
    machine._table = table_of(2, 20)
    assert not was_move(machine, commands.Tick(1, 1, 1), None)
    monkeypatch.setattr("demo_game.table.turn_commands.tick", lambda table, *_: replace(table, phase=Phase.OVER))
    assert was_move(machine, commands.Tick(1, 1, 1), None)


def test_a_paused_side_of_a_split_is_offered_both_choices() -> None:
    changes = HostChanges()
    changes.on_event(failover.QuorumLost(1, 3, ("Cyn",)), Table(), 0.0)
    changes.on_event(met(1, "Ben"), Table(), 0.0)
    assert [name for name, _ in choose_banner(changes, 0.0, Table()).actions] == ["split", "alone"]


def test_a_split_is_reported_until_it_ends() -> None:
    changes, notices = HostChanges(), []

    def banner_after(event: failover.Event) -> str:
        notices.append(split_notice(changes.interruption, event))
        changes.on_event(event, Table(), 0.0)
        banner = choose_banner(changes, 0.0, Table())
        return banner.text if banner else ""

    assert banner_after(met(1, "Ben", is_split=False)) == "" and notices == [""]
    assert banner_after(met(1, "Ben")) == "The game has split from Ben" and notices[-1] == SPLIT
    assert banner_after(met(2, "Cyn")) == "The game has split from Ben and Cyn"
    assert banner_after(met(1, "Ben", is_split=False)) == "The game has split from Cyn"
    assert changes.interruption.other_generation == OTHER
    ended = replace(met(2, "Cyn", is_split=False), has_host=False)
    for ended_by, notice in (
        ("rejoin", NOT_SPLIT),
        ("silence", "Cyn's game can no longer be reached."),
        ("", "Cyn's game is paused."),
    ):
        assert banner_after(replace(ended, ended_by=ended_by)) == "" and notices[-1] == notice
        banner_after(met(2, "Cyn"))
    assert banner_after(SUPERSEDED) == "" and notices[-1] == JOINING
    assert banner_after(REJOINED) == "" and notices[-1] == DISCARDED


@pytest.mark.parametrize("screen", [Board, Lobby])
def test_the_player_can_keep_playing_and_join_the_other_game_later(screen: Any, tmp_path: Path) -> None:
    desk = Desk(tmp_path)
    client: Any = played(table_of(2, 20))
    client.rejoin = lambda: setattr(client, "is_rejoining", True)
    client.host_changes.on_event(met(1, "Ben"), Table(), 0.0)
    desk.game.client = client
    desk.game.show(screen(desk.game))
    desk.press("split")
    desk.press("play on")
    assert not client.is_rejoining and not desk.game.overlays
    desk.keys("j")
    desk.press("rejoin")
    desk.game.step()
    assert "Joining the other game…" in [getattr(item, "text", "") for item in desk.page().items]
