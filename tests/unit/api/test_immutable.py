"""`immutable` and `mutable` classes behave like the corresponding dataclasses."""

from dataclasses import KW_ONLY, astuple, dataclass, field, replace

import pytest

from failover.ids import immutable, mutable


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


def test_a_plain_class_takes_positional_keyword_and_default_arguments():
    @mutable
    class Point:
        x: int
        y: int = 2
        z: int = 3

    assert astuple(Point(1, z=4)) == (1, 2, 4)
    assert replace(Point(x=1), y=5) == Point(1, 5, 3)
    with pytest.raises(TypeError, match=r"Point.__init__\(\) missing 1 required positional argument: 'x'"):
        Point()
    with pytest.raises(TypeError, match="unhashable"):
        hash(Point(1))


def test_keyword_only_fields_and_post_init_work():
    @immutable
    class Options:
        _: KW_ONLY
        size: int

    @immutable
    class Checked:
        size: int

        def __post_init__(self):
            raise ValueError(self.size)

    assert Options(size=1).size == 1
    with pytest.raises(TypeError):
        Options(1)
    with pytest.raises(ValueError, match="7"):
        Checked(7)


def test_methods_of_the_class_take_precedence():
    @immutable
    class Key:
        secret: bytes

        def __repr__(self):
            return "Key(...)"

    assert repr(Key(b"secret")) == "Key(...)"
