"""Runs the hosted story example. The first server to receive the line "unsaved" or "saved" dies without answering.

python probed_story.py FOLDER SCRIPT NAME PORT [CODE]

The server is killed before or after it has saved that line. Kills are recorded in the folder.
"""

import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

from failover.hosting import share_hosting

folder, script, name, port, *code = sys.argv[1:]
sys.path.insert(0, str(Path(script).parent))
import hosted  # noqa: E402  # needs the path above

publish = hosted.Server.publish


def die_once(server, line):
    if line in server.world.lines:
        with suppress(FileExistsError):
            Path(folder, line).touch(exist_ok=False)
            os.kill(os.getpid(), signal.SIGKILL)


async def publish_or_die(server, connection):
    die_once(server, "unsaved")
    await publish(server, connection)
    die_once(server, "saved")


def open_without_asking(game_id, **options):
    return share_hosting(game_id, name=name, code=code[0] if code else None, **options)


hosted.Server.publish = publish_or_die
hosted.start_screen = open_without_asking
hosted.main(port)
