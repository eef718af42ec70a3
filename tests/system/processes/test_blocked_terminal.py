"""A terminal that accepts no output, as after Ctrl+S, does not stop a server script."""

import os
import sys

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.support.inline_script import ATTACH, SERVE, write_script
from tests.system.support.program import Program

PLAYER = """
import os, sys
from failover.hosting import share_hosting

unread, terminal = os.openpty()
os.dup2(terminal, 1)
with share_hosting("org.example.script", server=sys.argv[1], bind="127.0.0.1") as hosting:
    while True:
        hosting.poll(1)
"""


def test_a_script_keeps_running_while_its_terminal_is_blocked(tmp_path):
    script = """
        for number in range(2000):
            print(number, "x" * 1000)
        open(os.path.join(os.environ["FAILOVER_ROOMS"], "printed"), "w").close()
    """
    environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path), "PYTHONPATH": str(ROOT)}
    with Program(sys.executable, "-c", PLAYER, write_script(tmp_path, ATTACH, script, SERVE), env=environment):
        wait_for((tmp_path / "printed").exists, "the script to finish printing")
