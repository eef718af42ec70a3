"""Ctrl+C ends a game even if it arrives while a value is being encoded."""

import abc
import sys
from collections import namedtuple

import cbor2
import pytest

from failover.worlds.annotated.conversion import encode


@pytest.mark.parametrize(
    "value",
    [cbor2.CBORTag(41_001, (1, 2)), namedtuple("Point", "x y")(1, 2), cbor2.CBORSimpleValue(0)],
    ids=["tag", "named tuple", "simple value"],
)
def test_an_interrupt_inside_the_encoder_is_raised(value):
    monkeypatch = pytest.MonkeyPatch()

    def interrupt(*_):
        monkeypatch.undo()
        raise KeyboardInterrupt

    def encode_with_interrupt():
        monkeypatch.setattr(abc.ABCMeta, "__instancecheck__", interrupt)
        encode([value, 3])

    hook = sys.unraisablehook
    with pytest.raises(KeyboardInterrupt):
        encode_with_interrupt()
    assert sys.unraisablehook is hook


def test_plain_containers_run_no_check_that_could_swallow_an_interrupt():
    checks = []
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(abc.ABCMeta, "__instancecheck__", lambda *args: checks.append(args))
        cbor2.dumps([(1, 2.0), {"a": [b"", None]}, cbor2.undefined, 1 << 100])
    assert not checks
