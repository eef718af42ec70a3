"""The interface that an application implements: a deterministic state machine.

Every member applies the same commands in the same order, so the same code produces the same state everywhere.
"""

from collections.abc import Iterable, Iterator
from dataclasses import field
from typing import Protocol

from failover.ids import Epoch, LogIndex, MemberId, immutable
from failover.state.chance import DeterministicRandom
from failover.state.log_records import VERSION_MAX


@immutable
class Context:
    """Information about the command that is being applied. It is identical on every member."""

    index: LogIndex
    """The command's position in the log."""
    epoch: Epoch
    """The epoch in which the command was proposed. A new epoch begins each time a member becomes the host."""
    sender: MemberId | None
    """The authenticated id of the member that sent the request; None if the host proposed the command itself."""
    time: float
    """Cluster time in seconds, assigned by the host. It never decreases, and it pauses while there is no host."""
    version: int = 1
    """The version of the game rules under which to apply the command.

    This value is fixed for each command. If the log is replayed after an upgrade, old commands still get the old
    version.
    """
    _random: DeterministicRandom | None = field(default=None, init=False, repr=False, compare=False)

    @property
    def random(self) -> DeterministicRandom:
        """A random number generator that gives the same results on every member.

        For example, `context.random.randint(1, 6)` rolls a die.
        """
        if self._random is None:  # create the generator on first use; most commands never need it
            object.__setattr__(self, "_random", DeterministicRandom(self.epoch, self.index, self.time))
        assert self._random is not None
        return self._random


class StateMachine[View = object](Protocol):
    """The application's replicated state and the rules that change it.

    Every member has its own instance, and all instances must stay identical. The constructor must therefore be
    deterministic, just like `apply`: do not build the initial state from `random`, the clock or anything else that
    differs between computers.

    The library calls all methods from the member's thread. Other threads read only the value that `view` returns.
    The type argument is the type of that value, and of `Member.state`. It defaults to `object`.

    If a method raises an exception, the member stops with `MachineFailed`, which names the method and the log
    index. Every member applies the same commands, so one bad command can stop all members. Report an invalid
    command in the reply instead of raising an exception.

    To change the rules while players still have storage files from an older version, define these optional
    attributes (see docs/low-level/rolling-upgrades.md):

    - `version: int`: the newest version of the rules that this class supports, from 1 to 65,535. Defaults to 1.
    - `oldest_version: int`: the oldest version that this class supports. Defaults to `version`. The constructor
      must create the initial state in the format of `oldest_version`.
    - `migrate(version: int) -> None`: converts the state from `version - 1` to `version`, deterministically. When
      the cluster upgrades, every member calls this method at the same log index, once for each new version. The
      method is also called when a cluster is created with a version above `oldest_version`.
    - `waits_for_former_members: bool`: whether an upgrade also waits for the members that `continue_alone` left
      behind, until they update or are removed. Defaults to False, in which case they must update before returning.

    To control who joins, define any of these (see docs/low-level/joining.md). A refused joiner gets
    `NotAdmitted` before it becomes a member or receives any state. Witnesses and returning members are exempt.

    - `application_id: str`: identifies the game, such as "org.example.cards". The cluster refuses a program with
      another id or with none. With or without an id, it refuses one whose initial state differs.
    - `max_members: int`: the maximum number of members. Disconnected members count, and witnesses do not. The host
      reads it at each admission, so it may be a property.
    - `refuse_join() -> str | None`: called on the host before it admits a new member, possibly several times.
      Return a sentence for the player to refuse the joiner, or None to admit it. It must not change the state.
    - `refuse_joiner(name: str, oldest_version: int, version: int) -> str | None`: like `refuse_join`, for a
      decision that depends on the joiner's name or on the versions that it supports. It is called first.

    After `continue_alone`, a member joins the other side's game by itself only if that loses no move (see
    docs/low-level/quorum-loss.md). Every command counts as a move, unless you define these methods:

    - `is_move(command: bytes, sender: MemberId | None) -> bool`: return False for commands that no player would
      miss, such as clock ticks and presence updates. The result must depend only on the arguments.
    - `was_move() -> bool` and `scratch_copy() -> StateMachine`: define both if the outcome matters, as with a
      rejected move or a tick that ends the match. `was_move` judges the command that was just applied, in place of
      `is_move`. `scratch_copy` returns an instance with the same state and no side effects, on which the library
      tries out commands that may not be committed.
    """

    def apply(self, command: bytes, context: Context) -> bytes:
        """Apply one command to the state, and return the reply for its sender.

        The result must depend only on the state, `command` and `context`.

        `command` can contain arbitrary bytes, so validate it here. To reject a command, return a reply that says
        so instead of raising an exception. An exception stops the member with `ApplyFailed`. Every member applies
        the same command, so the same exception can stop all members.

        Returns:
            The reply, 0 to 65,536 bytes.
        """
        ...

    def view(self) -> View:
        """Return an immutable view of the state that any thread can read. Called after each batch of commands."""
        ...

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the whole state, and yield it as chunks of bytes.

        Producing one chunk should take at most 5 ms.

        The snapshot must show the state as it was when this method was called. The library can call `apply`
        between two chunks, so capture the state before you yield the first chunk.
        """
        ...

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the whole state with a snapshot, which may have been taken by this member or by another one.

        The chunks are about 64 KiB each, regardless of how `snapshot` divided the data. The library calls no other
        method of the state machine until `restore` returns.

        Process the chunks one at a time, because the member handles network traffic whenever you fetch the next
        chunk. Parsing a large snapshot in a single call blocks the member's thread. If that keeps a voter from
        answering heartbeats, the host may lose its lease. The built-in UDP transport answers heartbeats from a
        separate thread, but it cannot do so while your call holds the GIL.
        """
        ...

    def digest(self) -> bytes:
        """Return a hash of the state, 4 to 32 bytes long. Members compare digests to detect divergence.

        Equal states must have equal digests, and different states should have different ones.
        """
        ...


class WitnessMachine:
    """A `StateMachine` without state, for a witness: a member that votes but never becomes the host.

    To run a witness, pass an instance to `open_member`. Only the host replies to requests, so the empty replies
    from `apply` are never sent. A witness stores snapshots on disk, but never reads the application's data in
    them.
    """

    version, oldest_version = VERSION_MAX, 1
    """A witness claims to support every version of the game rules, so that it never blocks an upgrade."""

    def apply(self, command: bytes, context: Context) -> bytes:
        return b""

    def view(self) -> object:
        """Return None, since there is no state."""
        return None

    def snapshot(self) -> Iterator[bytes]:
        """Raise AssertionError. A witness has no state, so the library must never call this method."""
        raise AssertionError("a witness has no state to snapshot")

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Ignore the snapshot without reading it."""

    def digest(self) -> bytes:
        """Return an empty digest. A witness's digest is never compared with those of other members."""
        return b""
