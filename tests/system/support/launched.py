"""Writes a `play.py` that launches one of the clients in `programs/launched`, with the screens in the terminal."""

from tests.support.paths import ROOT

GAME = ROOT / "tests" / "system" / "programs" / "launched"
PUPPET = [str(GAME / "puppet.py"), "{host}", "{port}"]
WITHOUT_TOOLKITS = "import sys; sys.modules.update(pygame=None, pyglet=None)\n"


def write_play(folder, **options):
    options = {"server": str(GAME / "server.py"), "client": PUPPET} | options
    source = f"from failover.ui import launch\nlaunch('org.example.clicks', **{options!r})\n"
    path = folder / "play.py"
    path.write_text(WITHOUT_TOOLKITS + source, encoding="utf-8")
    return path
