"""Calls one method of the game on a copy of the state, and turns any failure into a rejection."""

import operator
import re
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any

from failover import FailoverError
from failover.logs import player_logger
from failover.rooms.game import InvalidMove, Player, RoomRandom
from failover.rooms.protocol.answers import bug_reason
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.context import CallContext
from failover.rooms.rules.model import saved_world
from failover.rooms.rules.schema import Method, Schema
from failover.rooms.threads.rules_thread import CallTimedOut
from failover.worlds import WorkingCopy, using_clock
from failover.worlds.annotated.conversion import Plain
from failover.worlds.failures import is_interruption, message_of

log = player_logger()

REASON_MAX = 500

OnBug = Callable[[str, BaseException], None]
"""Receives the name of a method of the game, and the unexpected exception that it raised."""
Timing = Callable[[str], AbstractContextManager[object]]
"""Receives the name of a method of the game, and surrounds its call."""
Runner = Callable[[Callable[[], Any]], Any]
"""Calls the game's code, and returns its result. It may raise CallTimedOut."""


def log_bug(name: str, error: BaseException) -> None:
    """Log an exception from the game's code, with its traceback."""
    log.error("%s raised an exception; the room stays open", name, exc_info=error)


def reason_of(rejection: Exception) -> str:
    """Return an exception's message in a form that can always be encoded and sent."""
    return message_of(rejection)[:REASON_MAX].encode(errors="replace").decode()


class GameCaller:
    """Makes the calls that one command causes. They share its random numbers and live values."""

    def __init__(
        self,
        schema: Schema,
        working_copy: WorkingCopy,
        random: RoomRandom,
        on_bug: OnBug,
        live: Mapping[bytes, bytes] | None = None,
        timing: Timing = nullcontext,
        runner: Runner = operator.call,
    ) -> None:
        self._schema = schema
        self._working_copy = working_copy
        self._random = random
        self._on_bug = on_bug
        self._timing = timing
        self._runner = runner
        self._live = live or {}
        self.has_read_time = False
        """Whether the latest call that returned has used `ctx.time`."""
        self.has_timed_out = False
        """Whether the latest call has exceeded the time limit."""

    def call(
        self,
        room: RoomState,
        time: float,
        name: str,
        player: Player | None,
        arguments: dict[str, Any],
        move: Method | None = None,
        *,
        positional: tuple[object, ...] = (),
    ) -> tuple[RoomState, Plain | None]:
        """Call a method. Return the new room, and the plain return value if the method is `move`.

        Raises:
            InvalidMove: The method rejected the call or failed, or its result cannot be stored.
        """
        schema = self._schema
        self.has_timed_out = False
        ctx = CallContext(schema, room, time, self._random, player, self._live)

        def call_method(*args: object) -> Any:
            with using_clock(lambda: ctx.time):
                return getattr(schema.game, name)(*args, **arguments)

        def invoke(*args: object) -> Any:
            with self._timing(name):
                return self._runner(partial(call_method, *args))

        def run(state: Any) -> tuple[RoomState, Plain | None]:
            returned = invoke(state, ctx, *positional)
            self.has_read_time = ctx.has_read_time
            value = move.dump_result(returned) if move else None
            return ctx.finish(), value

        try:
            if name == "setup":
                data = self._working_copy.create(lambda: invoke(ctx))
                return schema.with_state(ctx.finish(), data), None
            if move is not None and move.is_lobby_move:
                return run(ctx.lobby)
            data, (finished, value) = self._working_copy.edit(saved_world(room), run, name)
            finished = schema.with_state(finished, data)
            inputs = ctx.inputs()
            if inputs != room.inputs and finished != room:
                finished = finished.with_fields(inputs=inputs)
            return finished, value
        except InvalidMove:
            raise
        except BaseException as error:
            if is_interruption(error):
                raise
            self.has_timed_out = isinstance(error, CallTimedOut)
            self._on_bug(schema.qualified(name), error)
            raise InvalidMove(bug_reason(schema.qualified(name), _detail_of(error))) from error

    def report_rejection(self, name: str, rejection: InvalidMove) -> None:
        """Report the rejection of a hook or a timer as a bug, because these have no sender to receive it."""
        if rejection.__cause__ is None:  # otherwise, `call` has reported the cause
            self._on_bug(self._schema.qualified(name), rejection)


def _detail_of(error: BaseException) -> str:
    message = re.sub(r" at 0x[0-9a-fA-F]+", "", message_of(error))  # an address means nothing to a player
    if isinstance(error, FailoverError):
        return message
    return f"{type(error).__name__}: {message}"
