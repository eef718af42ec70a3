from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from demo_game.cli import main
from demo_game.cli import options as cli_options
from demo_game.play.host_function import bot_move
from demo_game.replay.replay import Replay, load_untrusted
from demo_game.replay.replay_text import lines_of, new_lines, transcript
from demo_game.rules import luck
from demo_game.rules.bots import Skill
from demo_game.table.commands import (
    VERSION,
    Chat,
    Command,
    HostChanged,
    Join,
    Order,
    Ready,
    Reveal,
    SetOption,
    Start,
    encode_order,
)
from demo_game.table.commands import Option as Opt
from demo_game.table.table import Line, LineKind, Phase, Table
from demo_game.terminal import replay_player as showing
from tests.unit.demo_game.support.replays import RecordedTable

MEMBERS = (b"a" * 32, b"b" * 32)


class _Epoch:
    term = 1


class Context:
    epoch = _Epoch()
    version = VERSION

    def __init__(self, index: int, sender: bytes | None, time: float) -> None:
        self.index, self.sender, self.time = index, sender, time


def run(*arguments: object, **more: Any) -> Any:
    return CliRunner().invoke(main, [str(each) for each in arguments], **more)


@pytest.fixture(scope="module")
def game() -> Replay:
    """Return the replay of a three-round game with two players, one host migration and a chat message."""
    kept = RecordedTable()
    index = 0

    def do(command: Command, who: int | None = None) -> None:
        nonlocal index
        index += 1
        sender = None if who is None else MEMBERS[who]
        body = encode_order(Order(command, 0, index))
        kept.apply(body, Context(index, sender, index / 10))  # type: ignore[arg-type]

    do(HostChanged(MEMBERS[0]))
    for who, name in enumerate(("Ada", "Björn")):
        do(Join(name), who)
    do(SetOption(Opt.MAP, 0), 0)
    do(SetOption(Opt.ROUNDS, 3), 0)
    nonces = [bytes([who]) * 16 for who in (0, 1)]
    for who in (0, 1):
        do(Ready(luck.nonce_hash(nonces[who], MEMBERS[who], 0)), who)
    do(Start(), 0)
    for who in (0, 1):
        do(Reveal(nonces[who]), who)
    while (seat := kept.view().on_turn) is not None:
        if kept.view().turn & 0xFFFF == 2 and kept.view().host == MEMBERS[0]:
            do(HostChanged(MEMBERS[1]))
            do(Chat("still there?"), 1)
        do(bot_move(kept.view(), Skill.HARD), MEMBERS.index(seat.member))
    assert kept.view().phase is Phase.OVER
    replay = kept.replay()
    assert replay is not None
    return replay


@pytest.fixture
def file(game: Replay, tmp_path: Path) -> Path:
    game.save(tmp_path / "ada.hexhold")
    return tmp_path / "ada.hexhold"


def test_verify_prints_a_summary_of_a_valid_replay(game: Replay, file: Path) -> None:
    result = run("verify", file)
    assert result.exit_code == 0, result.output
    told = {line[2:18].strip(): line[18:].strip() for line in result.output.splitlines() if line.startswith("  ")}
    assert set(told["players"].split(", ")) == {"Ada", "Björn"}
    assert told["rounds"] == "3; game finished" and told["host migrations"] == "1"
    assert (
        told["entries"].startswith(f"{len(game.entries)} (log indexes 8 to ")
        and told["final digest"] == game.digest[:4].hex()
    )
    assert "verified" in told


def test_verify_compares_files(game: Replay, file: Path, tmp_path: Path) -> None:
    game.save(tmp_path / "bjoern.hexhold")
    result = run("verify", file, tmp_path / "bjoern.hexhold")
    assert result.exit_code == 0 and f"the same game, {len(game.entries)} entries in common" in result.output


def test_verify_reports_each_invalid_file_and_exits_with_status_1(
    game: Replay, file: Path, tmp_path: Path
) -> None:
    entries = (*game.entries[:9], replace(game.entries[9], term=7), *game.entries[10:])
    replace(game, entries=entries).save(tmp_path / "changed.hexhold")
    (tmp_path / "other").write_bytes(b"something else")
    result = run("verify", file, tmp_path / "changed.hexhold", tmp_path / "other", tmp_path / "none")
    assert result.exit_code == 1
    errors = [line for line in result.output.splitlines() if line.startswith("Error: ")]
    assert len(errors) == 1
    for words in (
        f"changed.hexhold: entry {entries[9].index}: ",
        "other: not a Hexhold replay",
        "none: No such file",
    ):
        assert words in errors[0]


