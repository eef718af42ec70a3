"""Untrusted input is still validated under `python -O`, which strips asserts and is common in frozen games."""

import subprocess
import sys

import pytest

PROGRAM = """
import cbor2
from failover.errors import MalformedBytes
from failover.messages import WIRE
appended = [7, 5, 3, 2, [[4, 5, b"", [[], [], [], [], []]]], 3]  # with an empty membership
try:
    WIRE.decode_untrusted(cbor2.dumps(appended))
except MalformedBytes as error:
    print(error)
"""


@pytest.mark.slow
def test_an_empty_membership_is_rejected_without_asserts():
    done = subprocess.run([sys.executable, "-O", "-c", PROGRAM], capture_output=True, text=True, check=True)
    assert "at least one voter" in done.stdout
