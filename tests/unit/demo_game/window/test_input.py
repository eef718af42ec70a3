"""Keyboard and mouse handling in the window's `Game` object, with a fake table and no display."""

from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path

import pytest

import failover
from demo_game.replay.replay import tables
from demo_game.rules.land import SEA
from demo_game.rules.palette import LEAF
from demo_game.table.commands import Attack, EndTurn
from demo_game.table.table import Phase
from demo_game.window.data.played_games import PlayedGames
from demo_game.window.drawing import shapes
from demo_game.window.drawing.page import RADIUS
from demo_game.window.screens.aim import attackers
from demo_game.window.screens.board import DEFERRED_INPUT_S, Board
from demo_game.window.screens.lobby import Lobby
from demo_game.window.screens.menu import Menu
from demo_game.window.screens.overlays import ContinueAloneCard
from demo_game.window.screens.playback import Playback
from demo_game.window.screens.results import INPUT_DELAY_S, Results
from tests.unit.demo_game.support.desk import Desk
from tests.unit.demo_game.support.replays import short_game
from tests.unit.demo_game.support.scenes import Played, played, table_of, with_turn_of


@pytest.fixture
def desk(tmp_path: Path) -> Desk:
    return Desk(tmp_path)


def at_the_board(desk: Desk) -> Played:
    client = played(with_turn_of(table_of(6, 61), 0))
    client.asked = []  # type: ignore[attr-defined]
    client.ask = lambda command, then=None, quiet=False: client.asked.append(command)  # type: ignore[attr-defined, method-assign]
    desk.game.client = client  # type: ignore[assignment]
    desk.game.show(Board(desk.game))
    desk.page()
    return client


def test_tab_cycles_through_the_territories_that_can_attack(desk: Desk) -> None:
    client = at_the_board(desk)
    board = desk.game.screen
    assert isinstance(board, Board) and client.table.position is not None
    wanted = attackers(client.table.position)
    assert len(wanted) > 3
    round_ = []
    for _ in wanted:
        desk.keys("tab")
        round_.append(board.cursor)
    assert sorted(round_) == wanted
    desk.game.key("tab", shift=True)
    assert board.cursor == round_[-2]


def test_keyboard_turn_sends_an_attack_and_ends_the_turn(desk: Desk) -> None:
    client = at_the_board(desk)
    board = desk.game.screen
    assert isinstance(board, Board)
    desk.keys("tab", "enter")
    source = board.chosen
    desk.keys("tab", "enter", "space")
    attack, end = client.asked  # type: ignore[attr-defined]
    assert isinstance(attack, Attack) and attack.source == source
    assert isinstance(end, EndTurn)


def test_selection_made_on_the_first_frame_lasts_until_the_next_turn(desk: Desk) -> None:
    client = at_the_board(desk)
    board = desk.game.screen
    source = attackers(client.table.position)[0]
    desk.game.press(*board.chart.label_at(source))
    desk.game.step()
    assert board.chosen == source
    position = client.table.position
    client.table = replace(client.table, position=replace(position, turn=position.turn + len(client.table.seats)))
    desk.game.step()
    assert board.chosen == SEA


def test_chat_input_does_not_trigger_shortcuts_even_if_the_game_starts_meanwhile(desk: Desk) -> None:
    client = at_the_board(desk)
    lobby = Lobby(desk.game)
    desk.game.show(lobby)
    desk.keys("t")
    desk.game.type("t")  # the text event of the key that opened the chat
    for letter in "are":
        desk.game.key(letter)
        desk.game.type(letter)
    desk.game.show(Board(desk.game))
    for letter in " am":
        desk.game.key("space" if letter == " " else letter)
        desk.game.type(letter)
    assert desk.game.screen.fields["chat"].text == "are am"
    assert not client.asked, "no turn was ended"  # type: ignore[attr-defined]
    desk.keys("enter")
    [chat] = client.asked  # type: ignore[attr-defined]
    assert chat.text == "are am"


