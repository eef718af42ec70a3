"""Annotations are deferred, as in Python 3.14 by default, and `inspect.signature` can still read them."""

import annotationlib
import inspect
from importlib import import_module

import pytest

from tests.support.paths import ROOT
from tests.tools.api_reference import PAGES

PACKAGES = sorted({page.package for page in PAGES.values()} - {"failover.ui.pygame", "failover.ui.pyglet"})
"""The documented packages that need no graphical toolkit."""
FUTURE_IMPORT = "\nfrom __future__ import annotations\n"
WITH_STRING_ANNOTATIONS = {
    "failover/member.py",  # a public signature names a type that is imported only for the type checker
    "failover/node/discovery/short_codes.py",  # likewise
    "failover/sidecar/clients/failover_client.py",  # it is copied into games, and must run on Python 3.9
}


def test_only_the_files_that_need_it_make_their_annotations_strings():
    files = [path for top in ("failover", "demo_game") for path in (ROOT / top).rglob("*.py")]
    found = [path for path in files if FUTURE_IMPORT in path.read_text(encoding="utf-8")]
    assert {path.relative_to(ROOT).as_posix() for path in found} == WITH_STRING_ANNOTATIONS


def with_methods(value):
    yield value
    if inspect.isclass(value):
        for member in vars(value).values():
            yield member.fget if isinstance(member, property) else getattr(member, "__func__", member)


@pytest.mark.parametrize("package", PACKAGES)
def test_the_annotations_of_every_public_name_can_be_read(package):
    module = import_module(package)
    values = [each for name in module.__all__ for each in with_methods(getattr(module, name))]
    annotated = [each for each in values if inspect.isclass(each) or inspect.isfunction(each)]
    assert any([annotationlib.get_annotations(each) for each in annotated])  # noqa: C419  # reads all of them
