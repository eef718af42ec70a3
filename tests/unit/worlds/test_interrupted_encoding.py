"""Ctrl+C ends a game even if it arrives while a value is being encoded."""

import abc
import sys

import pytest

from failover.worlds.annotated.conversion import encode


def test_an_interrupt_inside_the_encoder_is_raised():
    monkeypatch = pytest.MonkeyPatch()

    def interrupt(*_):
        monkeypatch.undo()
        raise KeyboardInterrupt

    def encode_with_interrupt():
        monkeypatch.setattr(abc.ABCMeta, "__instancecheck__", interrupt)
        encode([[1, 2], 3])

    hook = sys.unraisablehook
    with pytest.raises(KeyboardInterrupt):
        encode_with_interrupt()
    assert sys.unraisablehook is hook
