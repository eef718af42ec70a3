"""Validates the arguments of `open_member` before the call has any side effects.

An invalid argument raises an error with a one-line explanation.

This module also makes trial calls to the state machine's methods, and logs a warning for each defect that it
finds. Without the warnings, a defect would show up only much later, by stopping a running member. For example, a
member first needs `digest` after it has applied log entries. If `snapshot` is defective, the member avoids it
until the log has to be compacted, after about 20,000 entries.
"""

import inspect
import logging
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import trio

from failover.errors import BadAddress, UsageError
from failover.ids import MEMBER_ID_SIZE
from failover.net import host_names
from failover.state.application import application_id_of, max_members_of
from failover.state.log_records import NAME_SIZE_MAX
from failover.state.replica import DIGEST_SIZE_MAX
from failover.state.state_machine import StateMachine, WitnessMachine
from failover.util.signatures import signature_of

log = logging.getLogger("failover")

CONFIGURED_ADDRESSES_MAX = 4
INVITE_ID_SIZE_MAX = 32
"""The maximum size of an invite id, in bytes. A longer id would not fit in a Raft log record."""


def check(
    machine: StateMachine, serve: object, name: object, port: object, addresses: Sequence[str]
) -> tuple[tuple[str, ...], bool]:
    """Validate the arguments of `open_member`. Return the canonical addresses, and whether `snapshot` works.

    Raises BadAddress for an invalid port or address, and UsageError for any other invalid argument.
    """
    _check_loop()
    defects = _check_machine(machine)
    _check_admission_rules(machine)
    _check_serve(serve)
    if not _is_name(name):
        raise UsageError(f"name must be a string of 1 to {NAME_SIZE_MAX} bytes in UTF-8")
    if not isinstance(port, int):
        raise BadAddress(f"port must be an integer, got {port!r}; omit it to use any free port")
    return _check_addresses(addresses), not any(each.startswith("snapshot") for each in defects)


def check_member_id(member: object) -> None:
    """Raise UsageError unless `member` has the type and size of a member id.

    Without this check, a request with an invalid id would reach the host. The host would then reject it with a
    misleading error, which says that the action is not supported.
    """
    if not isinstance(member, bytes) or len(member) != MEMBER_ID_SIZE:
        raise UsageError(f"member must be a member id of {MEMBER_ID_SIZE} bytes, got {member!r:.80}")


def check_invite_id(invite_id: object) -> None:
    """Raise UsageError unless `invite_id` has the type and size of an invite id."""
    if not isinstance(invite_id, bytes) or len(invite_id) > INVITE_ID_SIZE_MAX:
        raise UsageError(f"invite_id must be the bytes of an `Invite.id`, got {invite_id!r:.80}")


def _check_loop() -> None:
    if not trio.lowlevel.in_trio_run():
        raise UsageError(
            "open_member must be called under trio (`trio.run`); with asyncio, pygame, pyglet or your own "
            "loop, use failover.start_member"
        )


def _check_addresses(given: Sequence[str]) -> tuple[str, ...]:
    parsed = [host_names.parse(text) for text in ([given] if isinstance(given, str) else given)]
    named = [each for each in parsed if isinstance(each, host_names.HostName)]
    if len(parsed) > CONFIGURED_ADDRESSES_MAX or len(named) > host_names.NAMES_MAX:
        raise BadAddress(
            f"too many addresses: pass at most {CONFIGURED_ADDRESSES_MAX}, of which at most "
            f"{host_names.NAMES_MAX} may be host names"
        )
    unfit = next((each for each in parsed if each.port == 0), None)
    if unfit is not None:
        raise BadAddress(f"address {unfit} needs a port other than 0, so that other members can connect to it")
    return tuple(map(str, parsed))


def _is_name(name: object) -> bool:
    try:
        return isinstance(name, str) and 1 <= len(name.encode()) <= NAME_SIZE_MAX
    except UnicodeEncodeError:  # the name contains a lone surrogate code point, which UTF-8 cannot encode
        return False


