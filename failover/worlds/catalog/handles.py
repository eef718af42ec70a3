"""Stores loggers by name, and locks as new ones. Both belong to a process, and hold none of a game's state.

These kinds apply only to a class that the catalog has no kind for. They are not part of it, so they change neither
its digest nor the bytes of a game that has its own adapter for them.
"""

import logging
import threading
from collections.abc import Callable

from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.type_codecs import TypeCodec, exactly, value_codec

_ANCESTOR_NAME_MAX = 200
"""Searching all the ancestors of a forged name would take quadratic time."""


def _find_logger(name: str) -> logging.Logger:
    """Return the logger with this name, or else a stand-in that passes its records to the closest ancestor.

    `logging.getLogger` never frees a logger, so stored bytes could use it to fill the memory.
    """
    if exactly(str, name) == logging.root.name:
        return logging.root
    existing = logging.root.manager.loggerDict
    found = existing.get(name)
    if type(found) is logging.Logger:
        return found
    logger = logging.Logger(name)
    logger.parent = logging.root
    ancestor_name = name[:_ANCESTOR_NAME_MAX]
    while ancestor_name:
        if isinstance(ancestor := existing.get(ancestor_name), logging.Logger):
            logger.parent = ancestor
            break
        ancestor_name = ancestor_name.rpartition(".")[0]
    return logger


def _lock_codec(name: str, new_lock: Callable[[], object]) -> TypeCodec:
    def make() -> object:  # `RLock` itself would accept any stored arguments
        return new_lock()

    return value_codec(name, type(new_lock()), lambda lock: (), make)


_CODECS = (
    value_codec("Logger", logging.Logger, lambda logger: [logger.name], _find_logger),
    _lock_codec("Lock", threading.Lock),
    _lock_codec("RLock", threading.RLock),
)
HANDLES_BY_NAME = {codec.name: Kind(codec.cls, codec.name, codec, ()) for codec in _CODECS}
HANDLES = {kind.cls: kind for kind in HANDLES_BY_NAME.values()}
HANDLES[logging.RootLogger] = HANDLES[logging.Logger]
