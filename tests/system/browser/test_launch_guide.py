"""A page with the line of docs/hosting/launch.md, in a real browser."""

import os
import re
import signal
import sys
from contextlib import ExitStack

import psutil

from tests.support.paths import ROOT
from tests.support.readme import blocks
from tests.support.waiting import wait_for
from tests.system.support.launched import WITHOUT_TOOLKITS
from tests.system.support.program import Program

GUIDE = "docs/hosting/launch.md"
(RECONNECT,) = re.findall(r"```js\n(.*?)```", (ROOT / GUIDE).read_text(encoding="utf-8"), re.DOTALL)
PAGE = f"<p></p><script>{RECONNECT}socket.onmessage = (event) => document.body.innerText = event.data;</script>"
SERVER = f"""
import asyncio, os
from websockets.asyncio.server import serve
import failover.hosting

host = failover.hosting.attach()
world = host.load() or {{"visits": 0}}


def send_page(connection, request):
    if request.path != "/ws":
        response = connection.respond(200, {PAGE!r})
        del response.headers["Content-Type"]
        response.headers["Content-Type"] = "text/html"
        return response


async def greet(websocket):
    world["visits"] += 1
    await host.save(world)
    await websocket.send(f"{{host.player_at(websocket.remote_address).name}} is visitor {{world['visits']}}")
    async for result in websocket:
        host.end(result, rematch=True)


async def main():
    async with serve(greet, *host.address, process_request=send_page) as server:
        await server.serve_forever()


asyncio.run(main())
"""
FAKE_BROWSER = '#!/bin/sh\necho "$$ $1" >> "$FAILOVER_ROOMS.opened"\nexec sleep 600\n'
"""Only reports the URL, which the test passes to a browser that it controls."""


def test_the_page_is_opened_once_and_reconnects_after_a_pause_a_rematch_and_a_return(
    browser, tmp_path, relaxed_timing
):
    (play,) = blocks(GUIDE)
    play, count = re.subn(r"client=\[.*?\]", 'client="http://{host}:{port}", bind="127.0.0.1"', play)
    assert count == 1
    (tmp_path / "play.py").write_text(WITHOUT_TOOLKITS + play)
    (tmp_path / "server.py").write_text(SERVER)
    (tmp_path / "browser").write_text(FAKE_BROWSER)
    (tmp_path / "browser").chmod(0o700)

    with ExitStack() as stack:
        browsers = set()
        stack.callback(lambda: [each.kill() for each in browsers])

        def start(name, code):
            variables = {"FAILOVER_ROOMS": str(tmp_path / name), "BROWSER": str(tmp_path / "browser")}
            player = stack.enter_context(Program(sys.executable, tmp_path / "play.py", env=os.environ | variables))
            player.type(name, code)
            opened = tmp_path / f"{name}.opened"
            pid, player.url = wait_for(lambda: opened.exists() and opened.read_text().split(), "the browser")
            player.browser = psutil.Process(int(pid))
            browsers.add(player.browser)
            return player

        ada = start("Ada", "")
        ada.type("/ticket")
        ben = start("Ben", ada.next_line(r"^(\S{60,})$")[1])
        ben.expect(f"The game is in your browser, at {ben.url}")
        browser.open(ben.url)
        browser.until_text("body", "Ben is visitor 1")

        psutil.Process(ada.pid).suspend()
        ben.expect("Type /alone")
        browser.until("the pause to close the socket", lambda: browser.run("return socket.readyState == 3"))
        browser.until("a failed attempt", lambda: any("ERR_" in each for each in browser.complaints()))
        ben.type("/alone")
        browser.until_text("body", "Ben is visitor 2")

        browser.run("socket.send('Ben wins.')")
        ben.expect("Ben wins.\n  Type /again")
        ben.type("/again")
        ben.expect("Type /start")
        ben.type("/start")
        browser.until_text("body", "Ben is visitor 1")

        assert ben.browser not in psutil.Process(ben.pid).children(recursive=True)
        assert ben.stop(signal.SIGINT) == 0
        assert ben.browser.status() == psutil.STATUS_SLEEPING

        returner = start("Ben", "1")
        returner.expect(f"The game is in your browser, at {ben.url}")
        browser.until_text("body", "Ben is visitor 2")
        browser.run("socket.send('Ben wins again.')")
        returner.expect("Ben wins again.")  # by now, a second tab would have been opened
        assert len((tmp_path / "Ben.opened").read_text().splitlines()) == 1
