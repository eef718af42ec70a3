"""A minimal W3C WebDriver client (JSON over HTTP) that drives a real Chromium. `webkit` adds WebKitGTK."""

import base64
import json
import os
import re
import subprocess
import urllib.error
import urllib.request
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from tests.support.waiting import DEADLINE_S, wait_for

ELEMENT = "element-6066-11e4-a52e-4f735466cecf"  # the protocol's JSON key for an element reference
ARGUMENTS = (
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup",  # two hidden pages that cost CPU time
)
# The first tab loads a search engine's page. Without a DNS server, that blocks the browser for ten seconds.
_RESOLVER_RULES = "MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.*, EXCLUDE 10.*, EXCLUDE 192.168.*"
_FIND_BUTTON = """
const [within, words] = arguments;
const isReady = (each) => each.checkVisibility() && !each.matches("[aria-busy], form[aria-busy] *, .settling *");
const buttons = [...(document.querySelector(within)?.querySelectorAll("button") ?? [])];
return buttons.find((each) => [each.innerText.trim(), each.ariaLabel].includes(words) && isReady(each)) ?? null;
"""


class Browser(ABC):
    """A WebDriver session with one window, in any engine."""

    def __init__(self, driver: str, capabilities: dict[str, object]) -> None:
        self._url = driver
        session = self._ask("POST", "/session", {"capabilities": {"alwaysMatch": capabilities}})
        self._url += f"/session/{session['sessionId']}"

    @abstractmethod
    def look_like(self, width: int, height: int, *, is_dark: bool = False, is_phone: bool = False) -> None:
        """Give the page a screen size, and a light or dark color scheme."""

    @abstractmethod
    def picture(self, path: Path) -> None:
        """Save a screenshot as a PNG file."""

    def hide(self) -> None:
        """Hide the page, as a phone does when its screen goes dark. Scripts can still inspect the page."""
        self._ask("POST", "/window/minimize")
        self.until("a hidden page", lambda: self.run("return document.hidden"))

    def show(self) -> None:
        """Undo `hide`."""
        self._ask("POST", "/window/rect", {})
        self.until("a visible page", lambda: self.run("return !document.hidden"))

    def close_tab(self) -> None:
        """Close the page's tab, and continue in a blank one."""
        blank = self._ask("POST", "/window/new")["handle"]
        self._ask("DELETE", "/window")
        self._ask("POST", "/window", {"handle": blank})

    def _ask(self, method: str, path: str, body: object = None) -> Any:
        data = None if method == "GET" else json.dumps(body or {}).encode()
        request = urllib.request.Request(
            self._url + path, data, {"content-type": "application/json"}, method=method
        )
        try:
            with urllib.request.urlopen(request, timeout=DEADLINE_S) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            with error:
                raise AssertionError(json.load(error)["value"]["message"]) from None

    def open(self, url: str) -> None:
        """Load a page."""
        self._ask("POST", "/url", {"url": url})

    def reload(self) -> None:
        """Press the reload button."""
        self._ask("POST", "/refresh")

    def back(self) -> None:
        """Press the back button."""
        self._ask("POST", "/back")

    def run(self, script: str, *arguments: object) -> Any:
        """Run a script in the page and return its result."""
        return self._ask("POST", "/execute/sync", {"script": script, "args": arguments})

    def text(self, selector: str) -> str:
        """Return the visible text of the first matching element, or "" if there is none."""
        return self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def until(self, what: str, condition: Callable[[], object]) -> None:
        """Wait until `condition` holds. On timeout, report `what` and the text of the page."""

        def holds() -> object:
            try:
                return condition()
            except AssertionError as error:
                if not re.search("unloaded|navigat|detached|execution context", str(error)):
                    raise
                return False  # the page was replaced during the check

        wait_for(holds, lambda: f"{what}; the page shows: {self.text('body')}")

    def until_text(self, selector: str, part: str) -> None:
        """Wait until the text of the matching element contains `part`."""
        self.until(f"{selector} has {part!r}", lambda: part in self.text(selector))

    def click(self, words: str, within: str = "body") -> None:
        """Wait for a visible button labeled `words` that is not busy with an earlier click, and click it."""

        def try_click() -> bool:
            element = self.run(_FIND_BUTTON, within, words)
            if element is None:
                return False
            try:
                # The driver would not scroll to a button that a sticky header covers.
                self.run("arguments[0].scrollIntoView({block: 'center'})", element)
                self._ask("POST", f"/element/{element[ELEMENT]}/click")
            except AssertionError as error:
                if not re.search("stale element|click intercepted", str(error)):
                    raise
                return False  # the page was redrawn between the two calls
            return True

        self.until(f"a button {words!r} in {within}", try_click)

    def type(self, selector: str, text: str) -> None:
        """Replace the contents of an input field by typing `text`."""
        element = self._ask("POST", "/element", {"using": "css selector", "value": selector})[ELEMENT]
        self._ask("POST", f"/element/{element}/clear")
        self._ask("POST", f"/element/{element}/value", {"text": text})

    def press(self, keys: str) -> None:
        """Type into whichever element has the focus."""
        element = self._ask("GET", "/element/active")[ELEMENT]
        self._ask("POST", f"/element/{element}/value", {"text": keys})

    def choose(self, selector: str, value: str) -> None:
        """Select a value in a drop-down list."""
        script = "const list = document.querySelector(arguments[0]); list.value = arguments[1];"
        self.run(script + "list.dispatchEvent(new Event('change', {bubbles: true}))", selector, value)

    def close(self) -> None:
        """End the session, which closes the browser."""
        self._ask("DELETE", "")


