"""Window components that need no display: fields, layout, aiming, animation, banners and saved files."""

import json
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

import failover
from demo_game.client.error_text import sentence
from demo_game.client.host_changes import HostChanges
from demo_game.play.host_change_text import awaited_players
from demo_game.rules import balance, rules
from demo_game.rules.bots import Skill, decide
from demo_game.rules.land import SEA, SMALL, STANDARD, adjacent
from demo_game.table.agreement import FRESH_S, Agreement
from demo_game.table.table import Line, LineKind, Phase, Table
from demo_game.window.data import texts
from demo_game.window.data.saved import Saved, Settings
from demo_game.window.drawing import glyphs, hexes, shapes
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.frame_context import FrameContext, page_size
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.sound_waves import NAMES, RATE, wave
from demo_game.window.screens.aim import Aim, attackers, odds, targets
from demo_game.window.screens.attack_animation import QUEUED_MAX, AttackAnimation
from demo_game.window.screens.host_banner import BANNER_S, choose_banner
from failover import Outage
from tests.unit.demo_game.support.positions import parse_position
from tests.unit.demo_game.support.scenes import member_id, status_of, table_of, with_turn_of


def measure(text: str, size: float, bold: bool) -> float:
    return len(text) * size * (0.62 if bold else 0.56)


LOOK = FrameContext(1280.0, 720.0, measure)


# --- fields ---


def test_field_inserts_at_the_cursor_and_enforces_its_maximum_length() -> None:
    field = Field(length_max=6)
    for typed in ("ab", "é"):
        field.type(typed)
    field.move(-2)
    field.type("XYZQ")
    assert (field.text, field.cursor) == ("aXYZbé", 4), "excess characters are dropped"
    field.backspace()
    field.delete()
    field.home()
    field.backspace()
    field.end()
    field.delete()
    assert (field.text, field.cursor) == ("aXYé", 4)
    assert field.clear() == "aXYé" and field.text == ""


def test_field_drops_control_characters_and_keeps_spaces_between_words() -> None:
    field = Field()
    for typed in ("well", " ", "met\x1b[2J\u202e", "\r", " you\nall\t"):
        field.type(typed)
    assert field.text == "well met[2J you all"


# --- pages ---


def test_text_is_truncated_to_its_allotted_width() -> None:
    page = Page(LOOK)
    for room in (8.0, 40.0, 90.0, 300.0):
        page.write("Wilhelmina Aurelia von Württemberg", 0, 0, room=room, bold=True)
    texts = [item for item in page.items if hasattr(item, "text")]
    assert all(measure(t.text, t.size, t.bold) <= t.room for t in texts)
    assert len(texts) == 3 and texts[-1].text.startswith("Wilhelmina") and texts[0].text == "Wil…"


def test_names_are_shortened_to_fit_but_the_message_is_not() -> None:
    page, message = Page(LOOK), "{} left. {} hosts now: 94 ms. Same dice."
    names = ("Zoë Østergård", "Maximiliane Henriette von Hohenstein")
    assert page.format_to_fit(message, names, 16.0, 2_000.0) == message.format(*names)
    short = page.format_to_fit(message, names, 16.0, 460.0)
    assert short.startswith("Zoë Ø") and short.endswith(" hosts now: 94 ms. Same dice.") and "…" in short
    assert measure(short, 16.0, False) <= 460.0
    odd = ("{}", "{0}")
    assert page.format_to_fit(message, odd, 16.0, 2_000.0) == "{} left. {0} hosts now: 94 ms. Same dice."


def test_text_wraps_between_words_and_splits_overlong_words() -> None:
    page = Page(LOOK)
    lines = page.wrapped("it ends with " + "W" * 40 + " and more", 16.0, 120.0)
    assert "".join(lines).replace(" ", "") == "itendswith" + "W" * 40 + "andmore"
    assert all(measure(line, 16.0, False) <= 120.0 for line in lines)


