"""What a new user on Windows or macOS runs first: the manual's commands, and the CI steps that test them."""

import re

import pytest

from tests.support.paths import ROOT


def test_no_page_runs_a_launcher_that_smart_app_control_can_block():
    pages = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", *(ROOT / "docs").rglob("*.md")]
    programs = {name for page in pages for name in re.findall(r"Scripts\\([\w-]*)", page.read_text("utf-8"))}
    assert programs == {"python"}


@pytest.mark.parametrize(
    "target",
    [
        "tests/system/portable/ui/test_pygame_sample.py",
        "tests/system/portable/test_readme_programs.py::test_the_server_script_keeps_the_gold",
    ],
)
def test_the_portable_jobs_run_a_first_program_even_after_a_failure(target):
    workflow = (ROOT / ".github/workflows/ci.yml").read_text(encoding="utf-8")
    (step,) = (each for each in workflow.split("\n      - ") if target in each)
    assert "if: ${{ !cancelled()" in step
    path, _, name = target.partition("::")
    source = (ROOT / path).read_text(encoding="utf-8")
    assert f"def {name}" in source
    assert (f"@pytest.mark.long\ndef {name}" in source) == ("-m long" in step)
