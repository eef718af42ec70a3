"""Runs the samples, exactly as printed, on laptops that are network namespaces."""

import shutil
import signal
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from tests.support import readme
from tests.support.waiting import DEADLINE_S
from tests.system.network.support.laptops import start_python
from tests.system.network.support.namespaces import inside
from tests.unit.rooms.support.examples import EXAMPLES

NAMES = ("Ada", "Ben", "Cyn")
PROGRAMS = Path(__file__).parents[1] / "programs"
WINDOW_AS_TERMINAL = PROGRAMS / "window_as_terminal.py"
READY = "click Ready"
BIDS, _, PLAY, _ = readme.blocks("docs/rooms/tutorial.md")
TAG, TAG_TRIO, TAG_LOOP = readme.blocks("docs/low-level/tutorial.md")
PRINTED = {
    "server.py": readme.SCRIPT_SERVER,
    "client.py": readme.SCRIPT_CLIENT,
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
    ready: str = ""
    """What each player types to start the match."""
    started: str = ""
    """A pattern that appears once the match is running."""
    move: str = ""
    """What a player types to move, unless the server saves by itself."""
    moved: str = "Confirmed"
    """A pattern that appears once the move has been committed."""


SAMPLES = {
    "script": Sample("client.py", started="Gold", moved="(?s)Gold.*Gold.*Gold"),
    "trio": Sample("trio_server.py", started=r"Turn \d", moved=r"Turn \d"),
    "guess": Sample("guess.py", started="Guess a number", move="0", moved="Higher"),
    "own-server": Sample("bumpers/own_server.py", has_window=True, started="\nBen\n"),
    "ported-loop": Sample("bumpers/ported_loop.py", has_window=True, ready=READY, started="\nBen\n", move="space"),
    "bumpers": Sample("bumpers/window.py", has_window=True, ready=READY, started="\nBen\n", move="space"),
    "gold": Sample("gold.py", started="(?s)Gold.*Gold", moved="(?s)Gold.*Gold.*Gold"),
    "quiz": Sample("quiz.py", started="What is", move="56", moved="Which planet"),
    "tutorial": Sample("play.py", ready="/ready", started="Bid one of", move="5\n5", moved="already bid"),
    "tic-tac-toe": Sample("tic_tac_toe.py", started="1 2 3"),
    "cards": Sample("cards/window.py", has_window=True, ready=READY, started=" turn: "),
}


class Table(ExitStack):
    """The players' laptops, which run one sample."""

    def __init__(self, lan, folder, sample):
        super().__init__()
        self.lan = lan
        self.sample = sample
        self.folder = shutil.copytree(EXAMPLES, folder / "examples")
        for name, source in PRINTED.items():
            (self.folder / name).write_text(source, encoding="utf-8")
        self.code = ""
        self.wrappers = []
        """Programs that run the rest of their command line, after adding probes."""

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
        return self.enter_context(start_python(prefix, [*self.wrappers, *command], environment))

    def enter(self, laptop, name, code):
        """Run the sample, and give it a name and a code, which is empty for a new game."""
        program = self.run(laptop)
        if self.sample.has_window:
            program.type(f"open {name} {code}")
        else:
            program.type(name, code)
        return program

    def start(self, name):
        program = self.enter(name, name, self.code)
        self.code = self.code or program.expect(r"(?:[Cc]ode:? |\n)(\w{4}-\w{4})\s")[1]
        return program

    def gather(self):
        ada = self.start("Ada")
        ben = self.start("Ben")
        if self.sample.ready:
            for player in (ben, ada):
                player.expect("In the lobby|Lobby .*Ben")
                player.type(self.sample.ready)
        ada.expect(self.sample.started)
        expect_host(ben, "Ada")
        return ada, ben

    def choose(self, player, label):
        """Click on a choice, or type the word that is shown beside it. Return the length of the earlier output."""
        if self.sample.has_window:
            player.expect(label)
            answer = f"click {label}"
        else:
            answer = player.expect(rf"(/?\w+)'?: {label}")[1].lower()
        since = len(player.output)
        player.type(answer)
        return since

    def refusal(self, program):
        """Wait until the sample has failed to open a game, and return the sentence that the player sees."""
        if self.sample.has_window:
            sentence = program.expect(r"Join Paste (?!Connecting|Or continue)([^\n]*\.)")[1]
        else:
            sentence = program.expect(r"(?s)\.\.\.\n([^\n]+)\n.*Enter a code")[1]
        assert program.poll() is None, "the player can try again"
        self.interrupt(program)
        return sentence

    def interrupt(self, player):
        assert player.stop(signal.SIGINT) == 0, player.output
        assert "Traceback" not in player.output

    def quit(self, player):
        if self.sample.has_window:
            player.type("close")
            assert player.wait(DEADLINE_S) == 0, player.output
        else:
            self.interrupt(player)

    def move(self, player):
        since = len(player.output)
        if self.sample.move:
            player.type(self.sample.move)
        player.expect(self.sample.moved, since)


def expect_host(player, name, since=0):
    player.expect(rf"Host: {name}|The host is {name}|{name} is (now )?the host", since)


def only_line(program):
    """Wait until a program has failed, and return all that it has printed."""
    assert program.wait(DEADLINE_S) == 1, program.output
    assert len(program.output.splitlines()) == 1, program.output
    return program.output


def interrupt(player):
    player.send_signal(signal.SIGINT)
    player.wait(DEADLINE_S)
    assert "Traceback" not in player.output
    assert player.output.endswith("Stopped.\n")
