"""The quick tier imports every module, including those that only slower tests run."""

import subprocess
import sys

from tests.support.paths import ROOT

IMPORT_ALL = """
import importlib, sys, pyglet
pyglet.options.shadow_window = False  # that would need a screen
for name in sys.argv[1:]:
    try:
        importlib.import_module(name)
    except ImportError as error:
        if not str(error).startswith('Library "'):  # of OpenGL, which pip does not install
            raise
"""


def test_every_module_can_be_imported_with_what_pip_installs(tmp_path):
    files = [path for top in ("failover", "demo_game") for path in (ROOT / top).rglob("*.py")]
    names = {path.relative_to(ROOT).with_suffix("").as_posix().replace("/", ".") for path in files}
    modules = sorted(name.removesuffix(".__init__") for name in names if not name.endswith(".__main__"))
    if sys.platform != "linux":
        modules.remove("failover.node.hosting.logind")  # only Linux loads it, and installs its dependency
    command = [sys.executable, "-c", IMPORT_ALL, *modules]
    # Not a pipe: under Wine, importing pyglet starts a desktop process that would hold it open.
    with (tmp_path / "errors").open("wb") as errors:
        done = subprocess.run(command, cwd=ROOT, stderr=errors, check=False)
    assert done.returncode == 0, (tmp_path / "errors").read_text(encoding="utf-8", errors="replace")
