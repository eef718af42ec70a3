"""The samples, exactly as printed, let a player answer every prompt, and end with one line after a mistake.

Each laptop is a network namespace, so both sides of a split can bind a sample's fixed port.
"""

from __future__ import annotations

import re
import shutil
import signal
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support import readme
from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.laptops import start_python
from tests.system.network.support.namespaces import inside
from tests.unit.rooms.support.examples import EXAMPLES

NAMES = ("Ada", "Ben")
WINDOW_AS_TERMINAL = Path(__file__).parent / "programs" / "window_as_terminal.py"
BIDS, _, PLAY, _ = readme.blocks("docs/rooms/tutorial.md")
TAG, TAG_TRIO, TAG_LOOP = readme.blocks("docs/low-level/tutorial.md")
PRINTED = {
    "trio_server.py": readme.TRIO_SERVER,
    "guess.py": readme.GUESS,
    "bumpers/own_server.py": readme.OWN_SERVER,
    "bumpers/ported_loop.py": readme.PORTED_LOOP,
    "gold.py": readme.blocks("docs/hosting/in-process.md")[0],
    "bids.py": BIDS,
    "play.py": PLAY,
    "tag.py": TAG,
    "tag_trio.py": TAG_TRIO,
    "tag_loop.py": TAG_LOOP,
}


@dataclass(frozen=True)
class Sample:
    script: str
    has_window: bool = False
    port: str = ""
    ready: str = ""
    """What each player types to start the match."""
    started: str = ""
    """A pattern that appears once the match is running."""
    move: str = ""
    """What a player types to move, unless the server saves by itself."""
    moved: str = "Confirmed"
    """A pattern that appears once the move has been committed."""


SAMPLES = {
    "trio": Sample("trio_server.py", started=r"Turn \d", moved=r"Turn \d"),
    "guess": Sample("guess.py", started="Guess a number", move="0", moved="Higher"),
    "own-server": Sample("bumpers/own_server.py", has_window=True, started="\nBen\n"),
    "ported-loop": Sample("bumpers/ported_loop.py", has_window=True, started="\nBen\n", move="space"),
    "socket-hosted": Sample("bumpers/socket_hosted.py", has_window=True, port="5555", started="\nBen\n"),
    "bumpers": Sample("bumpers/window.py", has_window=True, ready="return", started="\nBen\n", move="space"),
    "gold": Sample("gold.py", started="(?s)Gold.*Gold", moved="(?s)Gold.*Gold.*Gold"),
    "story": Sample("story/hosted.py", port="5555", started="Story:", move="Once", moved="You wrote"),
    "quiz": Sample("quiz.py", started="What is", move="56", moved="Which planet"),
    "tutorial": Sample("play.py", ready="ready", started="Bid one of", move="5\n5", moved="already bid"),
    "tic-tac-toe": Sample("tic_tac_toe.py", started="1 2 3"),
    "cards": Sample("cards/window.py", has_window=True, ready="r", started=" turn: "),
}
TAKING_TURNS = ("tic-tac-toe", "cards")
"""Only one of the two players can move in these games, so the test cannot split them."""


def samples(*in_ci):
    return [*in_ci, *long(*(name for name in SAMPLES if name not in in_ci))]


class Table(ExitStack):
    """Ada's and Ben's laptops, which run one sample."""

    def __init__(self, lan, folder, sample):
        super().__init__()
        self.lan = lan
        self.sample = sample
        self.folder = shutil.copytree(EXAMPLES, folder / "examples")
        for name, source in PRINTED.items():
            (self.folder / name).write_text(source, encoding="utf-8")
        self.code = ""

    def run(self, laptop, *arguments):
        command = [self.folder / self.sample.script, *filter(None, arguments)]
        if self.sample.has_window:
            command.insert(0, WINDOW_AS_TERMINAL)
        environment = {
            "FAILOVER_ROOMS": str(self.folder / laptop),
            "SDL_VIDEODRIVER": "dummy",
            "SDL_AUDIODRIVER": "dummy",
            "PYGAME_HIDE_SUPPORT_PROMPT": "1",
        }
        # A shell's background job inherits an ignored SIGINT, unlike a program in a player's terminal.
        prefix = [*inside(self.lan.namespaces[NAMES.index(laptop)]), "env", "--default-signal=INT"]
        return self.enter_context(start_python(prefix, command, environment))

    def start(self, name):
        program = self.run(name, name, self.sample.port, self.code)
        self.code = self.code or program.expect(r"[Cc]ode:? (\w{4}-\w{4})")[1]
        return program

    def gather(self):
        ada = self.start("Ada")
        ben = self.start("Ben")
        if self.sample.ready:
            for player in (ben, ada):
                player.expect("In the lobby|Press .* ready")
                player.type(self.sample.ready)
        ada.expect(self.sample.started)
        expect_host(ben, "Ada")
        return ada, ben

    def choose(self, player, label):
        """Type the word or the key that is shown beside a choice. Return the length of the earlier output."""
        answer = player.expect(rf"(\w+)'?: {label}")[1]
        since = len(player.output)
        player.type(answer.lower())
        return since

    def quit(self, player):
        if self.sample.has_window:
            player.type("close")
            assert player.wait(DEADLINE_S) == 0, player.output
        else:
            interrupt(player)

    def move(self, player):
        since = len(player.output)
        if self.sample.move:
            player.type(self.sample.move)
        player.expect(self.sample.moved, since)


