"""`python -m tests.tools.toolkits` plays through the ready-made screens with arcade.

arcade needs an older pymunk than the tests, which pip builds with a C compiler, so it gets an environment of its
own. The tests cannot install it, because they have no network.
"""

import os
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

from tests.support.paths import ROOT

VARIABLE = "TEST_TOOLKITS_PYTHON"


def main() -> int:
    with tempfile.TemporaryDirectory() as folder:
        python = Path(folder, "bin", "python")
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        unlocked = {name: value for name, value in os.environ.items() if not name.endswith("_CONSTRAINT")}
        subprocess.run([python, "-m", "pip", "install", "-q", "arcade>=3"], env=unlocked, check=True)
        (site,) = Path(folder).glob("lib/*/site-packages")
        (site / "inherited.pth").write_text(sysconfig.get_path("purelib"))  # for the library's dependencies
        command = [sys.executable, "-m", "pytest", "tests/system/network/test_screens.py"]
        return subprocess.run(command, cwd=ROOT, env=os.environ | {VARIABLE: str(python)}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
