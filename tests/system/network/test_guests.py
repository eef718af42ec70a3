"""Phones in real Chromium play through laptops that are killed, frozen and restarted.

The browsers have a network namespace of their own, so that their pages are not a secure context, and each laptop
is another origin.
"""

from __future__ import annotations

import re
import shutil
import signal
from contextlib import ExitStack

import pytest

from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.browser.support.phones import open_phone
from tests.system.network.support.lan import Lan
from tests.system.network.support.namespaces import NoLab, call_inside, check_machine, inside
from tests.system.support.children import Child

NAMES = ("Ann", "Bob", "Cat", "Dan", "Eve")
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


class Evening(ExitStack):
    def __init__(self, lan, folder):
        super().__init__()
        self.lan, self.folder, self.ticket = lan, folder, ""
        self.laptops, self.phones, self.taps = {}, [], []

    def start(self, number):
        options = {"name": f"TV{number}", "folder": str(self.folder / str(number)), "ticket": self.ticket}
        child = Child("tests.system.processes.programs.guest_screen", options, inside(self.lan.namespaces[number]))
        self.laptops[number] = self.enter_context(child)
        assert wait_for(lambda: self.status(number)["url"]).startswith(f"http://{self.lan.addresses[number]}:")
        self.ticket = self.ticket or self.status(number)["ticket"]

    def status(self, number):
        return self.laptops[number].ask("status")

    def begin(self, laptops, guests):
        for number in range(laptops):
            self.start(number)
        for seat, name in enumerate(NAMES[:guests]):
            phone = self.enter_context(open_phone())
            phone.browser.run_on_each_page(SPY)
            phone.join(self.status(seat % laptops)["url"], name)
            assert not phone.browser.run("return isSecureContext")
            self.phones.append(phone)
        self.taps = [0] * guests
        wait_for(lambda: len(self.status(0)["connected"]) == guests)
        self.laptops[0].ask("start")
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
        need = {1: "url", 2: "survives_crash", 3: "failures_survived"}[len(running)]
        wait_for(lambda: all(self.status(number)[need] for number in self.laptops))
        for phone in self.phones:
            phone.browser.run("window.isBusy = true")

    def tap(self):
        for seat, phone in enumerate(self.phones):
            phone.tap("Tap")
            self.taps[seat] += 1

    def check(self):
        for phone, name, count in zip(self.phones, NAMES, self.taps, strict=False):
            phone.until_shown(f"secret of {name}")
            phone.until_shown(f"{count} taps")
        wait_for(
            lambda: all(self.status(number)["view"] == self.taps for number in self.laptops),
            lambda: f"{self.taps} in {[self.status(number) for number in self.laptops]}",
        )

    def host(self):
        return wait_for(lambda: [number for number in self.laptops if self.status(number)["is_host"]])[0]

    def laptop_of(self, phone):
        return self.lan.addresses.index(phone.browser.run("return location.hostname"))

    def kill(self, number):
        self.tap()
        self.laptops.pop(number).kill()
        self.tap()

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
    evening.kill(0)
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


@pytest.mark.parametrize("story", [three_laptops, *long(two_laptops, one_laptop, unplugged_laptops)])
def test_every_tap_counts_once_and_every_guest_keeps_their_seat_and_their_secret(story, tmp_path, require):
    require(shutil.which("chromedriver") is not None, "needs Debian's chromium and chromium-driver")
    lan = Lan(4)

    def play():
        with Evening(lan, tmp_path) as evening:
            story(evening)
            evening.finish()

    try:
        try:
            check_machine()
            lan.open()
        except (NoLab, RuntimeError) as error:
            require(False, f"cannot create network namespaces on this computer: {error}")
        call_inside(lan.namespaces[3], play)
    finally:
        lan.close()