def test_overflowing_paragraph_ends_with_an_ellipsis() -> None:
    page = Page(LOOK)
    page.paragraph("one two three four five six seven eight nine ten", Box(0, 0, 100, 48), 16.0)
    texts = [item.text for item in page.items if hasattr(item, "text")]
    assert len(texts) == 2 and texts[-1].endswith("…")


def test_topmost_target_receives_the_click() -> None:
    page = Page(LOOK)
    page.target("below", Box(0, 0, 100, 100))
    page.target("above", Box(50, 50, 100, 100))
    assert [page.target_at(*spot) for spot in ((10, 10), (60, 60), (500, 500))] == ["below", "above", ""]


def test_every_window_shows_at_least_the_smallest_page() -> None:
    for size in ((960, 540), (1280, 720), (1920, 1080), (1000, 1400), (3840, 1000), (1, 1)):
        width, height, scale = page_size(*size)
        assert width >= 1280 and height >= 720 and scale > 0
    assert page_size(960, 540)[:2] == page_size(1280, 720)[:2] == (1280, 720)


# --- shapes ---


def test_equal_shapes_are_cached_so_that_pages_compare_quickly() -> None:
    shade = shapes.ink((1, 2, 3))
    assert shapes.rounded(1, 2, 30, 40, 5, shade) is shapes.rounded(1, 2, 30, 40, 5, shade)
    assert glyphs.die(0, 0, 30, 6) is glyphs.die(0, 0, 30, 6)


@pytest.mark.parametrize("colour", range(8))
def test_color_symbols_fit_their_size_and_are_distinct(colour: int) -> None:
    mesh = glyphs.glyph(colour, 50.0, 50.0, 20.0, shapes.ink((255, 255, 255)))
    assert len(mesh.points) % 6 == 0 and len(mesh.inks) == 2 * len(mesh.points)
    assert all(38.0 <= value <= 62.0 for value in mesh.points)
    others = [glyphs.glyph(k, 50.0, 50.0, 20.0, shapes.ink((255, 255, 255))) for k in range(8) if k != colour]
    assert all(other.points != mesh.points for other in others)


# --- the map ---


@pytest.mark.parametrize("size", [SMALL, STANDARD], ids=lambda size: size.name)
@pytest.mark.parametrize("seed", range(4))
def test_every_hex_is_hit_at_its_center_and_the_map_fits_its_box(seed: int, size: object) -> None:
    land = rules.deal(balance.seed_number(seed), 4, size).land  # type: ignore[arg-type]
    box = Box(20, 84, 916, 532)
    chart = hexes.chart(land, box)
    for cell, territory in enumerate(land.cells):
        x, y = chart.middle(cell)
        assert chart.territory_at(x, y) == territory
        if territory != SEA:
            assert box.x - 1 <= x - chart.step / 2 and x + chart.step / 2 <= box.right + 1
            assert box.y - 1 <= y - chart.radius and y + chart.radius <= box.bottom + 1
    assert chart.territory_at(-500.0, -500.0) == SEA


@pytest.mark.parametrize("seed", range(4))
def test_territory_outline_contains_each_border_edge_once(seed: int) -> None:
    land = rules.deal(balance.seed_number(seed), 4, STANDARD).land
    chart = hexes.chart(land, Box(0, 0, 900, 500))
    for territory in range(STANDARD.territories):
        cells = [cell for cell, here in enumerate(land.cells) if here == territory]
        inner = sum(land.cells[near] == territory for cell in cells for near in adjacent(STANDARD, cell))
        assert sum(map(len, hexes.loops(chart, territory))) == 6 * len(cells) - inner


# --- aim ---


def position() -> rules.Position:
    at = table_of(4, 40).position
    assert at is not None
    return at


def test_click_selects_attacks_or_explains_the_refusal() -> None:
    here, aim = position(), Aim()
    source = attackers(here)[0]
    target = targets(here, source)[0]
    assert aim.press(here, target) == "Select one of your territories first."
    assert aim.press(here, source) == "" and aim.chosen == source
    assert aim.press(here, target) == rules.Attack(source, target)
    far = next(
        t for t, owner in enumerate(here.owners) if owner != here.seat and t not in here.land.neighbours[source]
    )
    assert "not adjacent" in str(aim.press(here, far))
    assert aim.press(here, source) == "" and aim.chosen == SEA, "a second click deselects"
    lonely = [t for t, owner in enumerate(here.owners) if owner == here.seat and here.dice[t] == 1]
    assert not lonely or "two dice" in str(aim.press(here, lonely[0]))


