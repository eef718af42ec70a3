"""A guest's page moves to another laptop when its own has failed, in Chromium and in WebKit."""

import shutil
import subprocess
from dataclasses import dataclass

import pytest

from failover.rooms.guests.pages import BUILT_IN
from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.browser.support.phones import ENGINES, open_phone, require_engines
from tests.system.network.support.evening import Evening
from tests.system.network.support.namespaces import call_inside, inside, run
from tests.tools.benchmarks.comparison import extract


@pytest.fixture
def play(open_lan, require, tmp_path):
    """Return a function that starts a match with two laptops and one phone for each engine, and runs a story."""

    def play(story, engines, **options):
        require_engines(require, *engines)
        lan = open_lan(3)

        def run_story():
            with Evening(lan, tmp_path) as evening:
                evening.start(0, **options)
                evening.start(1, **options)
                for engine in engines:
                    evening.join(evening.enter_context(open_phone(engine)), evening.status(0)["url"])
                evening.start_match()
                evening.wait_until_safe()
                story(evening)

        call_inside(lan.namespaces[2], run_story)

    return play


def kill_and_reload(evening):
    evening.kill(0)
    evening.check()
    for phone in evening.phones:
        evening.wait_for_move(phone, evening.lan.addresses[1])
        phone.browser.reload()
    evening.tap()
    evening.check()


def test_the_page_moves_to_the_surviving_laptop_and_can_be_reloaded_there(play):
    play(kill_and_reload, ENGINES)


@pytest.mark.long
def test_a_page_that_was_dark_during_the_crash_moves_when_it_is_shown(play):
    def story(evening):
        for phone in evening.phones:
            phone.browser.hide()
        wait_for(lambda: not evening.status(1)["connected"])
        evening.laptops.pop(0).kill()
        for phone in evening.phones:
            phone.browser.show()
            evening.wait_for_move(phone, evening.lan.addresses[1])
        evening.tap()
        evening.check()

    play(story, ENGINES)


# --- pages from a release ---


@pytest.fixture
def released_page(require, tmp_path_factory):
    """The folder with the released built-in page and its failover.js."""
    has_release = subprocess.run(["git", "cat-file", "-e", PREVIOUS], cwd=ROOT, check=False).returncode == 0
    require(has_release, "needs the Git history; run `git fetch --unshallow`")
    return extract(PREVIOUS, tmp_path_factory.mktemp("released")) / "failover/rooms/guests/web"


@pytest.mark.long
def test_a_page_written_for_the_released_client_works_with_the_current_one(play, released_page):
    (released_page / "failover.js").unlink()
    play(kill_and_reload, ENGINES, page=str(released_page))


@pytest.mark.long
def test_the_released_client_works_with_the_current_gateway(play, released_page):
    play(kill_and_reload, ENGINES, library_page=str(released_page))


# --- taps while the page is moving ---


@dataclass(frozen=True)
class Moment:
    """When to tap. WebDriver's commands wait for a navigation to end, so the page has to tap by itself."""

    event: str
    """`ping` is the response to the check that precedes `location.replace`, which then fires `beforeunload`."""
    after_ms: int | None
    """None taps at once, without a timer."""
    page_delay_ms: int = 0


MOMENTS = [
    Moment("ping", 0),
    Moment("beforeunload", 0),
    Moment("beforeunload", 15),
    Moment("beforeunload", 100, page_delay_ms=400),
    Moment("beforeunload", 400, page_delay_ms=400),
]
LAST_MOMENT = Moment("leaving", None)
"""Too late to stop the navigation, or to wait for the first call's response. Only `SCRIPT` has this event."""
MANY_MOMENTS = [
    *(Moment("ping", after_ms) for after_ms in (0, 1, 2, 5)),
    *(Moment("beforeunload", after_ms) for after_ms in (0, 1, 2, 4, 6, 8, 12, 16, 24, 32, 48, 64)),
    *(Moment("beforeunload", after_ms, page_delay_ms=400) for after_ms in (0, 200, *range(396, 440, 4))),
    Moment("beforeunload", 2500, page_delay_ms=3000),
]

