"""Wine fails to start if its heap happens to lie at an address that Windows uses."""

import subprocess
import sys

from tests.support.paths import ROOT

SHOW_HEAPS = """
import os
from tests.tools.wine.environment import disable_address_randomization

disable_address_randomization()
for _ in range(2):
    os.system("grep heap /proc/self/maps")
"""


def test_the_programs_that_wine_starts_have_their_heap_at_a_fixed_address():
    output = subprocess.check_output([sys.executable, "-c", SHOW_HEAPS], cwd=ROOT, text=True)
    first, second = (line.partition("-")[0] for line in output.splitlines())
    assert first == second