def test_selection_is_cleared_when_it_can_no_longer_attack() -> None:
    here, aim = position(), Aim()
    aim.chosen = attackers(here)[0]
    aim.clear_stale_selection(here, mine=True)
    assert aim.chosen != SEA
    aim.clear_stale_selection(here, mine=False)
    assert aim.chosen == SEA


def test_arrows_reach_every_territory_and_tab_reaches_attackers_and_targets() -> None:
    here = position()
    chart = hexes.chart(here.land, Box(0, 0, 900, 500))
    aim = Aim()
    aim.step(here, chart, "left")
    seen = {aim.cursor}
    frontier = [aim.cursor]
    while frontier:
        start = frontier.pop()
        for way in ("left", "right", "up", "down"):
            aim.cursor = start
            aim.step(here, chart, way)
            if aim.cursor not in seen:
                seen.add(aim.cursor)
                frontier.append(aim.cursor)
    assert len(seen) == 40
    aim = Aim()
    for _ in attackers(here):
        aim.tab(here, chart, 1)
        assert aim.cursor in attackers(here)
    aim.chosen = attackers(here)[0]
    aim.tab(here, chart, -1)
    assert aim.cursor in targets(here, aim.chosen)


@pytest.mark.parametrize(
    ("ours", "theirs", "said"),
    [(3, 3, "45%"), (5, 1, ">99%"), (7, 1, "100%"), (1, 4, "<1%"), (1, 6, "0%")],
)
def test_odds_show_0_or_100_percent_only_for_certain_outcomes(ours: int, theirs: int, said: str) -> None:
    here = replace(position(), dice=bytes([ours, theirs]) * 20)
    assert odds(here, 0, 1) == said


# --- attack animations ---


def fought(count: int) -> list[Table]:
    """Return the table after each of `count` consecutive attacks."""
    table = table_of(4, 0)
    found: list[Table] = []
    assert table.position is not None
    at = table.position
    while len(found) < count:
        at, battle = rules.play(at, decide(at, Skill.HARD))
        if battle is not None:
            found.append(type(table)(phase=Phase.PLAY, game=1, seats=table.seats, position=at, battle=battle))
    return found


def test_attacks_are_animated_in_order_before_the_map_updates() -> None:
    fights, tables = AttackAnimation(), fought(2)
    start = table_of(4, 0)
    first = fights.shown(start, 0.0, 0.45)
    assert first is not None and not first.running
    fights.add(tables)
    rolling = fights.shown(tables[-1], 1.0, 0.45)
    assert rolling is not None and rolling.running and rolling.rolling
    assert rolling.position is start.position and rolling.battle is tables[0].battle
    settled = fights.shown(tables[-1], 1.4, 0.45)
    assert settled is not None and settled.running and not settled.rolling
    second = fights.shown(tables[-1], 1.5, 0.45)
    assert second is not None and second.battle is tables[1].battle and second.position is tables[0].position
    over = fights.shown(tables[-1], 2.1, 0.45)
    assert over is not None and not over.running and over.position is tables[1].position


@pytest.mark.parametrize("each_s", [0.45, 0.0])
def test_animation_skips_ahead_when_too_many_attacks_are_queued(each_s: float) -> None:
    fights, tables = AttackAnimation(), fought(QUEUED_MAX + 1)
    fights.add(tables)
    shown = fights.shown(tables[-1], 5.0, each_s)
    assert shown is not None and not shown.running and shown.position is tables[-1].position


# --- host migration banners ---