def test_replay_prints_a_transcript(game: Replay, file: Path) -> None:
    result = run("replay", file, "--headless")
    assert result.exit_code == 0, result.output
    lines = result.output.splitlines()
    assert lines == list(transcript(game))
    text = result.output
    assert lines[0].endswith("The game is starting.") and " The map is dealt (dice seal " in text
    for words in (
        "Round 2 of 3.",
        "Björn is now the host. No dice were rerolled.",
        "Björn: “still there?”",
        " beats ",
    ):
        assert words in text
    assert lines[-1].endswith((" wins by conquest!", " wins after the final round!"))


def test_replay_prints_a_transcript_when_not_on_a_terminal(file: Path) -> None:
    assert run("replay", file).output == run("replay", file, "--headless").output


def test_replay_refuses_a_file_that_was_changed(game: Replay, tmp_path: Path) -> None:
    replace(game, is_cut=True).save(tmp_path / "changed")
    for path in ("changed", "none"):
        result = run("replay", tmp_path / path)
        assert result.exit_code == 1 and result.output.startswith("Error: ") and result.output.count("\n") == 1


def test_terminal_playback_shows_each_step_and_a_banner_for_the_new_host(game: Replay) -> None:
    steps = list(showing.scenes(game, "ada.hexhold"))
    assert len(game.entries) // 2 < len(steps) <= len(game.entries)
    banners = [scene.banner for scene in steps if scene.banner]
    assert (
        set(banners) == {"Björn is now the host. No dice were rerolled."} and len(banners) == showing.BANNER_STEPS
    )
    assert steps[-1].table.phase is Phase.OVER and steps[-1].digest.startswith("ada.hexhold: ")


def test_transcript_notes_a_late_start_and_a_truncated_end(game: Replay) -> None:
    kept = RecordedTable()
    start, entry = game.start, game.entries[0]
    lines = list(
        transcript(replace(game, start=replace(start, phase=Phase.REVEAL), entries=(entry,), is_cut=True))
    )
    assert lines[0].endswith("The recording starts during game setup.") and "The recording ends here" in lines[-1]
    assert kept.replay() is None


def test_transcript_omits_refused_commands(game: Replay) -> None:
    from demo_game.table.commands import Refused

    assert lines_of(game.start, game.entries[0], game.start, Refused("no")) == []


def test_new_chat_lines_are_detected_when_old_ones_are_dropped() -> None:
    lines = tuple(Line(n, LineKind.CHAT, 0, "hello" if n % 2 else f"{n}") for n in range(60))
    for first, last, count in ((0, 5, 1), (0, 50, 1), (0, 50, 3), (0, 0, 2), (3, 20, 0)):
        before = Table(lines=lines[first:last])
        after = Table(lines=lines[first : last + count][-50:])
        assert new_lines(before, after) == lines[last : last + count]


def test_save_replay_requires_an_existing_folder(tmp_path: Path) -> None:
    result = run("solo", "--headless", "--save-replay", tmp_path / "nowhere" / "file")
    assert result.exit_code == 2 and "does not exist; create it first" in result.output


@pytest.mark.parametrize("command", ["verify", "replay", "witness"])
def test_every_command_has_help(command: str) -> None:
    result = run(command, "--help")
    assert result.exit_code == 0 and "Options:" in result.output


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("verify",), "Missing argument"),
        (("replay", "x", "--speed", "0"), "0.1<=x<=100"),
        (("witness",), "no ticket or code given"),
        (("witness", "@/no/such/file"), "No such file"),
        (("witness", "hello"), "ticket"),
    ],
)
def test_usage_errors_print_one_line_and_exit_with_a_nonzero_status(
    arguments: tuple[str, ...], words: str, tmp_path: Path
) -> None:
    data = ("--data", tmp_path / "data") if arguments[0] == "witness" else ()
    result = run(*arguments, *data, env={cli_options.TICKET_VARIABLE: ""})
    assert result.exit_code != 0
    errors = [line for line in result.output.splitlines() if line.startswith("Error")]
    assert len(errors) == 1 and words in errors[0]


def test_a_saved_file_is_read_back(game: Replay, file: Path) -> None:
    assert load_untrusted(file) == game
