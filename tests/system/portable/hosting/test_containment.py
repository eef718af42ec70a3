"""A contained process takes its descendants with it, however early it has started them."""

import subprocess
import sys

import psutil
import trio

from failover.hosting.children.containment import open_contained
from tests.support.waiting import until
from tests.system.support.script_game import wait_until_gone

HEAD_START_S = 3.0
"""How long the launching thread stalls, unless the process has started its child by then."""
PARENT = """
import pathlib, subprocess, sys
child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(600)"])
pathlib.Path(sys.argv[1], str(child.pid)).touch()
child.wait()
"""


async def test_a_child_that_starts_while_the_launch_stalls_is_contained(tmp_path, monkeypatch, require):
    require(sys.platform != "linux" or await trio.Path("/proc/self").exists(), "on Linux, psutil needs /proc")
    open_process = trio.lowlevel.open_process

    def started_children():
        return [psutil.Process(int(each.name)) for each in tmp_path.iterdir()]

    async def open_process_and_stall(*arguments, **options):
        process = await open_process(*arguments, **options)
        with trio.move_on_after(HEAD_START_S):
            await until(started_children)
        return process

    monkeypatch.setattr(trio.lowlevel, "open_process", open_process_and_stall)
    command = [sys.executable, "-c", PARENT, str(tmp_path)]
    async with open_contained(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
        await until(started_children)
        children = started_children()
    wait_until_gone(children)