def host_changed(gap_ms: float = 84.0, cause: str = "silent") -> failover.HostChanged:
    epoch = failover.Epoch(failover.Generation(bytes(16)), failover.Term(3))
    reason = "silent" if cause == "crashed" else cause
    return failover.HostChanged(member_id(0), epoch, gap_ms - 10, 10.0, reason, cause=cause)


def before_and_after() -> tuple[Table, Table]:
    after = with_turn_of(table_of(3, 12), 0)
    before = type(after)(
        **{**{f: getattr(after, f) for f in after.__slots__}, "host": member_id(1), "hosts": 1, "lines": ()}
    )
    text = "Björn left. Ada hosts now. Same dice."
    lines = (Line(99, LineKind.HOST, 255, text),)
    return before, type(after)(**{**{f: getattr(after, f) for f in after.__slots__}, "lines": lines})


def test_banner_shows_old_host_new_host_duration_and_same_dice() -> None:
    story, (before, after) = HostChanges(), before_and_after()
    story.on_table(before, 9.0)
    story.on_event(host_changed(), before, 10.0)
    first = choose_banner(story, 10.0, before)
    assert first is not None and first.text == "Björn became unreachable. Ada is now the host (84 ms).", (
        "the dice are not known yet"
    )
    story.on_table(after, 10.01)
    shown = choose_banner(story, 10.02, after)
    assert shown is not None and (shown.tone, shown.text) == (
        "moved",
        "Björn became unreachable. Ada is now the host (84 ms). No dice were rerolled.",
    )
    assert story.format_line(after.lines[-1]) == "Ada is now the host."
    assert choose_banner(story, 10.0 + BANNER_S, after) is None
    [move] = story.recent
    assert move.game == before.game
    assert move.first_commit_ms == pytest.approx(10.0) and move.seal_before == move.seal_after == before.seal


@pytest.mark.parametrize(
    ("me", "was_paused", "shows_duration"),
    [(2, True, False), (1, False, False), (0, True, True)],
    ids=["offline player", "frozen host", "new host"],
)
def test_a_returning_player_s_absence_is_not_shown_as_the_duration(me, was_paused, shows_duration) -> None:
    story = HostChanges(member_id(me))
    table, _ = before_and_after()
    story.on_table(table, 0.0)
    if was_paused:
        story.on_event(failover.QuorumLost(1, 3), table, 2.0)
        story.on_event(failover.QuorumRegained(), table, 9.9)
    story.on_event(host_changed(9521), table, 10.0)
    assert ("9521 ms" in story.announcement(story.recent[-1], table).text) is shows_duration
    story.on_event(host_changed(84), table, 20.0)
    assert "84 ms" in story.announcement(story.recent[-1], table).text


def test_a_player_is_still_offline_after_the_game_has_continued_alone() -> None:
    table = table_of(2, 2)
    status = status_of(table)
    ada, other = table.seats
    alone = replace(status, members=tuple(each for each in status.members if each.member == ada.member))
    table = replace(table, seats=(ada, replace(other, away_ms=1)))
    assert texts.network_problem(alone, table) == ("{} is offline", (other.name,))


def test_banner_refers_to_the_local_player_as_you() -> None:
    story, (before, after) = HostChanges(), before_and_after()
    story.me = member_id(0)
    for cause, words in (
        ("silent", "Björn became unreachable. You are now the host (84 ms). No dice were rerolled."),
        ("crashed", "Björn crashed. You are now the host (84 ms). No dice were rerolled."),
        ("handed over", "Björn handed over. You are now the host (84 ms). No dice were rerolled."),
    ):
        story.on_table(before, 9.0)
        story.on_event(host_changed(cause=cause), before, 10.0)
        story.on_table(after, 10.01)
        assert story.announcement(story.recent[-1], after).text == words
        story._last_host = b""
    story.me = member_id(1)
    told = story.announcement(story.recent[-1], after).text
    assert told == "You handed over. Ada is now the host (84 ms). No dice were rerolled."


