"""Drives WebKitGTK, which shares its engine with every browser on an iPhone.

It has no headless mode, so each browser gets its own X server, with a window manager that can minimize it.
"""

import shutil
import socket
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from tests.support.waiting import wait_for
from tests.system.browser.support.webdriver import Browser
from tests.system.support.ports import free_ports
from tests.system.ui.support.pixels import read_window
from tests.system.ui.support.screen import Display, missing

# Without this, the toolbar keeps the window at least 447 pixels wide.
_NARROW_TOOLBAR = "button, entry { min-width: 0; padding: 0; margin: 0; }"
_VARIABLES = {
    "WEBKIT_DISABLE_COMPOSITING_MODE": "1",  # OpenGL in software would cost more CPU time than everything else
    "NO_AT_BRIDGE": "1",
    "GSETTINGS_BACKEND": "memory",
    "GIO_USE_PROXY_RESOLVER": "dummy",
}
_AFTER_PAINT = "requestAnimationFrame(() => requestAnimationFrame(arguments[0]))"


def _find_minibrowser() -> Path | None:
    return next(Path("/usr/lib").glob("*/webkit2gtk-4.*/MiniBrowser"), None)


def is_installed() -> bool:
    """Return whether the browser, its driver and the tools for its display are installed."""
    return bool(shutil.which("WebKitWebDriver") and _find_minibrowser() and not missing())


class WebKit(Browser):
    """A MiniBrowser window on its own display. The driver gives no access to its console."""

    def __init__(self, driver: str, display: Display, *, accepts_any_certificate: bool) -> None:
        self._display = display
        capabilities = {
            "webkitgtk:browserOptions": {"binary": str(_find_minibrowser()), "args": ["--automation"]},
            "acceptInsecureCerts": accepts_any_certificate,
        }
        super().__init__(driver, capabilities)

    def look_like(self, width: int, height: int, *, is_dark: bool = False, is_phone: bool = False) -> None:
        """Resize the window until the page has this size. WebKitGTK ignores the page's viewport tag."""
        assert not is_dark, "only Chromium can switch its color scheme"

        def fits() -> bool:
            inner_width, inner_height = self.run("return [innerWidth, innerHeight]")
            if (inner_width, inner_height) == (width, height):
                return True
            outer = self._ask("GET", "/window/rect")
            size = {
                "width": width + outer["width"] - inner_width,
                "height": height + outer["height"] - inner_height,
            }
            self._ask("POST", "/window/rect", size)
            return False

        self.until(f"a page of {width} by {height} pixels", fits)

    def picture(self, path: Path) -> None:
        """Save a screenshot of the window. The driver's own command for that can hang."""
        self._ask("POST", "/execute/async", {"script": _AFTER_PAINT, "args": []})
        window = self._display.run("xdotool", "getactivewindow").strip()
        read_window(window, self._display.environment()).save(path)


@contextmanager
def open_webkit(sites: Mapping[str, str] | None = None) -> Iterator[WebKit]:
    """Run WebKitGTK with a temporary home folder for the duration of the block. See `open_browser`."""
    with ExitStack() as stack:
        home = Path(stack.enter_context(TemporaryDirectory(ignore_cleanup_errors=True)))
        style = home / ".config/gtk-3.0/gtk.css"
        style.parent.mkdir(parents=True)
        style.write_text(_NARROW_TOOLBAR)
        display = stack.enter_context(closing(Display()))
        inherited = {name: value for name, value in display.environment().items() if not name.startswith("XDG_")}
        (port,) = free_ports(1)
        prefix = _with_hosts(sites, home / "hosts") if sites else []
        log = home / "log"
        with log.open("w") as output:
            driver = subprocess.Popen(
                [*prefix, "WebKitWebDriver", f"--port={port}"],
                env=inherited | _VARIABLES | {"HOME": str(home)},
                stdout=output,
                stderr=output,
            )
        stack.callback(_kill_tree, driver)
        wait_for(lambda: _is_listening(port), lambda: f"WebKitWebDriver, which printed {log.read_text()!r}")
        yield WebKit(f"http://127.0.0.1:{port}", display, accepts_any_certificate=bool(sites))


def _with_hosts(sites: Mapping[str, str], file: Path) -> list[str]:
    """Return the prefix that runs a command in a mount namespace with its own /etc/hosts. That needs root."""
    file.write_text("".join(f"{ip} {name}\n" for name, ip in {"localhost": "127.0.0.1", **sites}.items()))
    return ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/hosts; exec "$@"', str(file)]


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _kill_tree(driver: subprocess.Popen[bytes]) -> None:
    """Kill the driver, the browser and the browser's helper processes."""
    for process in psutil.Process(driver.pid).children(recursive=True):
        with suppress(psutil.NoSuchProcess):
            process.kill()
    driver.kill()
    driver.wait()
