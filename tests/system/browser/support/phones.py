"""Plays as a guest in a phone-sized Chromium or WebKit."""

import re
import shutil
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from tests.system.browser.support import webkit
from tests.system.browser.support.webdriver import Browser, open_browser

ENGINES = ("chromium", "webkit")
WIDTH, HEIGHT = 360, 740
TOUCH_TARGET_PX = 44

_FIND_FIELD = """
const label = [...document.querySelectorAll("label")]
  .find((each) => each.checkVisibility() && each.innerText.trim().startsWith(arguments[0]));
if (!label) return false;
document.querySelector("[data-found]")?.removeAttribute("data-found");
label.control.setAttribute("data-found", "");
return true;
"""
_PASTE = """
const field = document.querySelector(arguments[0]);
field.focus();
field.select();
document.execCommand("insertText", false, arguments[1]);
"""
_TAP_ON_SIGHT = """
const selector = arguments[0];
window.tapped = null;
const observer = new MutationObserver(() => {
  const button = document.querySelector(selector);
  if (!button?.checkVisibility()) return;
  observer.disconnect();
  button.scrollIntoView({ block: "center" });
  const box = button.getBoundingClientRect();
  const target = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2);
  window.tapped = target.closest("button")?.innerText ?? "nothing";
  target.click();
});
observer.observe(document.body, { subtree: true, childList: true, attributes: true });
"""
_FIND_FLAWS = """
const [width, target] = arguments;
const flaws = document.documentElement.scrollWidth > width ? ["the page scrolls sideways"] : [];
for (const control of document.querySelectorAll("button, input, select, textarea, a")) {
  if (!control.checkVisibility()) continue;
  const box = (control.type === "checkbox" ? control.labels[0] ?? control : control).getBoundingClientRect();
  const isField = !control.matches("button, a");
  const name = control.ariaLabel || (isField ? control.labels[0] : control)?.innerText.trim();
  if (!name) flaws.push(`${control.outerHTML} has no label`);
  if (Math.min(box.width, box.height) < target) flaws.push(`${name} is too small to tap`);
  if (isField && parseFloat(getComputedStyle(control).fontSize) < 16) flaws.push(`${name} makes iOS zoom in`);
}
return flaws;
"""


class Phone:
    """Operates a page through its visible text. `browser` has the operations that use selectors."""

    def __init__(self, browser: Browser, *, is_dark: bool = False) -> None:
        self.browser = browser
        browser.look_like(WIDTH, HEIGHT, is_dark=is_dark, is_phone=True)

    def join(self, url: str, name: str) -> None:
        """Join through the built-in page, and wait until it shows the room."""
        self.browser.open(url)
        self.fill("Your name", name)
        self.tap("Join")
        self.browser.until_text("#me", name)

    def tap(self, label: str) -> None:
        """Wait for the button with this text or `aria-label`, and tap it."""
        self.browser.click(label)

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Keep the page from moving to another laptop, as a player's activity does.

        The driver finds a button and clicks its position in two steps, so a move in between would lose the click.
        """
        timer = self.browser.run("return setInterval(() => dispatchEvent(new Event('keydown')), 50)")
        yield
        self.browser.run("clearInterval(arguments[0])", timer)

    def field(self, label: str) -> str:
        """Wait for the field whose label starts with `label`. Return a selector, valid until the next call."""
        self.browser.until(f"a field {label!r}", lambda: self.browser.run(_FIND_FIELD, label))
        return "[data-found]"

    def fill(self, label: str, text: str) -> None:
        """Replace the text of a field."""
        self.browser.type(self.field(label), text)

    def paste(self, label: str, text: str) -> None:
        """Replace the text of a field at once, as a paste does. The driver cannot type emoji."""
        self.browser.run(_PASTE, self.field(label), text)

    def tap_on_sight(self, selector: str) -> None:
        """Tap the position of a button at the moment that it appears, as the second half of a double tap does."""
        self.browser.run(_TAP_ON_SIGHT, selector)

    def tapped(self) -> str:
        """Wait for the tap of `tap_on_sight`. Return the text of the button that it hit, or "nothing"."""
        self.browser.until("the button to appear", lambda: self.browser.run("return tapped"))
        return self.browser.run("return tapped")

    def value(self, label: str) -> str:
        """Return the text of a field."""
        return self.browser.run("return document.querySelector(arguments[0]).value", self.field(label))

    def until_shown(self, text: str) -> None:
        """Wait until the page shows `text`."""
        self.browser.until_text("body", text)

    def layout_flaws(self) -> list[str]:
        """Return what makes the current screen hard to use: overflow, and small or unlabeled controls."""
        return self.browser.run(_FIND_FLAWS, WIDTH, TOUCH_TARGET_PX)

    def errors(self) -> list[str]:
        """Return Chromium's new console errors, except for failed API requests, which the page must handle."""
        return [each for each in self.browser.complaints() if not re.search(r"/api/\w+ - Failed to load", each)]


def require_engines(require: Callable[[bool, str], None], *engines: str) -> None:
    """Skip the test, or fail it in CI, unless these browsers are installed."""
    if "chromium" in engines:
        require(shutil.which("chromedriver") is not None, "needs Debian's chromium and chromium-driver")
    if "webkit" in engines:
        require(
            webkit.is_installed(), "needs Debian's webkit2gtk-driver, xvfb, openbox, xdotool, wmctrl and x11-apps"
        )


@contextmanager
def open_phone(
    engine: str = "chromium", *, is_dark: bool = False, sites: Mapping[str, str] | None = None
) -> Iterator[Phone]:
    """Run a phone with its own browser, and therefore its own storage, for the duration of the block."""
    open_engine = {"chromium": open_browser, "webkit": webkit.open_webkit}[engine]
    with open_engine(sites) as browser:
        yield Phone(browser, is_dark=is_dark)