def test_banner_explains_a_handover_for_fitness() -> None:
    story, (before, after) = HostChanges(member_id(1)), before_and_after()
    story.on_table(before, 9.0)
    story.on_event(failover.events.mark_for_fitness(host_changed(cause="handed over"), True), before, 10.0)
    story.on_table(after, 10.01)
    assert story.announcement(story.recent[-1], after).text.startswith("A fitter computer took over. Ada is now")


def test_short_lived_host_is_not_shown_as_the_new_host() -> None:
    story, (before, after) = HostChanges(), before_and_after()
    story.me = member_id(2)
    story.on_table(before, 9.0)
    story.on_event(replace(host_changed(), host=member_id(2)), before, 10.0)
    story.on_table(after, 10.01)  # Ada's command is the first to be applied
    assert (
        story.announcement(story.recent[-1], after).text
        == "Björn became unreachable. Ada is now the host (84 ms). No dice were rerolled."
    )


def test_in_flight_attack_does_not_hide_that_the_dice_are_the_same() -> None:
    story, (before, after) = HostChanges(), before_and_after()
    assert after.position is not None
    moved, _ = rules.play(after.position, next(rules.attacks(after.position)))
    story.on_table(before, 9.0)
    story.on_event(host_changed(), before, 10.0)
    story.on_table(replace(after, position=moved), 10.1)
    assert story.recent[-1].same_dice and moved.seal != before.seal


def test_banner_omits_same_dice_if_the_seed_changed() -> None:
    story, (before, after) = HostChanges(), before_and_after()
    assert after.position is not None
    forged = parse_position(rules.position_text(after.position).replace(after.position.seed.hex(), "ab" * 32))
    story.on_table(before, 9.0)
    story.on_event(host_changed(), before, 10.0)
    story.on_table(replace(after, position=forged), 10.1)
    shown = choose_banner(story, 10.2, after)
    assert shown is not None and not shown.text.endswith("No dice were rerolled.")


def test_consecutive_migrations_each_name_their_own_hosts() -> None:
    story, (before, _) = HostChanges(), before_and_after()
    story.on_table(before, 9.0)
    story.on_event(host_changed(), before, 10.0)
    story.on_event(replace(host_changed(50.0), host=member_id(2)), before, 10.1)
    assert [(move.source, move.target) for move in story.recent] == [("Björn", "Ada"), ("Ada", "Chloé")]


def test_unresponsive_host_banner_is_delayed_and_quorum_loss_banner_is_red() -> None:
    story, table = HostChanges(), table_of(2, 3)
    story.on_status(replace(status_of(table), host=None), 10.0, 10.0)
    assert choose_banner(story, 10.1, table) is None
    silent = choose_banner(story, 10.3, table)
    assert silent is not None and (silent.tone, silent.text) == (
        "silent",
        "Host not responding (0.3 s), clock paused",
    )
    story.on_event(failover.QuorumLost(1, 2, ("Ada",)), table, 10.5)
    red = choose_banner(story, 10.6, table)
    assert red is not None and red.tone == "alone" and red.text == "Waiting for Ada to reconnect"
    assert [name for name, _ in red.actions] == ["wait", "alone"]
    story.chose_to_wait = True
    waiting = choose_banner(story, 10.7, table)
    assert waiting is not None and [name for name, _ in waiting.actions] == ["alone"]
    story.on_event(failover.QuorumRegained(), table, 11.0)
    story.on_status(status_of(table), 11.0, 11.0)
    assert choose_banner(story, 11.1, table) is None


def test_the_pause_banner_explains_a_full_disk_and_a_missing_countdown() -> None:
    changes, table = HostChanges(), table_of(2, 3)
    changes.on_outage(Outage(problem="the disk is full"))
    banner = choose_banner(changes, 0.0, table)
    assert (banner.detail, banner.actions) == ("The disk is full.", ())
    changes.on_event(failover.QuorumLost(1, 2, ("Ada",)), table, 0.0)
    changes.on_outage(Outage(why_no_countdown="this computer was asleep"))
    assert choose_banner(changes, 0.0, table).detail == "No countdown: this computer was asleep"