def test_first_chat_letter_is_kept_when_text_events_precede_key_events(desk: Desk) -> None:
    at_the_board(desk)
    desk.game.type("t")
    desk.game.key("t")
    desk.game.released()
    for letter in "hi":  # macOS sends events in this order
        desk.game.type(letter)
        desk.game.key(letter)
        desk.game.released()
    assert desk.game.screen.fields["chat"].text == "hi"


def test_late_keypresses_for_the_board_do_not_start_a_rematch(desk: Desk) -> None:
    client = at_the_board(desk)
    over = table_of(4, 2_000, seed=5)
    assert over.phase is Phase.OVER
    client.table = over
    desk.game.shows_focus = True
    desk.game.open_overlay(Results(desk.game))
    desk.keys("space", "enter")
    assert not client.asked  # type: ignore[attr-defined]
    desk.now += INPUT_DELAY_S
    desk.keys("enter")
    assert [type(each).__name__ for each in client.asked] == ["Rematch"]  # type: ignore[attr-defined]


def test_escape_deselects_then_pauses_then_resumes(desk: Desk) -> None:
    at_the_board(desk)
    board = desk.game.screen
    assert isinstance(board, Board)
    desk.keys("tab", "enter")
    assert board.chosen >= 0
    desk.keys("escape")
    assert board.chosen < 0 and not desk.game.overlays
    desk.keys("escape")
    assert [overlay.name for overlay in desk.game.overlays] == ["pause"]
    desk.keys("escape")
    assert not desk.game.overlays


def test_refused_moves_show_a_toast(desk: Desk) -> None:
    client = at_the_board(desk)
    client.table = with_turn_of(client.table, 3)
    desk.keys("space")
    assert any("Dmitri's turn" in told for told, _ in desk.game._toasts)
    client.table = with_turn_of(client.table, 0)
    client.pending = EndTurn(0, 0)
    desk.keys("space")
    assert any("Still waiting for your last move" in told for told, _ in desk.game._toasts)


def test_idle_player_reclaims_the_seat_with_any_click(desk: Desk) -> None:
    client = at_the_board(desk)
    seats = (replace(client.table.seats[0], missed=2), *client.table.seats[1:])
    client.table = with_turn_of(replace(client.table, seats=seats), 3)
    desk.page()
    board = desk.game.screen
    assert isinstance(board, Board) and board.chart is not None
    desk.game.press(*board.chart.label_at(0))
    assert [type(each).__name__ for each in client.asked] == ["Back"]  # type: ignore[attr-defined]


def test_clicking_the_replay_bar_seeks_to_that_position(desk: Desk) -> None:
    playback = Playback(desk.game, short_game())
    desk.game.show(playback)
    bar = desk.page().box_of("bar")
    for part in (0.0, 0.5, 0.999):
        desk.game.press(bar.x + part * bar.width, bar.middle[1])
        assert playback._at == pytest.approx(part * (len(playback._tables) - 1), abs=1)


def test_every_menu_control_is_reachable_with_tab(desk: Desk) -> None:
    desk.game.show(Menu(desk.game))
    names = [target.name for target in desk.page().targets]
    reached = []
    for _ in names:
        desk.keys("tab")
        reached.append(desk.game.focus)
    assert sorted(reached) == sorted(names)


def test_a_ticket_can_be_pasted_right_after_a_failed_join(desk: Desk) -> None:
    desk.game.typed = "K7QF-3MDA"
    desk.game.show(Menu(desk.game, "No game answered. Ask for a ticket."))
    desk.clipboard = "failover1-k7qf3mda"
    desk.game.key("v", control=True)
    assert desk.game.screen.fields["ticket"].text == desk.clipboard


def test_a_pasted_ticket_replaces_the_text_in_full_and_its_end_stays_visible(desk: Desk) -> None:
    desk.game.show(Menu(desk.game))
    desk.press("ticket")
    for desk.clipboard in ("a ticket that has failed", "failover1-" + "k7qf3mda" * 60):
        desk.game.key("v", control=True)
    assert desk.game.screen.fields["ticket"].text == desk.clipboard
    texts = [item.text for item in desk.page().items if hasattr(item, "text")]
    assert any(words and desk.clipboard.endswith(words) and len(words) > 20 for words in texts)


