"""One scenario, played through a real window and through a real terminal, which must behave alike."""

import pytest

from demo_game.client.client import REMOVED, Client
from demo_game.client.config import SessionConfig, lobby_setup_commands
from demo_game.client.seat import KICKED
from demo_game.rules.bots import Skill
from demo_game.table.commands import Kick, Rematch, Start, Surrender
from demo_game.table.table import Phase
from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.processes.support.hexhold_terminal import Terminal

# If `InWindow` were the first to request the shared display, that would be killed as this test's leftover process.
pytestmark = pytest.mark.usefixtures("display", "blank_windows", "relaxed_timing")


class InWindow:
    def __init__(self, request, folder):
        self._screen, self._data = request.getfixturevalue("screen"), str(folder / "data")

    def start(self, *arguments):
        self._window = self._screen.open("Ben", *arguments, "--data", self._data, "--bind", "127.0.0.1")

    def sees(self, text):
        self._window.sees_words(text)

    def sit(self):
        self._window.click("sit")

    def say(self, text):
        self._window.see(lambda f: f["scene"] == "lobby" and f["table"]["place"] >= 0, "a seat in the lobby")
        self._window.click("chat")
        self._window.type(text)
        self._window.keys("Return")

    def lose_power(self):
        self._window.lose_power()

    def has_left_the_game(self):
        self._window.sees_scene("menu")


class InTerminal(Terminal):
    def __init__(self, request, folder):
        super().__init__(folder, "Ben")
        request.addfinalizer(self.kill)

    def sit(self):
        self.type("sit")

    def say(self, text):
        self.type(f"say {text}")

    def has_left_the_game(self):
        assert self.process.wait(DEADLINE_S) == 0


@pytest.fixture
def ada(tmp_path):
    setup = lobby_setup_commands(3, 0, 0, 30, (Skill.EASY,))
    config = SessionConfig("Ada", tmp_path / "Ada", create=True, bind="127.0.0.1", setup_commands=setup)
    client = Client(config, lambda: None)
    yield client
    client.close()
    client.wait_closed(DEADLINE_S)


@pytest.mark.parametrize("front_end", [InTerminal, *long(InWindow)])
def test_a_player_joins_late_is_kicked_loses_power_rejoins_and_is_removed(front_end, ada, request, tmp_path):
    def until(condition, what):
        return wait_for(lambda: (ada.poll(), condition())[1], what)

    def ask(command):
        ada.ask(command)
        until(lambda: ada.is_idle, f"the reply to {command}")

    def bens_seat():
        return next((seat for seat in ada.table.seats if seat.name == "Ben"), None)

    def ben_says(text):
        ben.say(text)
        until(lambda: any(line.text == text for line in ada.table.lines), f"Ben's message {text!r}")

    until(lambda: ada.is_idle and ada.lasting_ticket, "the lobby")
    ask(ada.ready())
    ask(Start())
    until(lambda: ada.table.phase is Phase.PLAY, "the game to start")

    # A latecomer watches the game, and gets a seat in the next lobby without asking.
    ben = front_end(request, tmp_path)
    ben.start("join", ada.lasting_ticket)
    ben.sees("Round 1")
    ask(Surrender())
    until(lambda: ada.table.phase is Phase.OVER, "the game to end")
    ask(Rematch())
    seat = until(bens_seat, "Ben to take a seat")
    ben_says("in the lobby")

    # A kicked player stays a spectator until they ask for a seat.
    ask(Kick(seat.colour))
    ben.sees(KICKED)
    assert bens_seat() is None
    ben.sit()
    until(bens_seat, "Ben to take a seat again")

    # The game continues without a player who lost power, whose member is therefore superseded when it returns.
    until(lambda: sum(each.votes for each in ada.status.members) == 2, "Ben to become a voter")
    ben_says("about to lose power")
    ben.lose_power()
    until(lambda: ada.host_changes.quorum, "the loss of the quorum")
    ada.continue_alone()
    until(lambda: ada.is_host and bens_seat().away_ms, "Ada to continue alone")
    ben.start("join")
    ben.sees("You joined the other game. No moves were lost.")
    ben_says("back in my seat")
    assert not bens_seat().away_ms and len(ada.table.seats) == 3

    revoked = ada.lasting_ticket
    ada.remove(seat.member)
    until(lambda: ada.lasting_ticket not in ("", revoked), "a new ticket")
    until(lambda: ada.table.seat_of(seat.member, 0) < 0, "Ben's seat to be free")
    ben.sees(REMOVED)
    ben.has_left_the_game()
