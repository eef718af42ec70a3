"""The parts of the windowed showcase that need no display: tiling, the overview page and PNG encoding."""

import zlib
from dataclasses import replace
from itertools import combinations

import pytest
from click.testing import CliRunner

from demo_game.cli import main
from demo_game.cli import showcase as cli_showcase
from demo_game.play.player import Player
from demo_game.showcase.figures import Departure, Failover, Figures
from demo_game.showcase.players import Area
from demo_game.showcase.showcase import ShowcaseConfig
from demo_game.table.commands import EndTurn, Rematch, Start
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Page, Text
from demo_game.window.drawing.screenshots import png
from demo_game.window.showcase.overview_page import Overview, PlayerRow, overview_page, overview_size
from demo_game.window.showcase.tiles import SIZE_MIN, TITLE_BAR_HEIGHT, arrange, overlap, tiles, usable_area
from demo_game.window.showcase.window_display import NoWindow

SCREENS = (
    Area(0, 0, 2600, 1500),
    Area(1920, 0, 3840, 2160),
    Area(0, 0, 1920, 1080),
    Area(0, 0, 1440, 900),
)


@pytest.mark.parametrize("screen", SCREENS)
@pytest.mark.parametrize("windows", [2, 4, 6, 9])
def test_windows_stay_on_the_screen_are_large_enough_and_none_hides_another(screen: Area, windows: int) -> None:
    areas = tiles(screen, windows)
    assert len(areas) == windows
    for area in areas:
        assert area.width >= SIZE_MIN[0] and area.height >= SIZE_MIN[1]
        assert area.x >= screen.x and area.x + area.width <= screen.x + screen.width
        assert area.y >= screen.y + TITLE_BAR_HEIGHT and area.y + area.height <= screen.y + screen.height
    for one, other in combinations(areas, 2):
        assert (one.x, one.y) != (other.x, other.y)


def test_windows_do_not_overlap_on_a_large_screen() -> None:
    areas = tiles(SCREENS[0], 4)
    assert not overlap(areas)
    assert {(area.width, area.height) for area in areas} == {(1280, 720)}
    assert overlap(tiles(SCREENS[2], 4))
    assert {area.width for area in tiles(SCREENS[1], 2, width_max=1280)} == {1280}


def test_windows_get_the_minimum_size_on_a_screen_that_is_too_small() -> None:
    assert tiles(Area(0, 0, 800, 480), 2) == [Area(0, TITLE_BAR_HEIGHT, *SIZE_MIN)] * 2


@pytest.mark.parametrize(
    ("size", "count"),
    [
        *((size, 2) for size in [(1280, 720), (1366, 768), (1440, 900), (1728, 1117), (1920, 1080), (2560, 1080)]),
        *((size, 4) for size in [(2560, 1440), (3840, 2160)]),
    ],
)
def test_by_default_no_window_covers_another_or_is_behind_a_bar_of_the_desktop(size, count) -> None:
    width, height = size
    areas = arrange(usable_area(Area(0, 0, width, height)), 3, may_omit_boards=True)
    assert len(areas) == count
    assert not overlap(areas)
    for area in areas:
        assert area.x >= (0 if width == 1280 else 70), "Ubuntu's dock"
        assert area.x + area.width <= width
        assert area.y >= 37 + 28, "the menu bar and a title bar on macOS"
        assert area.y + area.height <= height - 72, "the Windows taskbar at 150%"
    assert all(board.width >= SIZE_MIN[0] and board.height >= SIZE_MIN[1] for board in areas[:-1])


@pytest.mark.parametrize(("boards", "do_overlap"), [(1, False), (2, True), (5, True)])
def test_a_requested_number_of_windows_opens_even_on_a_laptop(boards, do_overlap) -> None:
    areas = arrange(usable_area(Area(0, 0, 1366, 768)), boards, may_omit_boards=False)
    assert len(areas) == boards + 1
    assert overlap(areas) == do_overlap


def test_the_column_stays_on_a_screen_that_is_too_narrow_for_both_windows() -> None:
    _, column = arrange(usable_area(Area(0, 0, 1024, 768)), 3, may_omit_boards=True)
    assert column.x + column.width == 1024


FULL = Overview(
    failovers=tuple(
        Failover(kind, "Wilhelmina", "Chloé", 80.0 + 13 * k) for k, kind in enumerate([*Departure] * 3)
    ),
    moves=12_345,
    lost=0,
    doubled=0,
    agreed=("9c1e77a0", 8, 8),
    players=tuple(
        PlayerRow(f"Player {k}", "host" if k == 2 else "gone" if k == 3 else "player", k < 3) for k in range(8)
    ),
    story=tuple(
        (k * 1_000, f"Player {k} left. Player {k + 1} is now the host (84 ms). No dice were rerolled.")
        for k in range(9)
    ),
    banner="Player 1 left. Player 2 is now the host (84 ms). No dice were rerolled.",
    now_ms=754_000,
    round=12,
)


def shown(facts: Overview, width: float = 1280.0, height: float = 720.0) -> Page:
    return overview_page(facts, FrameContext(width, height, lambda words, size, bold: len(words) * size * 0.55))


def words(page: Page) -> list[str]:
    return [item.text for item in page.items if isinstance(item, Text)]


