"""Phones in real Chromium play through laptops that are killed, frozen and restarted.

The browsers have a network namespace of their own, so that their pages are not a secure context, and each laptop
is another origin.
"""

import re
import signal

import pytest

from tests.support.waiting import wait_for
from tests.system.browser.support.phones import open_phone, require_engines
from tests.system.network.support.evening import NAMES, Evening
from tests.system.network.support.namespaces import call_inside

SPY = """
const realFetch = fetch, seen = new Set();
window.fetch = async (...request) => {
  const response = await realFetch(...request);
  response.clone().text().then((text) => {
    for (const [secret] of text.matchAll(/secret of \\w+/g)) {
      if (!seen.has(secret)) console.error(secret);
      seen.add(secret);
    }
  }, () => {});
  return response;
};
setInterval(() => window.isBusy && dispatchEvent(new Event("keydown")), 50);
"""
"""Logs the secrets in all responses. While `isBusy` is set, the page sees a player who is using it."""


class SpiedEvening(Evening):
    def begin(self, laptops, guests):
        for number in range(laptops):
            self.start(number)
        for seat in range(guests):
            phone = self.enter_context(open_phone())
            phone.browser.run_on_each_page(SPY)
            self.join(phone, self.status(seat % laptops)["url"])
            assert not phone.browser.run("return isSecureContext")
        self.start_match()
        self.settle()

    def settle(self):
        """Wait until the laptops can survive a failure, and every page has moved to a running one."""
        running = {self.lan.addresses[number] for number in self.laptops}
        for phone in self.phones:
            phone.browser.run("window.isBusy = false")
        for phone in self.phones:
            phone.browser.until(
                "a running origin", lambda p=phone: p.browser.run("return location.hostname") in running
            )
        self.check()
        self.wait_until_safe()
        for phone in self.phones:
            phone.browser.run("window.isBusy = true")

    def freeze(self, number):
        """Freeze a laptop, and tap. The frozen computer accepts the calls, and reads them when it thaws."""
        frozen = self.laptops.pop(number)
        frozen.signal(signal.SIGSTOP)
        self.tap()

        def thaw():
            frozen.signal(signal.SIGCONT)
            self.laptops[number] = frozen

        return thaw

    def reload(self):
        for phone in self.phones:
            phone.browser.reload()
        self.settle()

    def finish(self):
        self.tap()
        self.check()
        for phone, name in zip(self.phones, NAMES, strict=False):
            assert set(re.findall(r"secret of (\w+)", " ".join(phone.errors()))) == {name}


def three_laptops(evening):
    evening.begin(3, 5)
    evening.kill(victim := evening.host())
    evening.settle()
    evening.reload()  # the pages that came from the killed laptop have moved
    evening.start(victim)
    evening.settle()
    thaw = evening.freeze(evening.laptop_of(evening.phones[0]))
    evening.settle()
    thaw()
    evening.settle()
    ann = evening.phones[0]
    for number in evening.laptops:  # scanning any laptop's code again
        ann.browser.open(evening.status(number)["url"])
        ann.until_shown("secret of Ann")
    ann.browser.open("about:blank")
    ann.browser.back()
    evening.settle()


def two_laptops(evening):
    evening.begin(2, 5)
    evening.kill(victim := evening.host())
    evening.settle()
    evening.start(victim)
    evening.settle()
    thaw = evening.freeze(evening.laptop_of(evening.phones[0]))
    evening.phones[0].until_shown("aused")
    thaw()
    evening.settle()


def one_laptop(evening):
    evening.begin(1, 5)
    evening.laptops.pop(0).kill()
    evening.tap()
    evening.phones[0].until_shown("Reconnecting")
    evening.start(0)
    evening.settle()
    thaw = evening.freeze(0)
    evening.phones[0].until_shown("Reconnecting")
    thaw()
    evening.check()
    evening.reload()


