"""Runs a terminal game's `client.py`, from the working directory, in a process that has no standard streams.

The game is hosted without the start screen, which needs a keyboard. What the client prints, and each new prompt,
goes to `client.log`. `sys.stdout` and `sys.stderr` stay None, because they are the subject of the test.
"""

import runpy
import sys
import traceback

from failover.ui import Launcher, terminal


def record(*values, **options):
    with open("client.log", "a", encoding="utf-8") as file:
        print(*values, file=file, **options)


def host_game(game, **options):
    def record_new_prompt(events):
        nonlocal shown
        latest = hosting.prompt  # another thread can change it between two readings
        prompt = latest and latest.text
        if prompt != shown:
            shown = prompt
            record("Prompt:", prompt)

    shown = None
    hosting = Launcher(game, **options).open("Ada", None)
    hosting.add_listener(record_new_prompt)
    return hosting


record("Streams:", sys.stdin, sys.stdout, sys.stderr)
terminal.start_screen = host_game
try:
    runpy.run_path("client.py", {"print": record}, run_name="__main__")
except Exception:
    record(traceback.format_exc())
    raise
