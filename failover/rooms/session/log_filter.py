"""Keeps warnings that are written for users of the low-level API off a player's terminal.

A room reports what those warnings mean through its own events. They are still logged, at INFO. Members that do not
belong to a room are not affected, even in the same event loop. To keep a warning, log it with `player_logger`.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from typing import Any
from weakref import WeakSet

import trio

from failover import Storage, Surroundings
from failover.logs import is_for_players

_room_tasks: WeakSet[trio.lowlevel.Task] = WeakSet()
"""A context variable would not do, because a task that another thread requests does not inherit its nursery's."""
_is_in_callback = ContextVar("is_in_room_callback", default=False)


def filter_below(task: trio.lowlevel.Task | None) -> None:
    """Filter what a task and its descendants log from now on."""
    assert task is not None
    _room_tasks.add(task)
    for name in ("failover", "failover.events", "failover.raft"):  # a logger's filters skip its children
        logging.getLogger(name).addFilter(_filter)


def filtering_disk_callbacks(surroundings: Surroundings) -> Surroundings:
    """Also filter what a member logs when a write completes, which trio runs outside the member's tasks."""

    def open_writer(storage: Storage, *callbacks: Callable[..., None]) -> Any:
        return surroundings.open_writer(storage, *(partial(_call_filtered, each) for each in callbacks))

    return replace(surroundings, open_writer=open_writer)


def _call_filtered(callback: Callable[..., None], *arguments: object) -> None:
    token = _is_in_callback.set(True)
    try:
        callback(*arguments)
    finally:
        _is_in_callback.reset(token)


def _filter(record: logging.LogRecord) -> bool:
    if record.levelno < logging.WARNING or not _is_in_room():
        return True
    if is_for_players(record):
        return True
    if record.exc_info:  # a bug, whose traceback must not be lost
        record.msg = "unexpected error in the game"
        record.args = ()
        return True
    record.levelno = logging.INFO
    record.levelname = "INFO"
    return logging.getLogger(record.name).isEnabledFor(logging.INFO)


def _is_in_room() -> bool:
    if _is_in_callback.get():
        return True
    with suppress(RuntimeError):  # this thread is not running a trio task
        task = trio.lowlevel.current_task()
        while task not in _room_tasks and task.parent_nursery is not None:
            task = task.parent_nursery.parent_task
        return task in _room_tasks
    return False
