"""Runs a game that counts taps, with a laptop in each namespace of a `Lan`, and with real browsers as phones."""

from contextlib import ExitStack
from pathlib import Path

from tests.support.waiting import wait_for
from tests.system.browser.support.phones import Phone
from tests.system.network.support.lan import Lan
from tests.system.network.support.namespaces import inside
from tests.system.support.children import Child

NAMES = ("Ann", "Bob", "Cat", "Dan", "Eve")


class Evening(ExitStack):
    """The laptops and phones of one room. Use it in the phones' namespace, where the browsers' drivers listen."""

    def __init__(self, lan: Lan, folder: Path) -> None:
        super().__init__()
        self.lan = lan
        self.folder = folder
        self.ticket = ""
        self.laptops: dict[int, Child] = {}
        """The running laptops, by the number of their namespace."""
        self.phones: list[Phone] = []
        self.taps: list[int] = []
        """How often each phone has tapped."""

    def start(self, number: int, **options: object) -> None:
        """Start or restart a laptop. The options are those of `programs/guest_laptop.py` and of the room."""
        options |= {"name": f"TV{number}", "folder": str(self.folder / str(number)), "ticket": self.ticket}
        child = Child("tests.system.network.programs.guest_laptop", options, inside(self.lan.namespaces[number]))
        self.laptops[number] = self.enter_context(child)
        url = wait_for(lambda: self.status(number)["url"])
        assert url.startswith(options.get("guest_url", f"http://{self.lan.addresses[number]}:"))
        self.ticket = self.ticket or self.status(number)["ticket"]

    def status(self, number: int) -> dict:
        return self.laptops[number].ask("status")

    def join(self, phone: Phone, url: str) -> None:
        """Give the next name and seat to a phone."""
        phone.join(url, NAMES[len(self.phones)])
        self.phones.append(phone)
        self.taps.append(0)

    def start_match(self) -> None:
        wait_for(lambda: len(self.status(0)["connected"]) == len(self.phones))
        self.laptops[0].ask("start")
        self.check()

    def wait_until_safe(self) -> None:
        """Wait until the room would survive the crash of a laptop, if it has several."""
        need = {1: "url", 2: "survives_crash", 3: "failures_survived"}[len(self.laptops)]
        wait_for(lambda: all(self.status(number)[need] for number in self.laptops))

    def tap(self) -> None:
        """Tap once on each phone."""
        for seat, phone in enumerate(self.phones):
            phone.tap("Tap")
            self.taps[seat] += 1

    def check(self) -> None:
        """Wait until every laptop has counted each tap once, and every phone shows its own count and secret."""
        wait_for(
            lambda: all(self.status(number)["view"] == self.taps for number in self.laptops),
            lambda: f"{self.taps} in {[self.status(number) for number in self.laptops]}",
        )
        for phone, name, count in zip(self.phones, NAMES, self.taps, strict=False):
            phone.until_shown(f"secret of {name}")
            phone.until_shown(f"{count} taps")

    def host(self) -> int:
        return wait_for(lambda: [number for number in self.laptops if self.status(number)["is_host"]])[0]

    def laptop_of(self, phone: Phone) -> int:
        """Return the number of the laptop from which a phone has loaded its page."""
        return self.lan.addresses.index(phone.browser.run("return location.hostname"))

    def wait_for_move(self, phone: Phone, host: str) -> None:
        """Wait until a phone shows the match on a page from this IP address or name."""
        script = "return location.hostname === arguments[0] && document.body?.innerText.includes('secret of')"
        phone.browser.until(f"the match on a page from {host}", lambda: phone.browser.run(script, host))

    def kill(self, number: int) -> None:
        """Kill one of several laptops, between two taps on each phone."""
        with ExitStack() as stack:
            for phone in self.phones:
                stack.enter_context(phone.in_use())
            self.tap()
            self.laptops.pop(number).kill()
            self.tap()
