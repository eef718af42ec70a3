"""A test reports the pyglet objects that a room's thread could not create, and the manual's recipe draws."""

import json
import subprocess
import sys
from pathlib import Path

PROGRAM = Path(__file__).parent / "programs" / "room_sprites.py"


def test_sprites_are_reported_with_the_reason_and_the_recipe_draws_each_entity_once(display):
    results = json.loads(subprocess.check_output([sys.executable, PROGRAM], env=display.environment()))
    for severity in ("error", "warning"):
        for report in results[severity]:
            (line,) = report.splitlines()
            assert line.startswith(severity)
            assert "needs an OpenGL context" in line and "in the drawing code" in line
    assert results["accepted"] == ["", ""]
    assert results["pixels"] == [64, 64, 0]