class Chromium(Browser):
    """A headless Chromium, with the operations that need its DevTools protocol."""

    def __init__(self, driver: str, arguments: Sequence[str], *, accepts_any_certificate: bool = False) -> None:
        capabilities = {
            "goog:chromeOptions": {"args": list(arguments), "binary": "/usr/bin/chromium"},
            "goog:loggingPrefs": {"browser": "ALL"},
            "acceptInsecureCerts": accepts_any_certificate,
        }
        super().__init__(driver, capabilities)

    def reset(self) -> None:
        """Replace the tab with a blank one, which has no history, stored data, emulation or console errors."""
        history = self._command("Page.getNavigationHistory")["entries"]
        origins = {match[0] for entry in history if (match := re.match("https?://[^/]+", entry["url"]))}
        self.close_tab()
        for origin in origins:  # a later test may get the same port
            self._command("Storage.clearDataForOrigin", origin=origin, storageTypes="all")
        self.complaints()  # only now, because the old page could log more for as long as it was open

    def run_on_each_page(self, script: str) -> None:
        """Run a script in every page that is loaded from now on, before the page's own scripts."""
        self._command("Page.addScriptToEvaluateOnNewDocument", source=f"{{{script}}}")

    def mouse(self, event: str, x: float, y: float) -> None:
        """Send "mousePressed" or "mouseReleased" for the left button at a position in the window."""
        self._command("Input.dispatchMouseEvent", type=event, x=x, y=y, button="left", clickCount=1)

    def complaints(self) -> list[str]:
        """Return the errors logged to the browser's console since the last call."""
        entries = self._ask("POST", "/se/log", {"type": "browser"})
        return [entry["message"] for entry in entries if entry["level"] == "SEVERE"]

    def look_like(self, width: int, height: int, *, is_dark: bool = False, is_phone: bool = False) -> None:
        """Emulate a screen size and a light or dark color scheme. A phone obeys the page's viewport tag."""
        self._command(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=is_phone
        )
        scheme = {"name": "prefers-color-scheme", "value": "dark" if is_dark else "light"}
        self._command("Emulation.setEmulatedMedia", features=[scheme])

    def picture(self, path: Path) -> None:
        """Save a screenshot of the whole page."""
        data = self._command("Page.captureScreenshot", captureBeyondViewport=True)["data"]
        path.write_bytes(base64.b64decode(data))

    def _command(self, name: str, **parameters: object) -> Any:
        return self._ask("POST", "/goog/cdp/execute", {"cmd": name, "params": parameters})


@contextmanager
def open_browser(sites: Mapping[str, str] | None = None) -> Iterator[Chromium]:
    """Run a headless Chromium with a temporary profile for the duration of the block.

    `sites` maps host names to IP addresses. With any, the browser also accepts self-signed certificates.
    """
    rules = [*(f"MAP {name} {ip}" for name, ip in (sites or {}).items()), _RESOLVER_RULES]
    with TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        arguments = [*ARGUMENTS, f"--user-data-dir={profile}", f"--host-resolver-rules={', '.join(rules)}"]
        if os.geteuid() == 0:
            arguments.append("--no-sandbox")
        command = ("/usr/bin/chromedriver", "--port=0")
        driver = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        try:
            assert driver.stdout is not None
            line = next(line for line in driver.stdout if "started successfully on port" in line)
            port = line.rstrip().rstrip(".").rpartition(" ")[2]
            browser = Chromium(f"http://127.0.0.1:{port}", arguments, accepts_any_certificate=bool(sites))
            try:
                yield browser
            finally:
                browser.close()
        finally:
            driver.terminate()
            driver.wait()
            driver.stdout.close()
