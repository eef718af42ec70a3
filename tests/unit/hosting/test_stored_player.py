"""A script's world can hold `Player` objects, whose stored name contains a module."""

import subprocess
import sys

import pytest

from tests.support.waiting import DEADLINE_S

SCRIPT = """
from failover.hosting import Player, attach

host = attach(state_types=[Player])
host.save({"a": Player("id", "Ada")})
print(host._keeper.seal(host._saves.world).hex())
"""
RELEASED_WORLD = (
    "ff00000014837036613364633765323461663031346337400186f7015846824c83646469637464646963740058368578296661696c6f"
    "7665722e686f7374696e672e7363726970742e6174746163686d656e743a506c617965726002626964646e616d654382000041804f88"
    "f700026161f70162696463416461"
)
"""What release 0.7.0 has stored for that script."""


@pytest.mark.slow
def test_a_script_stores_the_same_bytes_as_under_the_previous_release():
    """This needs a new process, because the bytes include a shape that depends on the loaded modules."""
    output = subprocess.check_output([sys.executable, "-c", SCRIPT], text=True, timeout=DEADLINE_S)
    assert output.strip() == RELEASED_WORLD