def test_replay_opens_from_the_list_and_escape_returns_to_the_list(desk: Desk) -> None:
    folder = desk.game.saved.folder / "replays"
    folder.mkdir()
    short_game().save(folder / "20250101-120000.hexhold")
    desk.game.show(Menu(desk.game))
    desk.press("replays")
    desk.game.step()
    desk.press("watch 0")
    assert isinstance(desk.game.screen, Playback)
    desk.keys("escape")
    assert [overlay.name for overlay in desk.game.overlays] == ["replays"]


def test_finished_game_is_recorded_and_its_replay_is_saved(desk: Desk) -> None:
    client = at_the_board(desk)
    *_, (_, client.table, _) = tables(short_game(12))
    for _ in range(3):
        desk.game.step()
    assert len(PlayedGames(desk.game.saved).games()) == 1
    assert len(list((desk.game.saved.folder / "replays" / "latest").iterdir())) == 1


def test_toasts_do_not_cover_the_map(desk: Desk) -> None:
    at_the_board(desk)
    board = desk.game.screen
    assert isinstance(board, Board) and board.chart is not None
    desk.game.toast("An attack needs at least two dice.")
    page = desk.page()
    [told] = [item for item in page.items if getattr(item, "text", "").startswith("An attack needs")]
    lowest = max(board.chart.middle(cell)[1] for cell, here in enumerate(board.chart.land.cells) if here >= 0)
    assert told.y - told.size > lowest + board.chart.radius


def test_giving_up_needs_confirmation_and_defaults_to_playing_on(desk: Desk) -> None:
    client = at_the_board(desk)
    desk.keys("g", "enter")
    assert not desk.game.overlays and not client.asked  # type: ignore[attr-defined]
    desk.keys("g")
    desk.press("surrender")
    assert [type(each).__name__ for each in client.asked] == ["Surrender"]  # type: ignore[attr-defined]


def test_continuing_alone_is_withdrawn_when_the_pause_ends(desk: Desk) -> None:
    client = at_the_board(desk)
    client.host_changes.on_event(failover.QuorumLost(1, 2, ("Björn",)), client.table, 0.0)
    desk.game.open_overlay(ContinueAloneCard(desk.game))
    assert "continue" in [each.name for each in desk.page().targets]
    client.host_changes.on_event(failover.QuorumRegained(), client.table, 1.0)
    assert "continue" not in [each.name for each in desk.page().targets]


def test_waiting_is_the_default_if_continuing_alone_would_lose_moves(desk: Desk) -> None:
    client = at_the_board(desk)
    client.host_changes.on_event(failover.QuorumLost(1, 2, ("Björn",)), client.table, 0.0)
    for lost, main in ((3, "keep waiting"), (0, "continue")):
        future: Future[failover.Loss] = Future()
        future.set_result(failover.Loss(failover.LogIndex(90), failover.LogIndex(90 + lost), 0, ()))
        client.loss = lambda future=future: future  # type: ignore[method-assign]
        desk.game.open_overlay(ContinueAloneCard(desk.game))
        page = desk.page()
        green = {
            target.name
            for target in page.targets
            for item in page.items
            if getattr(item, "mesh", None)
            is shapes.rounded(
                target.box.x, target.box.y, target.box.width, target.box.height, RADIUS, shapes.ink(LEAF)
            )
        }
        assert green == {main} and desk.game.focus == "keep waiting"


def test_input_during_a_pending_move_is_deferred_briefly(desk: Desk) -> None:
    client = at_the_board(desk)
    client.pending, client.pending_s = EndTurn(0, 0), 0.03
    desk.keys("space")
    assert not client.asked and not desk.game.toast_messages  # type: ignore[attr-defined]
    client.pending = None
    desk.game.step()
    desk.game.step()
    assert [type(each) for each in client.asked] == [EndTurn]  # type: ignore[attr-defined]
    client.pending = EndTurn(0, 0)
    desk.keys("space")
    desk.now += DEFERRED_INPUT_S
    client.pending = None
    desk.game.step()
    assert len(client.asked) == 1, "deferred input expires"  # type: ignore[attr-defined]