def test_the_pause_banner_follows_the_reason_and_the_missing_players() -> None:
    changes, table = HostChanges(), table_of(2, 3)
    changes.on_event(failover.QuorumLost(1, 5, ("Ada", "Ben", "Cyn", "Dev")), table, 0.0)

    def text_with(outage):
        changes.on_outage(outage)
        return choose_banner(changes, 1.0, table).text

    assert text_with(Outage()) == "Waiting for 2 players to reconnect"
    assert text_with(Outage(("Ada", "Ben", "Cyn"))) == "Waiting for 1 player to reconnect"
    assert text_with(Outage(("Ada",), continues_in_s=3.2)) == "Waiting for Ada. Continuing in 4 s"
    assert text_with(Outage(("Ada",), is_offline=True)).startswith("This computer is offline.")
    changes.on_event(failover.GenerationBegan(b"new", b"old", 1), table, 1.0)
    assert choose_banner(changes, 1.0, table) is None


def test_a_status_requested_before_a_migration_does_not_hide_the_new_host() -> None:
    changes, table = HostChanges(), table_of(2, 3)
    changes.on_table(table, 9.0)
    changes.on_event(host_changed(), table, 10.1)
    changes.on_status(replace(status_of(table), host=None), 10.0, 10.2)
    assert choose_banner(changes, 10.5, table).tone == "moved"


@pytest.mark.parametrize(
    ("reachable", "missing", "in_full", "in_banner"),
    [
        (0, "AB", "A and B", "A and B"),
        (1, "AB", "A or B", "A or B"),
        (2, "ABC", "A, B or C", "1 player"),
        (1, "ABCD", "any 2 of A, B, C and D", "2 players"),
    ],
)
def test_a_pause_names_only_as_many_players_as_are_needed(reachable, missing, in_full, in_banner) -> None:
    changes, lost = HostChanges(), failover.QuorumLost(reachable, reachable + len(missing), tuple(missing))
    changes.on_event(lost, Table(), 0.0)
    assert awaited_players(lost).format(*missing) == in_full
    assert choose_banner(changes, 0.0, Table()).text == f"Waiting for {in_banner} to reconnect"


@pytest.mark.parametrize(("cause", "has_failed"), [("crashed", True), ("silent", True), ("handed over", False)])
def test_a_failed_host_counts_as_offline_until_its_link_would_have_timed_out(cause, has_failed) -> None:
    changes, (before, _) = HostChanges(), before_and_after()
    changes.on_table(before, 9.0)
    changes.on_event(host_changed(cause=cause), before, 10.0)
    assert changes.failed_hosts(10.0) == ({member_id(1)} if has_failed else set())
    assert changes.failed_hosts(20.0) == set()


def test_spectator_is_shown_by_name() -> None:
    story, table = HostChanges(), table_of(2, 3)
    watcher = member_id(7)
    assert story.name_of(watcher, table) == watcher.hex()[:8]
    grace = replace(status_of(table).members[0], member=watcher, name="Grace")
    story.on_status(replace(status_of(table), members=(grace,)), 0.0, 0.0)
    assert story.name_of(watcher, table) == "Grace" and story.name_of(member_id(0), table) == "Ada"
    line = Line(1, LineKind.HOST, 255, f"Ada left. {watcher.hex()[:8]} hosts now.")
    assert story.format_line(line) == "Grace is now the host."


# --- labels, digest agreement, saved files and sounds ---


def test_next_host_is_shown_with_reasons() -> None:
    table = table_of(4, 3)
    assert texts.next_host(status_of(table)) == ("Björn", "up to date, best fitness 230, 4 ms ping")
    assert texts.next_host(status_of(table, gone=(1,))) == ("Chloé", "up to date, best fitness 210, 7 ms ping")
    assert texts.next_host(status_of(table, gone=(1, 2, 3))) is None


