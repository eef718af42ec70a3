"""Runs `guest_screen`, optionally with other files for the phones, or with a page that loads slowly.

page: The game's `guest_page`.
continue_after_s: The game's attribute of that name.
library_page: A folder that replaces the library's own files, including failover.js.
delay_file: While this file exists, it holds the number of seconds by which each page is delayed.
hurries_moves: Report no member as connected. Otherwise a page waits before it leaves a laptop that still runs.
"""

import json
import sys
from contextlib import suppress
from pathlib import Path

import trio

from failover.rooms.guests import pages, report
from tests.system.processes.programs import guest_screen
from tests.system.support.parentage import die_with_parent


def delay_pages(delay_file: Path) -> None:
    respond = pages.Pages.respond

    async def respond_slowly(*arguments, **options):
        response = await respond(*arguments, **options)
        if b"<!doctype html>" in response.body or response.status == 304:
            with suppress(FileNotFoundError):
                await trio.sleep(float(await trio.Path(delay_file).read_text()))
        return response

    pages.Pages.respond = respond_slowly


def main(*, page=None, continue_after_s=None, library_page=None, delay_file=None, hurries_moves=False, **options):
    guest_screen.Taps.guest_page = page
    guest_screen.Taps.continue_after_s = continue_after_s
    if library_page:
        pages.BUILT_IN = Path(library_page)
    if delay_file:
        delay_pages(Path(delay_file))
    if hurries_moves:
        members = report.members
        report.members = lambda room: members(room) | {"connected_members": []}
    guest_screen.main(**options)


if __name__ == "__main__":
    die_with_parent()
    main(**json.loads(sys.argv[1]))
