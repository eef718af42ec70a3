"""Build what a release contains, and use it as a game developer would.

Without options, this tests the engine packages, packed Hexhold, the Windows sidecar under Wine, and installation
from the wheel, the sdist and a git URL. It also packs with the newest dependencies instead of the locked ones.
Other arguments go to pytest, for example `-k godot`.

Requires Debian on x86-64 with the packages that .ci/run installs. Downloads are cached in build/. They happen here
and not in the tests, because pytest runs in a private network.
"""

import argparse
import os
import shutil
import subprocess
import sys

from tests.support.paths import ROOT
from tests.system.shipping import dotnet, godot4, installs, packages
from tests.system.shipping.games import NODE_TOOLS
from tests.tools.wine.__main__ import PYTHON_VERSION
from tests.tools.wine.environment import Windows

TOOLS = ("node", "npm", "mcs", "mono", *godot4.TOOLS)
WINDOWS = Windows(ROOT / "build" / "wine" / PYTHON_VERSION, PYTHON_VERSION)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.system.shipping", description=__doc__, allow_abbrev=False
    )
    parser.add_argument("--short", action="store_true", help="test only the Node.js and C# packages, as in CI")
    parser.add_argument("--build", action="store_true", help="only build the engine packages")
    parser.add_argument("--no-build", action="store_true", help="test the engine packages of the previous build")
    options, arguments = parser.parse_known_args()
    if missing := [tool for tool in TOOLS if shutil.which(tool) is None]:
        print(f"Cannot test the packages: {', '.join(missing)} not found.")
        return 1
    if not (NODE_TOOLS / "node_modules/.bin/tsc").exists():
        install = ("npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", NODE_TOOLS)
        subprocess.run((*install, "typescript@7.1.2", "@types/node@26.6.13"), check=True)
    if not options.no_build:
        packages.build(is_release=not (options.short or options.build))
    if options.build:
        return 0
    tier = "short" if options.short else "release"
    if options.short:
        arguments = ["-m", "not long", *arguments]
    else:
        godot4.install()
        dotnet.install()
        with WINDOWS.locked():
            WINDOWS.download()
        if not arguments:
            installs.check_all()
    pytest = (sys.executable, "-m", "pytest", "tests/system/shipping", "-m", "", *arguments)
    return subprocess.run(pytest, cwd=ROOT, env=os.environ | {"TEST_SHIPPING": tier}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
