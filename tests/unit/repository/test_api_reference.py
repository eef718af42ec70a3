"""The generated reference matches the current docstrings and `--help` texts, and covers the whole public API."""

import re

import pytest

from tests.support.paths import ROOT
from tests.tools.api_reference import FOLDER, written

# One process runs all of these, so that the pages are generated only once.
pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("reference")]

ADVICE = "regenerate the pages with: python -m tests.tools.api_reference"


@pytest.fixture(scope="module")
def pages():
    return {path.name: text for path, text in written().items()}


def test_the_committed_pages_are_up_to_date(pages):
    committed = {
        path.name: path.read_text(encoding="utf-8") for path in [*FOLDER.iterdir(), FOLDER.parent / "commands.md"]
    }
    assert [name for name in sorted(committed | pages) if committed.get(name) != pages.get(name)] == [], ADVICE


@pytest.mark.parametrize("name", ["settings.md", "events.md", "errors.md", "status.md"])
def test_every_option_field_and_error_has_a_description(pages, name):
    assert re.findall(r"^\| `.*\|  \|$", pages[name], re.M) == []


def test_options_are_listed_with_their_defaults(pages):
    assert "| `request_timeout_s` | `30.0` | `float` |" in pages["settings.md"]
    assert "| `size` | `0` | `int` |" in pages["members.md"]


def test_every_settings_field_docstring_appears_in_the_reference(pages):
    source = (ROOT / "failover" / "settings.py").read_text(encoding="utf-8")
    below = re.findall(r'^    \w+: .* = .*\n    """(\w+ \w+ \w+)', source, re.M)
    assert below
    assert [text for text in below if text not in pages["settings.md"]] == []
