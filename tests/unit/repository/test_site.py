"""MkDocs builds the documentation without broken links, and the site loads no external resources."""

import re
import subprocess
import sys

import pytest

from tests.support.paths import ROOT


@pytest.mark.slow
def test_the_pages_build_a_site_without_a_warning(tmp_path):
    settings = str(ROOT / "docs" / "site" / "mkdocs.yml")
    command = (
        sys.executable,
        "-m",
        "mkdocs",
        "build",
        "--strict",
        "--config-file",
        settings,
        "--site-dir",
        tmp_path,
    )
    done = subprocess.run(command, capture_output=True, text=True, timeout=100, check=False)
    assert done.returncode == 0, done.stderr
    pages = {path.relative_to(tmp_path).as_posix(): path.read_text("utf-8") for path in tmp_path.rglob("*.html")}
    loaded = re.compile(r'<(?:script|img|link)[^>]+(?:src|href)="(?:https?:)?//[^"]+')
    assert [each for page in pages.values() for each in loaded.findall(page)] == []
    assert "\\|" not in pages["reference/api/settings/index.html"] + pages["reference/api/members/index.html"]
