"""The helper that runs child processes never hangs a test run."""

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.children import Child

LEAVES_A_DESCENDANT = f"""
import os, time

if os.fork() == 0:
    deadline = time.monotonic() + {DEADLINE_S}
    while os.path.exists("keep-running") and time.monotonic() < deadline:
        time.sleep(0.02)
    open("ended", "w").close()
"""


def test_a_descendant_that_holds_the_pipes_does_not_block_the_wait(tmp_path):
    (tmp_path / "leaves_a_descendant.py").write_text(LEAVES_A_DESCENDANT)
    flag = tmp_path / "keep-running"
    flag.touch()
    with Child("leaves_a_descendant", {}, root=tmp_path) as child:
        try:
            wait_for(lambda: not child.is_running(), "the child to exit")
            assert child.wait_for_end(seconds=0.05) == (0, [])
            assert not (tmp_path / "ended").exists()
        finally:
            flag.unlink()