@pytest.mark.parametrize("size", [(1280.0, 720.0), (1280.0, 960.0), (1706.0, 720.0), (410.0, 720.0)])
@pytest.mark.parametrize("facts", [Overview(), FULL, replace(FULL, is_over=True, banner="")])
def test_everything_is_on_the_page(facts: Overview, size: tuple[float, float]) -> None:
    for item in shown(facts, *size).items:
        if isinstance(item, Text):
            left = {"left": 0.0, "center": item.room / 2, "right": item.room}[item.anchor]
            assert item.x - left >= 0 and item.x - left + item.room <= size[0] + 1, item
            assert item.size / 2 <= item.y <= size[1] - item.size / 2, item


def test_overview_shows_the_measurements() -> None:
    seen = words(shown(FULL))
    assert {"12,345", "0", "8 of 8", "digest 9c1e77a0", "12:34", "quit", "crashed", "froze"} <= set(seen)
    captions = [f"to the next request after {what}" for what in ("a quit", "a crash", "a freeze")]
    assert [seen[seen.index(caption) - 1] for caption in captions] == ["119 ms", "132 ms", "145 ms"]
    assert FULL.banner in seen


def test_the_narrowest_column_shows_the_measurements_in_readable_text() -> None:
    board, column = arrange(usable_area(Area(0, 0, 1280, 720)), 3, may_omit_boards=True)
    width, height, scale = overview_size(column.width, column.height)
    assert scale >= board.width / 1280
    page = shown(FULL, width, height)
    seen = words(page)
    labels = ["after a quit", "after a crash", "after a freeze"]
    assert [seen[seen.index(label) + 1] for label in labels] == ["119 ms", "132 ms", "145 ms"]
    assert {"12,345", "lost", "duplicated", "8 of 8", "have the same state", "Kill the host now"} <= set(seen)
    assert not any(each.endswith("…") for each in seen)
    assert "no moves lost or duplicated" in " ".join(words(shown(replace(FULL, is_over=True), width, height)))
    failed = replace(FULL, complaints=("2 accepted requests were lost",))
    assert "2 accepted requests were lost" in words(shown(failed, width, height))


def test_unknown_measurements_are_shown_as_dashes() -> None:
    assert words(shown(Overview())).count("–") == 6


def test_final_summary_reports_any_failures() -> None:
    assert any("no moves lost" in each for each in words(shown(replace(FULL, is_over=True))))
    bad = words(shown(replace(FULL, is_over=True, complaints=("2 accepted requests were lost",))))
    assert "2 accepted requests were lost" in bad and not any("no moves lost" in each for each in bad)


def test_showcase_falls_back_to_text_if_no_window_can_be_opened(monkeypatch: pytest.MonkeyPatch) -> None:
    shows: list[ShowcaseConfig] = []

    def refuse(show: ShowcaseConfig) -> Figures:
        raise NoWindow("no such display")

    def run(show: ShowcaseConfig) -> Figures:
        shows.append(show)
        return Figures()

    monkeypatch.setattr(cli_showcase.start, "has_display", lambda: True)
    monkeypatch.setattr(cli_showcase, "_run_in_windows", refuse)
    monkeypatch.setattr(cli_showcase, "run", run)
    result = CliRunner().invoke(main, ["showcase", "--players", "5"])
    assert result.exit_code == 0 and "no such display" in result.output
    assert [(show.players, show.windows) for show in shows] == [(5, 0)]
    for words in (["--headless"], ["--plain"]):
        refused = CliRunner().invoke(main, ["showcase", "--record", "pictures", *words])
        assert refused.exit_code == 2 and "--record requires a display" in refused.output


@pytest.mark.parametrize(
    ("options", "planned"),
    [
        ("", "quits kills freezes"),
        ("--kills 2", "kills kills"),
        ("--kills 0", ""),
        ("--freezes 2 --quits 1", "quits freezes freezes"),
    ],
)
def test_the_options_choose_the_departures(monkeypatch: pytest.MonkeyPatch, options: str, planned: str) -> None:
    shows: list[ShowcaseConfig] = []
    monkeypatch.setattr(cli_showcase, "run", lambda show: shows.append(show) or Figures())
    assert CliRunner().invoke(main, ["showcase", "--headless", *options.split()]).exit_code == 0
    assert [each.value for each in shows[0].departures] == planned.split()


def test_screenshot_is_encoded_as_png_with_the_top_row_first() -> None:
    lower, upper = bytes((1, 2, 3, 0)) * 2, bytes((4, 5, 6, 255)) * 2
    file = png(2, 2, lower + upper)
    assert file.startswith(b"\x89PNG\r\n\x1a\n") and file.endswith(b"IEND\xaeB`\x82")
    assert file[16:24] == bytes((0, 0, 0, 2, 0, 0, 0, 2))
    begin = file.index(b"IDAT") + 4
    size = int.from_bytes(file[begin - 8 : begin - 4], "big")
    assert zlib.decompress(file[begin : begin + size]) == bytes((0, 4, 5, 6, 4, 5, 6, 0, 1, 2, 3, 1, 2, 3))


def test_automatic_player_lingers_before_and_after_a_game_but_not_during_it() -> None:
    player = Player(bytes(32), "Ada", pace_s=0.5, linger_s=2.0)
    assert [player.pause_s(each) for each in (Start(), Rematch(), EndTurn(1, 0))] == [2.0, 2.0, 0.5]
    assert Player(bytes(32), "Ada", pace_s=0.05).pause_s(Start()) == 0.05
