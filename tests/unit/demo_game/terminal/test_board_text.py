import io
import re
from dataclasses import replace
from typing import Any

import pytest
from rich.cells import cell_len
from rich.console import Console

from demo_game.rules import land
from demo_game.rules.land import LARGE
from demo_game.rules.palette import GLYPHS
from demo_game.table.commands import Chat, HostChanged
from demo_game.table.table import Table
from demo_game.terminal.board_text import NetworkRow, Scene, render
from demo_game.terminal.console import invitation_with

SIZES = [(80, 24), (100, 30), (132, 40), (90, 25)]


def shown(scene: Scene, width: int, height: int) -> str:
    console = Console(
        record=True, width=width, height=height, file=io.StringIO(), force_terminal=True, legacy_windows=False
    )
    console.print(render(scene, width, height))
    return console.export_text()


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("people", [0, 2, 8])
def test_frame_fits_the_terminal(room: Any, people: int, width: int, height: int) -> None:
    if people:
        room.deal(people)
        room.play(30)
        names = ("日本語の名前がとても長い", "Đorđe the very long-named one!!!", "Ада", "Zoë")
        seats = tuple(replace(s, name=names[s.colour % 4]) for s in room.table.seats)
        room.table = replace(room.table, seats=seats)
        room.do(Chat("日本語 " * 20), 0)
    scene = Scene(room.table, machines=(NetworkRow("ada-laptop", "host"), NetworkRow("björn", "gone", 3.0)))
    lines = shown(scene, width, height).rstrip("\n").split("\n")
    assert len(lines) <= height - 1
    assert max(cell_len(line) for line in lines) <= width


def test_every_territory_shows_its_glyph_and_dice(room: Any) -> None:
    room.deal(4)
    room.play(25)
    text = shown(Scene(room.table), 100, 30)
    position = room.table.position
    for glyph_of, dice in zip(position.owners, position.dice, strict=True):
        assert f"{GLYPHS[room.table.seats[glyph_of].colour]}{dice}" in text
    assert sum(text.count(f"{glyph}{dice}") for glyph in GLYPHS for dice in range(1, 9)) == 40


def test_cropped_map_shows_the_required_terminal_size(room: Any) -> None:
    room.deal(4, map=land.SIZES.index(LARGE))
    told = re.search(r"needs a (\d+) x (\d+) terminal", shown(Scene(room.table), 80, 24))
    assert told is not None
    width, height = int(told[1]), int(told[2])
    text = shown(Scene(room.table), width, height)
    assert "This map needs" not in text
    assert sum(text.count(f"{glyph}{dice}") for glyph in GLYPHS for dice in range(1, 9)) == LARGE.territories


def test_territory_names_are_shown_for_typed_moves(room: Any) -> None:
    room.deal(3)
    text = shown(Scene(room.table, names=True), 100, 30)
    assert all(f"{row}{place}" in text for row in "ABCDE" for place in range(1, 9))


def test_frame_shows_players_host_dice_seal_and_events(room: Any) -> None:
    room.deal(3)
    room.play(5)
    room.do(HostChanged(room.members[1]))
    scene = Scene(room.table, room.now_ms, digest="9c1e77a0 on 3 of 3", me=room.members[room.on_turn()])
    text = shown(scene, 100, 30)
    for words in (
        "Round 1/30", "Your turn", "Player 1 ♛", "9c1e77a0 on 3 of 3", f"Seal {room.table.seal.hex()}",
        "Player 1 is now the host.", "EVENTS",
    ):  # fmt: skip
        assert words in text
    assert f"= {sum(room.table.battle.attack)}" in text


def test_the_banner_takes_the_top_line(room: Any) -> None:
    room.deal(2)
    words = "Björn left. Ada is now the host (84 ms). No dice were rerolled."
    assert words in shown(Scene(room.table, banner=words), 80, 24).split("\n")[0]


def test_an_absent_player_is_marked(room: Any) -> None:
    room.deal(2)
    table: Table = replace(room.table, seats=tuple(replace(seat, away_ms=1_000) for seat in room.table.seats))
    table = replace(table, clock=replace(table.clock, started_ms=11_000))
    assert "away 0:12" in shown(Scene(table, 13_000), 100, 30)
    for now_ms, note in ((35_000, "away 0:34, bot in 6 s"), (41_000, "away 0:40, bot playing")):
        screen = shown(Scene(table, now_ms), 132, 30)
        assert note in screen
        assert screen.count(", bot ") == 1, "the bot plays only the seat that is on turn"


def test_the_lobby_shows_seats_and_who_is_ready(room: Any) -> None:
    room.gather(2, players=4)
    text = shown(Scene(room.table), 80, 24)
    assert text.count("Open seat") == 2 and text.count("Ready") == 2 and "Standard map" in text


def test_the_invitation_keeps_the_ticket_out_of_the_command() -> None:
    said = invitation_with("failover1-abc")
    assert "demo-game join " in said and "join failover1-" not in said
    assert said.split()[-1] == "failover1-abc", "programs take the last word"