def expect_host(player, name, since=0):
    player.expect(rf"Host: {name}|The host is {name}|{name} is (now )?the host", since)


def interrupt(player):
    player.send_signal(signal.SIGINT)
    player.wait(DEADLINE_S)
    assert "Traceback" not in player.output
    assert player.output.endswith("Stopped.\n")


def only_line(program):
    """Wait until a program has failed, and return all that it has printed."""
    assert program.wait(DEADLINE_S) == 1, program.output
    assert len(program.output.splitlines()) == 1, program.output
    return program.output


@pytest.fixture
def table(open_lan, tmp_path, name):
    with Table(open_lan(2), tmp_path, SAMPLES.get(name, Sample(name))) as table:
        yield table


@pytest.mark.parametrize("name", samples("trio"))
def test_a_player_resumes_alone_and_can_end_the_split_that_follows(table, name, observer, relaxed_timing):
    ada, ben = table.gather()
    observer.wait_for_host(voters=2)
    table.quit(ada)
    expect_host(ben, "Ben")
    if name not in TAKING_TURNS:
        table.move(ben)

    # Ben keeps playing where Ada cannot reach him.
    table.lan.drop_incoming(0, {1})
    table.lan.drop_incoming(1, {0})
    ada = table.start("Ada")
    expect_host(ada, "Ada", since=table.choose(ada, "Continue alone"))
    ada.expect(table.sample.started)
    if name in TAKING_TURNS:
        return
    table.move(ada)

    table.lan.drop_incoming(0, ())
    table.lan.drop_incoming(1, ())
    ada.expect("The game has split")
    table.choose(ada, "Keep this game")
    expect_host(ben, "Ada", since=table.choose(ben, "Join the other game"))
    table.quit(ben)
    table.quit(ada)


@pytest.mark.long
@pytest.mark.parametrize("name", ["own-server"])
def test_a_real_time_server_splits_without_any_input(table, observer):
    ada, ben = table.gather()
    pids = [ada.pid, ben.pid]
    generation = observer.wait_for_pair(pids).generation
    table.lan.drop_incoming(0, {1})
    table.lan.drop_incoming(1, {0})
    wait_for(lambda: sum(each.is_host and each.generation != generation for each in observer.reports()) == 2)
    for player in (ada, ben):
        table.move(player)

    table.lan.drop_incoming(0, ())
    table.lan.drop_incoming(1, ())
    ada.expect("The game has split")
    table.choose(ben, "Join the other game")
    observer.wait_for_pair(pids)


@pytest.mark.parametrize("name", samples("guess"))
def test_a_mistake_ends_a_sample_with_one_line(table, relaxed_timing):
    ada = table.start("Ada")
    port = table.sample.port
    assert "Usage" in only_line(table.run("Ben"))
    assert "code" in only_line(table.run("Ben", "Ben", port, table.code[:-1]))
    assert re.search("already|another", only_line(table.start("Ada")))
    interrupt(ada)


@pytest.mark.long
@pytest.mark.parametrize("name", ["trio", "own-server"])
def test_the_code_of_no_game_ends_a_sample_with_one_line(table, relaxed_timing):
    table.start("Ada")
    assert "code" in only_line(table.run("Ben", "Ben", "K7QF-3MDA"))


@pytest.mark.long
@pytest.mark.parametrize("name", ["counter.py", "shared_counter.py", "tag_trio.py", "tag_loop.py"])
def test_a_mistake_ends_a_low_level_sample_with_one_line(table, tmp_path, relaxed_timing):
    ada = table.run("Ada", tmp_path / "ada.db")
    ticket = ada.expect(r"(failover1-\w+)\n")[1]
    assert "ticket" in only_line(table.run("Ben", tmp_path / "ben.db", ticket[:-5]))
    assert "ada.db" in only_line(table.run("Ada", tmp_path / "ada.db"))
    interrupt(ada)
