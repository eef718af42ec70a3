"""Runs the hosted story example. The first server to receive the line "unsaved" or "saved" dies without answering.

It is killed before or after it has saved that line. The first argument is a folder in which kills are recorded.
"""

import asyncio
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

folder, script, *arguments = sys.argv[1:]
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


hosted.Server.publish = publish_or_die
asyncio.run(hosted.main(*arguments))
