"""Runs a program on a computer that appears to have this many cores.

python with_cores.py CORES SCRIPT
"""

import os
import runpy
import sys

cores, script = sys.argv[1:]
os.cpu_count = lambda: int(cores)
runpy.run_path(script, run_name="__main__")
