"""Runs `Game.run_on_host` during each match."""

import itertools
import sys
import types
from collections.abc import Awaitable, Callable, Coroutine, Generator
from functools import partial
from typing import Any

import trio

from failover import Host, NotHost, OutcomeUnknown
from failover.logs import player_logger
from failover.rooms.game import InvalidMove, Player, RoomRandom
from failover.rooms.host.proposer import Proposer
from failover.rooms.host.stalls import off_the_clock
from failover.rooms.protocol.answers import parse_answer_untrusted
from failover.rooms.protocol.commands import BotMove, Move
from failover.rooms.protocol.streamed import StreamedStates
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.actions import match_offers, random_call
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import PEOPLE_MAX, Schema
from failover.worlds import ReaderCaches, StaticCache
from failover.worlds.annotated.conversion import Mismatch
from failover.worlds.failures import is_interruption, leaves, message_of

log = player_logger()

RESTART_DELAY_S = 1.0
BLOCKING_S = 0.5
"""`run_on_host` is reported, and taken off the clock, if it runs for this long without an `await`."""
STACK_RESERVE = 100
"""How many stack frames must be left for the library when `run_on_host` calls it."""

InThread = Callable[[Callable[[], Any]], Awaitable[Any]]
"""Calls a function without blocking the room, and returns its result."""


async def run_during_matches(
    schema: Schema,
    host: Host[RoomView],
    proposer: Proposer,
    on_bug: OnBug,
    call: InThread,
    streamed: StreamedStates,
) -> None:
    """Start `Game.run_on_host` for each match, and cancel it when that match ends."""
    while True:
        phase = host.state.room.phase
        match = host.state.room.match
        async with trio.open_nursery() as nursery:
            if phase == "playing":
                nursery.start_soon(
                    _run_hook, schema, host, _MatchHost(schema, host, proposer, match, call, streamed), on_bug
                )
            while (host.state.room.phase, host.state.room.match) == (phase, match):
                await host.state.rescheduled.wait()
            nursery.cancel_scope.cancel()


async def _run_hook(schema: Schema, host: Host[RoomView], match_host: _MatchHost, on_bug: OnBug) -> None:
    name = schema.qualified("run_on_host")
    while True:
        try:
            await _reporting_blocks(host, name, schema.game.run_on_host(match_host))
        except BaseException as error:
            if is_interruption(error):
                raise
            _report(name, error, on_bug)
        else:
            return
        await trio.sleep(RESTART_DELAY_S)


def _report(name: str, raised: BaseException, on_bug: OnBug) -> None:
    for error in leaves(raised):
        if isinstance(error, NotHost | OutcomeUnknown | trio.Cancelled):
            pass  # this member has lost the host role or the match is over, and the task is about to be canceled
        elif isinstance(error, InvalidMove):
            # A player or a timer can act just before a bot does, so a rejection is not necessarily a bug.
            log.info("a move from run_on_host was rejected: %s", message_of(error))
        else:
            on_bug(name, error)


def _check_stack() -> None:
    """Stop runaway recursion now. Halfway through a proposal or a call to trio, it would damage their state."""
    try:
        sys._getframe(sys.getrecursionlimit() - STACK_RESERVE)
    except ValueError:  # the stack is not that deep
        return
    raise RecursionError("maximum recursion depth exceeded in run_on_host; use a loop")


@types.coroutine
def _reporting_blocks(
    host: Host[RoomView], name: str, coroutine: Coroutine[Any, Any, None]
) -> Generator[Any, Any]:
    """Await a coroutine, and log a warning the first time that one of its steps blocks the event loop."""
    sent = None
    has_warned = False
    while True:
        began = trio.current_time()
        try:
            with off_the_clock(host, BLOCKING_S):
                request = coroutine.send(sent)  # trio sends errors as values too, and never calls `throw`
        except StopIteration:
            return
        finally:
            if (took := trio.current_time() - began) >= BLOCKING_S and not has_warned:
                has_warned = True
                log.warning(
                    "%s blocked the room for %.1f s; wait with `await host.sleep(...)`, and run slow code with "
                    "`await host.run_in_thread(...)`",
                    name,
                    took,
                )
        sent = yield request


class _MatchHost:
    """The implementation of `RoomHost` for one match."""

    def __init__(
        self,
        schema: Schema,
        host: Host[RoomView],
        proposer: Proposer,
        match: int,
        call: InThread,
        streamed: StreamedStates,
    ) -> None:
        self._schema = schema
        self._host = host
        self._proposer = proposer
        self._match = match
        self._call = call
        self._streamed = streamed
        self._draws = itertools.count()
        # A turn-based bot may try out moves on several copies at once, and has the time to load each one whole.
        self._caches = ReaderCaches(PEOPLE_MAX + 1) if schema.tick_rates else None

    @property
    def state(self) -> Any:
        room = self._streamed.shown_room(self._host.state.room)
        return self._schema.load_world(room, cache=self._cache_of(None)).state

    @property
    def players(self) -> tuple[Player, ...]:
        return self._host.state.room.players

    @property
    def is_clock_stopped(self) -> bool:
        return self._host.state.room.clock.is_stopped

    async def sleep(self, seconds: float) -> None:
        _check_stack()
        await trio.sleep(seconds)

    async def run_in_thread[T](self, function: Callable[..., T], /, *args: object, **kwargs: object) -> T:
        _check_stack()
        result: T = await self._call(partial(function, *args, **kwargs))
        return result

    async def send(self, seat: int, method: Callable[..., Any], /, *args: object, **kwargs: object) -> Any:
        _check_stack()
        if type(seat) is not int:
            raise Mismatch(f"must be a seat number, got {type(seat).__name__}", "the first argument of host.send")
        move = self._schema.find("move", method)
        command = BotMove(seat, Move(self._match, move.name, move.encode_arguments(args, kwargs)))
        outcome = parse_answer_untrusted(await self._proposer.commit(command)).outcome
        if outcome.error is not None:
            raise InvalidMove(outcome.error)
        return move.result.load(outcome.value)

    async def send_random(self, seat: int) -> bool:
        room = self._streamed.shown_room(self._host.state.room)
        offers = match_offers(self._schema, room, room.players[seat], self._cache_of(seat))
        if not offers:
            await trio.lowlevel.checkpoint()
            return False
        method, arguments = random_call(offers, RoomRandom(self._host.epoch, next(self._draws), "bot", room.time))
        await self.send(seat, method, **arguments)
        return True

    def _cache_of(self, seat: int | None) -> StaticCache | None:
        return None if self._caches is None else self._caches.of(seat)
