"""The virtual display outlasts a crash of its window manager."""

import subprocess

from tests.support.waiting import wait_for


def test_a_window_is_found_after_the_window_manager_has_crashed(display):
    display._manager.kill()
    with subprocess.Popen(["xlogo"], env=display.environment()) as program:
        try:
            wait_for(lambda: "xlogo" in display.run("wmctrl", "-l"), "the window")
        finally:
            program.kill()
