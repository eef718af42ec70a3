"""A script's world can hold `Player` objects, whose stored name contains a module."""

import subprocess
import sys

import pytest

from tests.support.waiting import DEADLINE_S

SCRIPT = """
import sys
from failover.hosting import Player, attach

host = attach(state_types=[Player])
host._saves.world = bytes.fromhex(sys.argv[1])
world = host.load()
print(world, world["a"] in {Player("id", "Ada", seat=1)})
"""
RELEASED_WORLD = (
    "ff00000014837036613364633765323461663031346337400186f7015846824c83646469637464646963740058368578296661696c6f"
    "7665722e686f7374696e672e7363726970742e6174746163686d656e743a506c617965726002626964646e616d654382000041804f88"
    "f700026161f70162696463416461"
)
"""What release 0.7.0 has stored for `{"a": Player("id", "Ada")}`."""


@pytest.mark.slow
def test_a_player_that_the_previous_release_has_stored_equals_the_same_player_with_a_seat():
    """This needs a new process, because `attach` works only once."""
    output = subprocess.check_output([sys.executable, "-c", SCRIPT, RELEASED_WORLD], text=True, timeout=DEADLINE_S)
    assert output.strip() == "{'a': Player(id='id', name='Ada', seat=-1)} True"
