"""Keeps the old names of renamed dataclass fields working."""

from collections.abc import Callable
from functools import wraps
from operator import attrgetter
from typing import Any


def renamed_fields[Class: type[Any]](**new_names: str) -> Callable[[Class], Class]:
    """Return a decorator that gives a dataclass an alias for each `old="new"` pair. Put it above `@dataclass`.

    An old name works as an attribute, as a keyword of the constructor, and in `dataclasses.replace`.
    """

    def alias(new: str) -> property:
        return property(attrgetter(new), lambda self, value: setattr(self, new, value))

    def decorate(cls: Class) -> Class:
        init = cls.__init__

        @wraps(init)
        def accept_old_names(self: object, *args: object, **kwargs: object) -> None:
            # `replace` passes the current value under the new name too, so the old name must take precedence.
            for old in new_names.keys() & kwargs.keys():
                kwargs[new_names[old]] = kwargs.pop(old)
            init(self, *args, **kwargs)

        cls.__init__ = accept_old_names
        cls._renamed_fields = new_names
        for old, new in new_names.items():
            setattr(cls, old, alias(new))
        return cls

    return decorate
