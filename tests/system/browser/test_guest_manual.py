"""Runs the samples of docs/rooms/phones.md as real programs, and plays them in Chromium."""

import re
import sys
import textwrap
from contextlib import ExitStack

import pytest

from tests.support import readme
from tests.support.paths import ROOT
from tests.system.browser.support.phones import Phone
from tests.system.support.program import Program

pytestmark = [pytest.mark.xdist_group("browser"), pytest.mark.usefixtures("rooms_folder")]

INDEX = """<!doctype html><link rel="icon" href="data:,"><script type="module" src="page.js"></script>
<form><label for="text"></label><input id="text"><button>Send</button></form><output></output>"""


def samples(page):
    return re.findall(r"```(?:python|js)\n(.*?)```", (ROOT / page).read_text(encoding="utf-8"), re.DOTALL)


FOR_GUESS, FOR_BIDS, SCREEN, SCRIPT = samples("docs/rooms/phones.md")
BIDS, _, PLAY, _ = samples("docs/rooms/tutorial.md")


def with_lines(program, lines):
    """Insert lines into the game's class, and import `action`."""
    program = program.replace("from failover.rooms import ", "from failover.rooms import action, ")
    return program.replace("    @move\n", textwrap.indent(lines, "    ") + "\n    @move\n", 1)


@pytest.fixture
def run(tmp_path):
    """Return a function that starts a program, and returns it with the address that it prints."""
    with ExitStack() as stack:

        def run(source):
            (tmp_path / "main.py").write_text(source)
            command = [sys.executable, "-u", "-W", "error", "main.py"]
            program = stack.enter_context(Program(*command, cwd=tmp_path))
            program.type("Ada", "")
            return program, program.next_line(r"http://\S+")[0]

        yield run


@pytest.fixture
def phone(browser):
    phone = Phone(browser)
    yield phone
    browser.open("about:blank")
    assert phone.errors() == []


def find_secret(phone, field, button, output):
    low, high = 1, 100
    while True:
        phone.browser.run("document.querySelector(arguments[0]).textContent = ''", output)
        phone.fill(field, str(guess := (low + high) // 2))
        phone.tap(button)
        phone.browser.until("an answer", lambda: phone.browser.text(output))
        if (answer := phone.browser.text(output)).startswith("Correct"):
            return answer
        low, high = (guess + 1, high) if answer == "Higher." else (low, guess - 1)


def bid(phone, card):
    """Bid a card, and wait until the page has removed it.

    Until then, the page still shows the other cards of this round, and the game would reject a tap on one.
    """
    label = f"Bid {card}"
    phone.tap(label)
    phone.browser.until(f"no button {label!r}", lambda: label not in phone.browser.text("#actions"))


def test_the_guessing_game_needs_only_guests_and_actions(run, phone):
    _, url = run(with_lines(readme.GUESS, FOR_GUESS))
    phone.join(url, "Ben")
    assert find_secret(phone, "Number (1 to 100)", "Guess", "#log ul") == "Correct! Winners so far: Ben"
    phone.browser.until_text("#view", "Ben")
    assert "secret" not in phone.browser.text("body").lower() and phone.layout_flaws() == []


def test_the_tutorial_game_needs_only_guests_and_actions(run, phone, tmp_path):
    (tmp_path / "bids.py").write_text(with_lines(BIDS, FOR_BIDS))
    ada, url = run(PLAY)
    phone.join(url, "Ben")
    phone.tap("Ready")
    ada.type("/ready")
    for card in range(1, 6):
        phone.until_shown(f"Bid {card}")
        assert phone.layout_flaws() == []
        bid(phone, card)
        ada.next_line("^Bid one of")
        ada.type(str(card - 1 or 5))
    phone.browser.until_text("#result", "Ben")


def test_a_shared_screen_hosts_a_guest_and_a_random_bot(run, phone, tmp_path):
    (tmp_path / "bids.py").write_text(with_lines(BIDS, FOR_BIDS))
    screen, url = run(SCREEN)
    phone.join(url, "Ben")
    phone.tap("Add bot")
    phone.tap("Start now")
    for card in range(1, 6):
        bid(phone, card)
    screen.next_line("^Winners:")
    assert (tmp_path / "join.png").read_bytes().startswith(b"\x89PNG")


def test_an_own_page_plays_the_guessing_game(run, phone, tmp_path):
    (tmp_path / "page").mkdir()
    (tmp_path / "page" / "index.html").write_text(INDEX)
    (tmp_path / "page" / "page.js").write_text(SCRIPT)
    _, url = run(with_lines(readme.GUESS, 'guests, guest_page = True, "page"\n'))
    phone.browser.open(url)
    phone.fill("Your name", "Ben")
    phone.tap("Send")
    assert find_secret(phone, "Your guess", "Send", "output") == "Correct! Winners so far: Ben"
