"""`immutable` classes compare, hash and print like frozen dataclasses."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest

from failover.ids import immutable


def define(decorator, count):
    """Return a class with `count` ordinary fields, one that is not printed and one that is not compared."""
    namespace = (
        {"secret": field(default=0, repr=False), "cache": field(default=0, compare=False)} if count > 1 else {}
    )
    names = [*(f"field{number}" for number in range(count)), *namespace]
    return decorator(type("Value", (), {"__annotations__": dict.fromkeys(names, int), **namespace}))


@pytest.mark.parametrize("count", range(4))
def test_equality_hash_and_repr_match_a_frozen_dataclass(count):
    ours, reference = define(immutable, count), define(dataclass(frozen=True), count)
    values = range(count)
    assert repr(ours(*values)) == repr(reference(*values))
    assert hash(ours(*values)) == hash(reference(*values))
    assert ours(*values) == ours(*values)
    assert ours(*values) != define(immutable, count)(*values)
    assert (ours(*values) == ours(*range(1, count + 1))) == (count == 0)


def test_methods_of_the_class_take_precedence():
    @immutable
    class Key:
        secret: bytes

        def __repr__(self):
            return "Key(...)"

    assert repr(Key(b"secret")) == "Key(...)"