def test_members_agree_on_the_newest_digest_that_can_be_compared() -> None:
    one, other, behind = Agreement(), Agreement(), Agreement()
    assert one.outgoing_message() is None and one.summary(0.0) == ("", 0, 0)
    for index in (8, 16):
        for each in (one, other):
            each.record(index, bytes([index]) * 16)
    behind.record(8, b"x" * 16)
    told, stale = other.outgoing_message(), behind.outgoing_message()
    assert told is not None and stale is not None
    one.receive_untrusted(b"o", told, 1.0)
    assert one.summary(1.0) == ("10101010", 2, 2) and one.summary_text(1.0) == "10101010 on 2 of 2"
    one.receive_untrusted(b"b", stale, 1.0)
    assert one.summary(1.0) == ("10101010", 2, 3), "a different digest for the same entry is a mismatch"
    assert one.summary(1.1 + FRESH_S) == ("10101010", 1, 1)
    for body in (b"", b"d", b"p" * 25, told[:-1], told + b"x"):
        one.receive_untrusted(b"z", body, 1.0)
    assert one.summary(1.0)[2] == 3


@pytest.mark.parametrize(
    "content",
    [
        "",
        "7",
        "{",
        '{"name": 7, "animation": "wild", "bots": 99, "unknown": 1}',
        '{"bots": true, "skill": 0}',
        '[7, {"folder": "\\u0000", "name": "", "words": "", "at": 0}, {"folder": "x"}]',
        "\x00",
    ],
)
def test_damaged_files_are_ignored_and_never_overwritten(content: str, tmp_path: Path) -> None:
    (tmp_path / "settings.json").write_text(content, encoding="utf-8")
    (tmp_path / "games.json").write_text(content, encoding="utf-8")
    saved = Saved(tmp_path)
    assert saved.settings == Settings() and saved.games() == []
    saved.change(name="Ada", animation="off")
    assert saved.settings == Settings(name="Ada", animation="off")
    saved.forget(tmp_path)
    for name in ("settings.json", "games.json"):
        assert (tmp_path / name).read_text(encoding="utf-8") == content


def test_saved_games_need_a_storage_file_and_are_listed_newest_first(tmp_path: Path) -> None:
    saved = Saved(tmp_path)
    for name in ("one", "two", "gone"):
        (tmp_path / name).mkdir()
        if name != "gone":
            (tmp_path / name / "game.db").touch()
        saved.remember(tmp_path / name, "Ada", "lobby")
    saved.remember(tmp_path / "one", "Ada", "round 7", solo=True)
    assert [game.solo for game in saved.games()] == [True, False]
    assert [(Path(game.folder).name, game.words) for game in saved.games()] == [
        ("one", "round 7"),
        ("two", "lobby"),
    ]
    saved.forget(tmp_path / "one")
    assert [Path(game.folder).name for game in saved.games()] == ["two"]
    assert json.loads((tmp_path / "games.json").read_text(encoding="utf-8"))


def test_unwritable_folder_loses_saved_data_but_does_not_crash(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    saved = Saved(tmp_path / "file" / "below")
    saved.change(name="Ada")
    saved.remember(tmp_path, "Ada", "lobby")
    assert saved.settings.name == "Ada" and saved.games() == []


@pytest.mark.parametrize("name", NAMES)
def test_sounds_are_short_not_loud_and_the_same_every_time(name: str) -> None:
    samples = wave(name)
    assert samples == wave(name) and 0.02 < len(samples) / (2 * RATE) < 1.0
    values = memoryview(samples).cast("h")
    assert 500 < max(map(abs, values)) <= 32_767 * 0.25


def test_messages_are_formatted_as_sentences() -> None:
    assert sentence("it is not your turn") == "It is not your turn."
    assert sentence("Really?") == "Really?" and sentence("") == "."


def test_menu_does_not_import_the_library_or_other_heavy_packages() -> None:
    code = (
        "import sys, demo_game.cli, demo_game.cli.menu\n"
        "from demo_game.window import game, probe, start\n"
        "from demo_game.window.drawing import page\n"
        "from demo_game.window.data import browser, saved\n"
        "from demo_game.window.screens import menu, overlays\n"
        "sys.exit(' '.join({'failover', 'trio', 'pyglet', 'rich'} & set(sys.modules)) or 0)"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