TAP_AT_MOMENT = """
const [event, afterMs] = arguments;
const tap = () => {
  // The page may be replaced before the timer fires. Its origin's storage records the taps that did happen.
  const record = (count) => (localStorage.taps = Number(localStorage.taps ?? 0) + count);
  if (window.client) {
    record(2);
    client.send("tap");
    client.send("tap");
    return;
  }
  const button = [...document.querySelectorAll("button")].find((each) => each.innerText === "Tap");
  record(1);
  button.dispatchEvent(new PointerEvent("pointerdown", { bubbles: true }));
  button.click();
};
addEventListener(event, afterMs === null ? tap : () => setTimeout(tap, afterMs), { once: true });

const realFetch = fetch;
let hasSwitched = false;
window.fetch = async (url, options) => {
  const response = await realFetch(url, options);
  if (new URL(url, location).origin !== location.origin) {
    if (hasSwitched && String(url).endsWith("/ping")) dispatchEvent(new Event("ping"));
    hasSwitched ||= String(url).endsWith("/poll");
  }
  return response;
};
"""
TAKE_TAP_COUNT = "const count = Number(localStorage.taps ?? 0); localStorage.taps = 0; return count"

SCRIPTED_PAGE = '<!doctype html><script type="module" src="/script.js"></script><body>'
SCRIPT = """
import { connect } from "/failover.js";

addEventListener("pagehide", () => dispatchEvent(new Event("leaving"))); // before the client's own listener
window.client = connect();
client.on("change", () => (document.body.innerText = JSON.stringify(client.view)));
"""

REFUSE_PHONES = """
table ip refuse {
    chain input {
        type filter hook input priority filter
        meta l4proto tcp reject with tcp reset
    }
}
"""


def force_move(evening):
    """Make the page's laptop refuse phones until the page has moved. That is much quicker than a restart."""
    (phone,) = evening.phones
    number = evening.laptop_of(phone)
    nft = [*inside(evening.lan.namespaces[number]), "nft"]
    run(*nft, "-f", "-", text=REFUSE_PHONES)
    evening.wait_for_move(phone, evening.lan.addresses[1 - number])
    run(*nft, "delete table ip refuse")


def tap_during_moves(evening, moments, delay_file):
    (phone,) = evening.phones
    browser = phone.browser
    is_idle = "return !window.client?.pending && !document.querySelector('[aria-busy]')"
    for moment in moments:
        print(moment)
        former_origin = browser.run("return location.origin")
        delay_file.write_text(str(moment.page_delay_ms / 1000))
        browser.run(TAP_AT_MOMENT, moment.event, moment.after_ms)
        force_move(evening)
        delay_file.unlink()
        browser.until("no pending tap", lambda: browser.run(is_idle))
        # The former page would send the calls that it has stored, and so hide their loss. A style sheet does not.
        url = browser.run("return location.href")
        browser.open(f"{former_origin}/page.css")
        evening.taps[0] += browser.run(TAKE_TAP_COUNT)
        browser.open(url)
        evening.check()
    assert evening.taps[0]
    force_move(evening)  # the calls that the last page has stored must not count again
    browser.until("no pending tap", lambda: browser.run(is_idle))
    evening.check()


@pytest.mark.long
@pytest.mark.parametrize("moments", [MOMENTS, MANY_MOMENTS], ids=["some", "many"])
@pytest.mark.parametrize("engine", ENGINES)
def test_a_tap_counts_once_while_the_page_is_moving(play, tmp_path, engine, moments):
    delay_file = tmp_path / "delay"
    play(
        lambda evening: tap_during_moves(evening, moments, delay_file),
        [engine],
        delay_file=str(delay_file),
        hurries_moves=True,
    )


@pytest.mark.parametrize(
    "moments", [[Moment("beforeunload", 0), LAST_MOMENT], *long(MANY_MOMENTS)], ids=["some", "many"]
)
@pytest.mark.parametrize("engine", ["webkit", *long("chromium")])
def test_two_calls_in_a_row_count_once_each_while_the_page_is_moving(play, tmp_path, engine, moments):
    delay_file = tmp_path / "delay"
    page = tmp_path / "page"
    shutil.copytree(BUILT_IN, page)  # for joining

    def story(evening):
        (page / "index.html").write_text(SCRIPTED_PAGE)
        (page / "script.js").write_text(SCRIPT)
        evening.phones[0].browser.reload()
        evening.check()
        tap_during_moves(evening, moments, delay_file)

    play(story, [engine], page=str(page), delay_file=str(delay_file), hurries_moves=True)
