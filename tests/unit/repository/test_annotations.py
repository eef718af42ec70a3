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
COPIED_INTO_GAMES = {"failover/sidecar/clients/failover_client.py"}
"""This file must run on Python 3.9."""


def test_only_files_with_imports_for_the_type_checker_make_their_annotations_strings():
    """In such a file, evaluating an annotation would raise NameError."""
    files = [path for top in ("failover", "demo_game") for path in (ROOT / top).rglob("*.py")]
    sources = {path.relative_to(ROOT).as_posix(): path.read_text(encoding="utf-8") for path in files}
    needless = {name for name, text in sources.items() if FUTURE_IMPORT in text and "TYPE_CHECKING" not in text}
    assert needless == COPIED_INTO_GAMES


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
