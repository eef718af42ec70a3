"""Stops a walk once the contents of the objects so far cannot fit in a state."""

import array
from collections import OrderedDict, defaultdict, deque
from collections.abc import Sequence
from typing import Any

from failover.worlds.annotated.recent_types import FROZEN_DICT
from failover.worlds.annotated.shapes import SIZE_MARGIN, far_too_large
from failover.worlds.catalog.kinds import Kind
from failover.worlds.format import STATE_MAX

_SIZED = frozenset(
    (list, tuple, dict, set, frozenset, OrderedDict, defaultdict, deque, str, bytes, bytearray, array.array)
).union(FROZEN_DICT)


class Budget:
    """Counts bytes that the encoding is certain to need, so it never refuses a state that fits.

    The codecs cannot check this themselves, because they also inspect constants, which may have any size.
    """

    def __init__(self) -> None:
        self._left = STATE_MAX + SIZE_MARGIN

    def spend(self, size: int) -> None:
        """Count some bytes. Raises TooLarge."""
        self._left -= size
        if self._left < 0:
            raise far_too_large(STATE_MAX)

    def take_items(self, kind: Kind, value: Any) -> Sequence[Any]:
        """Like `kind.items`, but count the items before they are copied, if possible. Raises TooLarge."""
        if kind.codec_name == "adapter":
            (dumped,) = kind.items(value)
            if type(dumped) in (str, bytes):  # anything else can be shared, and is counted when it is reached
                self.spend(len(dumped))
            return [dumped]
        if kind.base in _SIZED:
            self.spend(kind.base.__len__(value))
        elif kind.codec_name == "numpy.ndarray":  # a view can be far larger than the memory behind it
            self.spend(value.size if value.dtype.hasobject else value.nbytes)
        return kind.items(value)