def unplugged_laptops(evening):
    """An unplugged computer refuses no connection, so the phones have only their timeouts."""
    evening.begin(3, 5)
    for _ in range(4):
        number = evening.laptop_of(evening.phones[0])
        evening.tap()
        evening.lan.cut(number)
        unplugged = evening.laptops.pop(number)
        evening.tap()
        evening.settle()
        evening.lan.mend(number)
        evening.laptops[number] = unplugged
        evening.settle()


@pytest.mark.long
@pytest.mark.parametrize("story", [three_laptops, two_laptops, one_laptop, unplugged_laptops])
def test_every_tap_counts_once_and_every_guest_keeps_their_seat_and_their_secret(
    story, tmp_path, require, open_lan
):
    require_engines(require, "chromium")
    lan = open_lan(4)

    def play():
        with SpiedEvening(lan, tmp_path) as evening:
            story(evening)
            evening.finish()

    call_inside(lan.namespaces[3], play)


def test_a_phone_stays_in_its_own_copy_of_a_split_game(tmp_path, require, lan):
    require_engines(require, "chromium")
    home, other, phones = range(3)

    def split(evening):
        """Let both laptops continue, so that the one that served the page lacks the phone's tap."""
        lan.cut(home)
        for number, laptop in evening.laptops.items():
            wait_for(lambda number=number: evening.status(number)["is_paused"])
            laptop.ask("continue_alone")
        evening.laptops.pop(home).ask("kick", name="Ann")  # this counts as play
        evening.tap()
        evening.check()
        lan.mend(home)

    def play():
        with Evening(lan, tmp_path) as evening:
            evening.start(home)
            evening.start(other)
            phone = evening.enter_context(open_phone())
            evening.join(phone, evening.status(home)["url"])
            evening.start_match()
            evening.wait_until_safe()
            with phone.in_use():
                split(evening)
                phone.until_shown("The game has split")
                lan.drop_incoming(other, {phones})
                phone.until_shown("Reconnecting")
                lan.drop_incoming(other, ())
                evening.tap()
                evening.check()
            evening.wait_for_move(phone, lan.addresses[other])
            evening.check()

    call_inside(lan.namespaces[phones], play)


@pytest.mark.long
@pytest.mark.parametrize("plays_in_both", [False, True])
def test_a_phone_keeps_track_of_which_copy_has_its_latest_move(plays_in_both, tmp_path, require, lan):
    require_engines(require, "chromium")
    home, other, phones = range(3)

    def split(evening):
        """Let both laptops continue, and return when only the phone's own laptop has its tap."""
        lan.drop_incoming(home, {other})
        lan.drop_incoming(other, {home, phones})
        for number, laptop in evening.laptops.items():
            wait_for(lambda number=number: evening.status(number)["is_paused"])
            laptop.ask("continue_alone")
        del evening.laptops[other]
        evening.tap()
        evening.check()
        lan.drop_incoming(other, {home})

    def play_in_other_copy(phone):
        """The first copy notices that it lacks this tap only if the new page has not reused a call number."""
        phone.browser.reload()
        phone.tap("Tap")
        phone.until_shown("1 taps")
        phone.browser.until(
            "no notice", lambda: phone.browser.run("return !document.body.innerText.includes('copy')")
        )
        lan.drop_incoming(home, {other})
        lan.drop_incoming(other, {home, phones})
        phone.until_shown("lacks your latest moves")

    def play():
        with Evening(lan, tmp_path) as evening:
            evening.start(home)
            evening.start(other)
            phone = evening.enter_context(open_phone())
            evening.join(phone, evening.status(home)["url"])
            evening.start_match()
            evening.wait_until_safe()
            split(evening)
            lan.drop_incoming(home, {other, phones})
            evening.wait_for_move(phone, lan.addresses[other])
            phone.until_shown("A missing computer may")
            if plays_in_both:
                play_in_other_copy(phone)
                return
            with phone.in_use():
                lan.drop_incoming(home, {other})
                evening.check()
                evening.tap()
                evening.check()

    call_inside(lan.namespaces[phones], play)