def _check_serve(serve: object) -> None:
    if serve is None:
        return
    if inspect.iscoroutine(serve):
        serve.close()  # avoids Python's "coroutine was never awaited" warning
        raise UsageError(
            "serve must be the server function itself, not the result of calling it; write serve=serve, "
            "without parentheses"
        )
    if not callable(serve):
        raise UsageError(f"serve must be a function, got {serve!r:.60}; write `async def serve(host): ...`")
    _check_call(
        serve, "the server function", "serve(host)", "use functools.partial to supply any other arguments", None
    )
    if inspect.isasyncgenfunction(serve):
        raise UsageError(
            "the server function must not contain `yield`: that makes it an async generator, which cannot "
            "be awaited"
        )


def _check_machine(machine: StateMachine) -> list[str]:
    if isinstance(machine, type):
        name = machine.__name__
        raise UsageError(f"the state machine must be an instance, got the class {name}; pass {name}()")
    name = type(machine).__name__
    for method in ("apply", "view"):
        if not callable(getattr(machine, method, None)):
            raise UsageError(f"{name} has no method `{method}`, which every state machine must define")
    if inspect.iscoroutinefunction(machine.apply):
        raise UsageError(f"{name}.apply must not be async; it must return its reply without waiting for anything")
    _check_call(
        machine.apply,
        f"{name}.apply",
        "apply(self, command, context)",
        "the library calls it with exactly these arguments",
        b"",
        None,
    )
    defects = [] if isinstance(machine, WitnessMachine) else list(find_defects(machine))
    for defect in defects:
        log.warning("%s.%s", name, defect)
    return defects


def _check_admission_rules(machine: StateMachine) -> None:
    application_id_of(machine)
    if not isinstance(getattr(type(machine), "max_members", None), property):  # a property may need a later state
        max_members_of(machine)
    refuse_join, name = getattr(machine, "refuse_join", None), f"{type(machine).__name__}.refuse_join"
    if refuse_join is None:
        return
    if not callable(refuse_join) or inspect.iscoroutinefunction(refuse_join):
        raise UsageError(f"{name} must be a method that is not async, got {refuse_join!r:.80}")
    _check_call(refuse_join, name, "refuse_join(self)", "the library calls it without arguments")


def _check_call(function: Callable[..., Any], name: str, wanted: str, hint: str, *arguments: object) -> None:
    try:
        signature = signature_of(function)
    except TypeError, ValueError:  # some functions that are written in C have no signature
        return
    try:
        signature.bind(*arguments)
    except TypeError as error:
        raise UsageError(f"{name} must be callable as {wanted} ({error}); {hint}") from None


def find_defects(machine: StateMachine) -> Iterator[str]:
    """Try out a state machine's methods, and yield the text of a warning for each defect found."""
    try:
        view = machine.view()
    # No warning is needed if `view` raises. `open_member` calls `view` again later, and reports the exception at
    # that point.
    except Exception:
        return
    if any(each is view for each in getattr(machine, "__dict__", {}).values()) and type(view).__hash__ is None:
        yield (
            f"view() returns the state machine's own mutable {type(view).__name__}; return a copy instead, "
            "because the original changes while it is being read, and modifying it makes this member "
            "diverge from the others"
        )
    try:
        digest = machine.digest()
        if not isinstance(digest, bytes) or len(digest) > DIGEST_SIZE_MAX:
            yield (
                f"digest() must return 4 to {DIGEST_SIZE_MAX} bytes, got {_describe(digest)}; members will stop "
                "when they compare states"
            )
    except Exception as error:
        yield f"digest() raises {type(error).__name__}: {error}; members will stop when they compare states"
    try:
        chunks = iter(machine.snapshot())
        chunk = next(chunks, b"")
        if not isinstance(chunk, bytes | bytearray | memoryview):
            yield (
                f"snapshot() must yield bytes, got {_describe(chunk)}; members will stop when the log is compacted"
            )
        if inspect.isgenerator(chunks):
            chunks.close()
    except Exception as error:
        yield f"snapshot() raises {type(error).__name__}: {error}; members will stop when the log is compacted"


def _describe(value: object) -> str:
    return f"{len(value)} bytes" if isinstance(value, bytes) else type(value).__name__
