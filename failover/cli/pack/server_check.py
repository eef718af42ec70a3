"""Runs a build's server script as a standby, which blocks in `attach`, so no game is opened."""

import os
import shutil
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory

import trio

from failover.hosting.children.command import Command
from failover.hosting.player.process import ScriptProcess
from failover.hosting.server import messages
from failover.util.portability import SERVER_ARGUMENT
from failover.util.signals import Signal
from failover.util.trio_tools import open_unwrapping_nursery

TIMEOUT_S = 60


def find_problem(executable: Path, module: str, arguments: tuple[str, ...]) -> str:
    """Return why a script does not reach `attach`, as the rest of a sentence that starts with its name, or ""."""
    # In a copy, the script cannot add files to the build, or find the author's `.env` in a parent folder.
    with TemporaryDirectory(prefix="failover-pack-", ignore_cleanup_errors=True) as temporary:
        copy = shutil.copytree(executable.parent, Path(temporary, "game"), symlinks=True)
        with chdir(copy):
            command = Command(module, (str(copy / executable.name), SERVER_ARGUMENT, module, *arguments))
            return trio.run(_run_standby, command)


async def _run_standby(command: Command) -> str:
    failures: list[messages.Failed] = []
    setting = messages.Setting(port=0, secret=os.urandom(messages.SECRET_SIZE), version=1, printed_failure=0)
    process = ScriptProcess(command, setting, Signal(), failures.append)
    async with open_unwrapping_nursery() as nursery:
        nursery.start_soon(process.run)
        with trio.move_on_after(TIMEOUT_S):
            await process.wait_until_attached()
        process.kill()
    if failures:
        return failures[0].problem
    return "" if process.attached else f"did not call attach() within {TIMEOUT_S} seconds"
