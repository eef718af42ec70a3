"""`run_member`: keeps a member running for an application, and reopens it when it has to rejoin its game."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from failover.errors import Closed, OutcomeUnknown, Superseded
from failover.events import Event
from failover.node.runtime.context import Lifecycle
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery


class _MemberOrWitness(Protocol):
    _lifecycle: Lifecycle

    def events(self) -> AsyncIterator[Event]: ...

    def poll(self) -> list[Event]: ...


_CAUSED_BY_STOP = (Closed, OutcomeUnknown)


async def run_member[M: _MemberOrWitness](
    opener: Callable[[], AbstractAsyncContextManager[M]],
    main: Callable[[M], Awaitable[object]] | None = None,
    on_event: Callable[[Event], None] | None = None,
) -> None:
    """Open a member and run `await main(member)`. Start over whenever the member has to rejoin its game.

    If another player has continued the game alone, this member may stop with `Superseded`. This function then
    cancels `main`, opens the member again, and calls `main` with the new member, which has the same id.

    The function returns when `main` returns, or when the member has left the cluster or been removed.

    Args:
        opener: A function that returns `open_member(...)` or `open_witness(...)`. Each call must pass a new state
            machine, and the same storage path or `MemoryStorage`.
        main: Your program. It need not handle the `Closed` and `OutcomeUnknown` errors that calls raise because
            the member has stopped.
        on_event: Called with each event, including every member's `Stopped` event unless `main` returned first.
            Without this argument, `main` can read the events itself, but may be canceled before the last ones.

    Raises:
        FailoverError: The member could not be opened, or an error other than `Superseded` stopped it. The
            exceptions of `main` and `on_event` are passed on too.
    """
    while True:
        async with opener() as member:
            await _run_until_stopped(member, main, on_event)
            error = member._lifecycle.error
        if error is None:
            return
        if not isinstance(error, Superseded):
            raise error


@ki_protected
async def _run_until_stopped[M: _MemberOrWitness](
    member: M, main: Callable[[M], Awaitable[object]] | None, on_event: Callable[[Event], None] | None
) -> None:
    has_stopped = member._lifecycle.is_over

    async def run_main(main: Callable[[M], Awaitable[object]]) -> None:
        try:
            await main(member)
        except _CAUSED_BY_STOP:
            if not has_stopped.is_set():
                raise
        except BaseExceptionGroup as group:
            # The group also holds `Cancelled` if the stop has already canceled the other tasks of `main`.
            if not has_stopped.is_set():
                raise
            if (others := group.split(_CAUSED_BY_STOP)[1]) is not None:
                raise others from group.__cause__
        nursery.cancel_scope.cancel()

    async with open_unwrapping_nursery() as nursery:
        if main is not None:
            nursery.start_soon(run_main, main)
        if on_event is not None:
            async for event in member.events():
                on_event(event)
        await has_stopped.wait()
        nursery.cancel_scope.cancel()
    if on_event is not None:
        for event in member.poll():  # `main` can notice the stop before the loop above has read every event
            on_event(event)
