"""`Checked`: a state machine wrapper that detects nondeterminism and incomplete snapshots during development.

Example:
    failover.start_member(Checked(Board), storage="game.db", create=True)
"""

import logging
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Any

from failover.state.application import max_members_of
from failover.state.state_machine import Context, StateMachine
from failover.testing.checkers import Violation
from failover.testing.determinism.check import DETERMINISM_HINT

log = logging.getLogger("failover")

DEPTH_MAX = 8
"""Maximum nesting depth that `difference` inspects."""
PLAIN = (type(None), bool, int, float, str, bytes)


class Checked[View = object]:
    """Wraps a state machine and checks its determinism while the application runs.

    Each command is applied to two copies of the state machine, and their replies and digests are compared. One
    copy is periodically restored from a snapshot of the other. On a mismatch, the member stops with `ApplyFailed`,
    and the error names the field that differs.

    The checks more than double the cost of a command, so remove the wrapper from release builds.
    """

    def __init__(self, make: Callable[[], StateMachine[View]], *, restore_every: int = 8) -> None:
        """Create the two copies of the state machine that are compared.

        Both copies apply every command, so anything that the state machine's `apply` prints appears twice.

        Args:
            make: A callable that returns a new state machine, such as its class.
            restore_every: Number of commands between snapshot checks.

        Raises:
            Violation: The two new copies differ, so the constructor is not deterministic.
        """
        self._make, self._restore_every = make, restore_every
        self._machine, self._copy = make(), make()
        self._digest = self._machine.digest()
        self._applied = 0
        if self._copy.digest() != self._digest:
            where = difference(self._machine, self._copy) or "the digests differ"
            raise Violation(
                f"the constructor of {type(self._machine).__name__} is not deterministic: {where}; create a fixed "
                "initial state, and draw random numbers in `apply` with `context.random`"
            )
        for name in ("version", "oldest_version", "waits_for_former_members", "application_id", "is_move"):
            if hasattr(self._machine, name):
                setattr(self, name, getattr(self._machine, name))
        if hasattr(self._machine, "migrate"):
            self.migrate = self._migrate

    @property
    def max_members(self) -> int | None:
        """The wrapped state machine's current member limit, or None if it has none."""
        return max_members_of(self._machine)

    def refuse_join(self) -> str | None:
        """Return the wrapped state machine's reason to refuse a new member, or None if it has none."""
        refuse_join = getattr(self._machine, "refuse_join", None)
        return None if refuse_join is None else refuse_join()

    def refuse_joiner(self, name: str, oldest_version: int, version: int) -> str | None:
        """Return the wrapped state machine's reason to refuse this joiner, or None if it has none."""
        refuse_joiner = getattr(self._machine, "refuse_joiner", None)
        return None if refuse_joiner is None else refuse_joiner(name, oldest_version, version)

    def _migrate(self, version: int) -> None:
        for machine in (self._machine, self._copy):
            machine.migrate(version)  # type: ignore[attr-defined]
        self._digest = self._machine.digest()

    def apply(self, command: bytes, context: Context) -> bytes:
        """Apply the command to both copies and return the reply. Raises Violation if the copies differ."""
        self._applied += 1
        what = f"command {self._applied} ({command!r:.60})"
        if self._machine.digest() != self._digest:
            raise Violation(
                f"the state changed outside `apply`, some time before {what}; make `view()` return a copy, "
                "so that its callers cannot modify the state"
            )
        reply = self._machine.apply(command, context)
        # The context holds an RNG. Give the second state machine its own copy of the context, so that both state
        # machines draw the same random numbers.
        other = self._copy.apply(command, replace(context))
        if reply != other:
            raise Violation(
                f"the state machine's two copies disagree: {what} returned {reply!r:.80} on one copy and "
                f"{other!r:.80} on the other. {DETERMINISM_HINT}"
            )
        self._digest = self._machine.digest()
        if self._digest != self._copy.digest():
            where = difference(self._machine, self._copy) or "the digests differ"
            raise Violation(
                f"{what} left the two copies of the state machine in different states: {where}. {DETERMINISM_HINT}"
            )
        if self._applied % self._restore_every == 0:
            self._copy = self._restored(what)
        return reply

    def _restored(self, what: str) -> StateMachine[View]:
        """Return a new state machine restored from a snapshot of `_machine`.

        Raises Violation if the two state machines have different digests.
        """
        restored = self._make()
        restored.restore(iter([b"".join(self._machine.snapshot())]))
        where = difference(self._machine, restored)
        if restored.digest() != self._digest:
            where = where or "the digests differ"
            raise Violation(f"the snapshot after {what} does not contain the whole state: {where}")
        if where:
            log.warning(
                "restoring the snapshot taken after %s gave the expected digest, but a field differs: %s",
                what,
                where,
            )
        return restored

    def view(self) -> View:
        """Return the wrapped state machine's read-only view of its state."""
        return self._machine.view()

    def snapshot(self) -> Iterator[bytes]:
        """Return the snapshot chunks of the wrapped state machine."""
        return self._machine.snapshot()

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Restore the snapshot into two new state machines, which replace the two that are being compared."""
        data = b"".join(chunks)
        self._machine, self._copy = self._make(), self._make()
        for machine in (self._machine, self._copy):
            machine.restore(iter([data]))
        self._digest = self._machine.digest()

    def digest(self) -> bytes:
        """Return the digest of the wrapped state machine."""
        return self._machine.digest()


def difference(one: object, other: object, name: str = "", depth: int = 0) -> str:
    """Describe the first field in which two objects differ. Return "" if all comparable fields are equal."""
    if isinstance(one, PLAIN) or isinstance(other, PLAIN):
        return "" if (type(one), one) == (type(other), other) else _mismatch(name, one, other)
    if type(one) is not type(other):
        return _mismatch(name, one, other)
    if depth == DEPTH_MAX:
        return ""
    if isinstance(one, set | frozenset) and one != other:
        return _mismatch(name, one, other)
    for key, (mine, theirs) in _parts(one, other):
        where = key if not name else f"{name}{key}" if key.startswith("[") else f"{name}.{key}"
        if found := difference(mine, theirs, where, depth + 1):
            return found
    return ""


def _mismatch(name: str, one: object, other: object) -> str:
    return f"{name} is {one!r:.60} in one copy and {other!r:.60} in the other"


class _Missing:
    def __repr__(self) -> str:
        return "missing"


MISSING = _Missing()


def _parts(one: Any, other: Any) -> Iterator[tuple[str, tuple[object, object]]]:
    """Pair up the elements, dictionary values or attributes of two objects of the same type.

    Yields `(label, (value in one, value in other))`, where the label is the index, key or attribute name.
    """
    if isinstance(one, list | tuple):
        for at in range(max(len(one), len(other))):
            pair = [each[at] if at < len(each) else MISSING for each in (one, other)]
            yield f"[{at}]", (pair[0], pair[1])
    elif isinstance(one, dict):
        for key in {**one, **other}:
            yield f"[{key!r}]", (one.get(key, MISSING), other.get(key, MISSING))
    elif hasattr(one, "__dict__"):
        for key in {**vars(one), **vars(other)}:
            yield key, (vars(one).get(key, MISSING), vars(other).get(key, MISSING))
