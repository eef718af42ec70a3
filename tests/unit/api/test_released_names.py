"""Every name, parameter, command and option that the previous release documents still exists."""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.paths import ROOT


def breaks(before: str, now: str) -> Iterator[str]:
    """Yield each incompatible change between two signatures, given in the notation of `public_api.arguments`."""
    was, are = ([each for each in text.split(", ") if each] for text in (before, now))
    names = {each.strip("/-=") for each in are if each[0] != "*"}
    takes_any = any(each.startswith("**") for each in are)
    by_place = [each.strip("/=") for each in are if each[0] not in "-*"]
    for place, each in enumerate(each for each in was if each[0] not in "-*"):
        if by_place[place : place + 1] != [each.strip("/=")]:
            yield f"argument {place + 1} is no longer {each}"
    for each in was:
        if each[0] not in "/*" and each.strip("-=") not in names and not takes_any:
            yield f"{each.strip('-=')}= is gone"
    optional = {each.strip("/-=") for each in was if each.endswith("=")}
    known = {each.strip("/-=") for each in was}
    for each in are:
        if (
            each[0] != "*"
            and not each.endswith("=")
            and (each.strip("/-") in optional or each.strip("/-") not in known)
        ):
            yield f"{each.strip('/-')} must be given now"


def missing(before: Any, now: Any, where: str) -> Iterator[str]:
    """Yield each part of a released API that is missing from, or incompatible with, the current one."""
    if isinstance(before, dict):
        for name, each in before.items():
            if not isinstance(now, dict) or name not in now:
                yield f"{where} {name} is gone"
            else:
                yield from missing(each, now[name], f"{where} {name}")
    elif isinstance(before, list):
        yield from (f"{where} {option} is gone" for option in before if option not in now)
    elif before is not None and now is not None:
        yield from (f"{where}: {why}" for why in breaks(before, now))


@pytest.mark.slow
def test_the_documented_api_of_the_previous_release_is_still_available():
    (release,) = (Path(__file__).parent / "data").glob("released-*.json")
    before = json.loads(release.read_text(encoding="utf-8"))
    assert len(before["names"]["failover"]) >= 80
    # The program changes pyglet's global options, so it runs in a process of its own.
    command = [sys.executable, "-m", "tests.unit.api.programs.public_api"]
    now = json.loads(subprocess.check_output(command, cwd=ROOT))
    assert list(missing(before, now, "")) == []


@pytest.mark.parametrize(
    ("before", "now", "says"),
    [
        ("a", "b", "a= is gone"),
        ("a, b", "b, a", "argument 1 is no longer a"),
        ("", "-a", "a must be given now"),
        ("-a=", "", "a= is gone"),
        ("-a=", "-a", "a must be given now"),
    ],
)
def test_incompatible_signature_changes_are_detected(before, now, says):
    assert says in list(breaks(before, now))


def test_added_names_and_optional_parameters_are_compatible():
    assert list(breaks("a, -b=", "a=, c=, -b=, **more")) == []
    assert list(missing({"a": ["--x"]}, {"a": ["--x", "--y"], "b": []}, "")) == []
