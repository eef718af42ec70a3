"""Applies committed log entries to one member's copy of the replicated state.

Raft decides the order of the entries, and `Replica` interprets them. `Replica` does no I/O and reads no clock. Its
state depends only on the log, so all members have the same state at the same index. That state has four parts:

- The application's state machine.
- The cluster metadata, `ClusterInfo`: member names and addresses, invites, secrets, and the versions of the game
  rules and log format.
- The deduplication tables, `ClientSessions` and `IdempotencyTable`.
- Cluster time: the greatest timestamp applied so far. This time never goes backward.

Each log entry holds at most one record (see `log_records`). A `Founding` or `NewGeneration` record sets up the
cluster metadata. An application command is passed to `StateMachine.apply`. A system command, such as admitting a
member, is passed to `ClusterInfo.after`. If a system command upgrades the game rules, the replica also calls the
state machine's `migrate` method.

Raft can commit the same request twice, because members retry their requests after a host migration. The replica
applies the first copy and caches the reply. A later copy only gets the cached reply. The deduplication tables are
replicated, so every member skips the same copies.

After each batch of entries, the member calls `refresh_view` to get an immutable view of the state. Other threads
read only that view, and never touch the state machine.

A snapshot contains all four parts of the state. Restoring a snapshot is therefore equivalent to applying the log
up to the snapshot's index. The replica itself writes nothing to disk. After a restart, the member restores its
latest snapshot and applies the later entries again.

A member must stop if it cannot apply a committed entry, because skipping the entry would make its state diverge.
An entry cannot be applied if the state machine raises an exception (`MachineFailed`), or if the entry needs a
newer program (`WrongVersion`). If the failure is deterministic, every member stops at the same entry. The log
stays intact, so the members can resume once the program has been fixed.
"""

import copy
import logging
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from failover.errors import ApplyFailed
from failover.ids import NO_GENERATION, Epoch, LogIndex, Term
from failover.raft.messages import Entry
from failover.state import versions
from failover.state.application import Application, application_id_of
from failover.state.cluster_info import ClusterInfo
from failover.state.deduplication import ClientSessions, IdempotencyTable, KeyStatus
from failover.state.log_records import (
    COMMAND_SIZE_MAX,
    FEATURE_LEVEL,
    Admit,
    AppCommand,
    Caller,
    Founding,
    KeyedCommand,
    NewGeneration,
    RemoveMember,
    SystemAction,
    SystemCommand,
)
from failover.state.machine_calls import checked_chunks, is_move, wrap_machine_errors
from failover.state.snapshot_format import chained, framed, unframed_untrusted
from failover.state.snapshot_tables import dump_cluster_info, read_untrusted, versions_in_untrusted
from failover.state.state_machine import Context, StateMachine, WitnessMachine

log = logging.getLogger("failover")

DIGEST_SIZE_MAX = 32


class _Stateless(WitnessMachine):
    """Stands in for a state machine that recognizes a move without applying it."""

    def __init__(self, machine: StateMachine) -> None:
        self.is_move = getattr(machine, "is_move", None)


class Replica:
    """One member's copy of the replicated state. See the module docstring for an overview."""

    def __init__(self, machine: StateMachine, level: int = FEATURE_LEVEL) -> None:
        self.machine = machine
        self.on_action: Callable[[SystemAction, ClusterInfo, ClusterInfo], None] = lambda *_: None
        """Called after each change to the cluster metadata, such as admitting a member.

        The arguments are the action that was applied, the old metadata and the new metadata.
        """
        self.on_fork: Callable[[NewGeneration], None] = lambda _: None
        """Called after the first record of a generation has been applied."""
        self.is_witness = isinstance(machine, WitnessMachine)
        """Whether this member is a witness, which keeps no application state."""
        self.versions = versions.versions_of(machine, level)
        """The versions of the game rules and of the library's log format that this program supports."""
        self.application_id = application_id_of(machine)
        """The state machine's `application_id`, or "" if it has none. A witness has none."""
        self.application = Application.of(machine)
        """The hashes of the application id and of the initial state, which a joiner's hashes must match."""
        self.client_sessions = ClientSessions()
        self.idempotency_table = IdempotencyTable()
        self.cluster_info: ClusterInfo | None = None
        self.time_us = 0
        """Cluster time in microseconds: the greatest timestamp applied so far."""
        self.only_evictions_since_rotation = False
        """True if at least one member was evicted, and none left otherwise, since the secrets last changed.

        An eviction is the removal of an offline member to make room for a new one. The host replaces the shared
        secrets after any departure except an eviction. If evictions counted too, the secrets would change so often
        that tickets and offline members would soon hold only obsolete secrets.
        """
        self.applied_index = LogIndex(0)
        self.last_move_index = LogIndex(0)
        """The index of the last entry that would be missed if this history were given up for another generation.

        Besides moves, that includes admitting a newcomer and removing a member. After `restore`, it is the
        snapshot's index, because any entry in a snapshot may have been a move.
        """
        self._judges_outcomes = hasattr(machine, "was_move") and hasattr(machine, "scratch_copy")
        self._defines_moves = self._judges_outcomes or hasattr(machine, "is_move")
        self._epoch = Epoch(NO_GENERATION, Term(0))
        """The epoch in which the last applied command was proposed.

        The value is cached, because it changes only when a member becomes the host.
        """
        self._cached_digest: tuple[LogIndex, bytes] | None = None
        with wrap_machine_errors("view", self.applied_index):
            self.view: object = machine.view()

    def apply(self, entry: Entry, record: object = None) -> bytes | None:
        """Apply a committed log entry.

        To avoid decoding the entry twice, pass its decoded command as `record` if you already have it.

        Returns:
            The reply for the member that sent the request, or None if there is no reply. For example, there is no
            reply if the entry is not a command, or if the sender has left the cluster. A duplicate request changes
            nothing and gets the original reply.

        Raises:
            ApplyFailed: The state machine raised an exception, so this member must stop.
            WrongVersion: The entry requires a newer program, so this member must stop.
        """
        self.applied_index = entry.index
        if record is None and entry.command:
            record = versions.decode_record(entry.command)
        if isinstance(record, (AppCommand, KeyedCommand, SystemCommand)):
            if record.time_us > self.time_us:  # noqa: PLR1730  # faster than `max` on this hot path
                self.time_us = record.time_us
            if type(record) is AppCommand and record.caller is None:
                return self._apply_to_machine(entry, record)
            return self._apply_once(entry, record)
        if isinstance(record, NewGeneration):
            assert self.cluster_info is not None
            self.cluster_info = self.cluster_info.after_fork(record)
            self.on_fork(record)
        elif isinstance(record, Founding):
            founded = ClusterInfo.founded(record)
            self._adopt_version(entry.index, self.versions.oldest, founded)
            self.cluster_info = founded
        return None

    def preview_moves(self, entries: Sequence[Entry]) -> list[LogIndex]:
        """Return the indexes of the moves among the next entries, which need not be committed.

        The entries are applied to a copy of this replica. One that cannot be applied counts as a move, and so do
        all later ones.
        """
        moves = []
        previewed = 0
        try:
            scratch = self._scratch_copy()
            for entry in entries:
                scratch.apply(entry)
                previewed += 1
                if scratch.last_move_index == entry.index:
                    moves.append(entry.index)
        except Exception:
            log.warning("cannot tell which log entries are moves, so all of them count", exc_info=True)
        return moves + [entry.index for entry in entries[previewed:]]

    def _scratch_copy(self) -> Replica:
        machine: Any = self.machine
        copied = machine.scratch_copy() if self._judges_outcomes else _Stateless(machine)
        scratch = Replica(copied, self.versions.level)
        scratch.cluster_info = self.cluster_info
        scratch.time_us = self.time_us
        scratch.client_sessions = copy.deepcopy(self.client_sessions)
        scratch.idempotency_table = copy.deepcopy(self.idempotency_table)
        return scratch

    def refresh_view(self) -> None:
        """Store a fresh view of the state machine in `self.view`. Call this once after each batch of entries."""
        with wrap_machine_errors("view", self.applied_index):
            self.view = self.machine.view()

    def digest(self) -> bytes:
        """Return the state machine's hash of its state.

        Raises MachineFailed if `StateMachine.digest` raises an exception or returns an invalid value.
        """
        with wrap_machine_errors("digest", self.applied_index):
            digest = self.machine.digest()
            if not isinstance(digest, bytes) or len(digest) > DIGEST_SIZE_MAX:
                raise TypeError(f"`digest` must return 4 to {DIGEST_SIZE_MAX} bytes, got {digest!r:.80}")
            return digest

    def cached_digest(self) -> bytes:
        """Return `self.digest()`, cached until the next entry is applied, because computing it may be slow."""
        if self._cached_digest is None or self._cached_digest[0] != self.applied_index:
            self._cached_digest = (self.applied_index, self.digest())
        return self._cached_digest[1]

    def snapshot(self) -> Iterator[bytes]:
        """Return a snapshot of the whole replicated state, as an iterator of chunks.

        Entries that are applied after this call do not affect the snapshot.

        Raises:
            MachineFailed: The state machine raised an exception, either here or during iteration, so this member
                must stop.
        """
        assert self.cluster_info is not None, "cannot take a snapshot before the first record is applied"
        tables = [
            self.time_us,
            self.client_sessions.dump(),
            dump_cluster_info(self.cluster_info),
            self.idempotency_table.dump(),
        ]
        return framed(tables, b"", self.machine_snapshot())

    def machine_snapshot(self) -> Iterator[bytes]:
        """Like `snapshot`, but return only the state machine's data."""
        with wrap_machine_errors("snapshot", self.applied_index):
            chunks = checked_chunks(iter(self.machine.snapshot()), self.applied_index)
        # A generator runs no code until it is first advanced. Fetch the first chunk here, so that the state
        # machine captures its state before any more entries are applied.
        return chained(next(chunks, b""), chunks)

    def restore(self, index: LogIndex, chunks: Iterable[bytes]) -> None:
        """Replace the whole replicated state with a snapshot taken at log index `index`.

        Raises:
            MalformedBytes: The library's own data in the snapshot is invalid. Nothing was changed.
            WrongVersion: This program does not support the snapshot's version. Nothing was changed.
            MachineFailed: The state machine raised an exception, so this member must stop.
        """
        rest = iter(chunks)
        values, first = unframed_untrusted(rest)
        versions.check(self.versions, *versions_in_untrusted(values))
        tables = read_untrusted(values)  # validate before changing any state
        with wrap_machine_errors("restore", index):
            self.machine.restore(chained(first, rest))
        self.time_us, self.cluster_info = tables.time_us, tables.cluster_info
        self.client_sessions.load(tables.sessions, with_replies=not self.is_witness)
        self.idempotency_table.load(tables.keys)
        # Snapshots do not include this flag, so its correct value is unknown. True would stop the host from
        # replacing the shared secrets, even if a removed member knows them. False is safe: at worst, the host
        # replaces the secrets unnecessarily.
        self.only_evictions_since_rotation = False
        self.applied_index, self.last_move_index, self._cached_digest = index, index, None
        self.refresh_view()

    def _apply_once(self, entry: Entry, record: AppCommand | KeyedCommand | SystemCommand) -> bytes | None:
        caller = record.caller
        is_new = caller is not None and self._is_member(caller) and self.client_sessions.is_new(caller)
        # Skip a duplicate request, unless its log entry changes the membership. Raft does not check for
        # duplicates, so it has already adopted that membership change. Skipping the entry would leave
        # `cluster_info` and Raft with different lists of members.
        if caller is not None and not is_new and entry.membership is None:
            return self.client_sessions.reply(caller) if self._is_member(caller) else None
        reply: bytes | None
        if isinstance(record, AppCommand):
            reply = self._apply_to_machine(entry, record)
        elif isinstance(record, KeyedCommand):
            reply = self._apply_keyed(entry, record)
        else:
            reply = self._apply_action(entry.index, record)
        if caller is not None and reply is not None and is_new and self._is_member(caller):
            self.client_sessions.add(caller, reply)
        return reply

    def _apply_keyed(self, entry: Entry, record: KeyedCommand) -> bytes | None:
        """Apply a command that has an idempotency key. If the key was used before, return the cached reply."""
        member, idempotency_key = record.caller.member, record.mark
        status = self.idempotency_table.status(member, idempotency_key)
        # Apply the command only if its key is new. A retry of an applied request gets the cached reply. There is
        # no reply if the key is too old or belongs to a different request. In those two cases the sender retries,
        # and the host rejects the retry with an error.
        if status is not KeyStatus.NEW:
            return self.idempotency_table.reply(member, idempotency_key.key) if status is KeyStatus.DONE else None
        reply = self._apply_to_machine(entry, record)
        self.idempotency_table.add(member, idempotency_key, reply)
        return reply

    def _is_member(self, caller: Caller) -> bool:
        """Return whether the sender of a request is still a member of the cluster.

        Requests from a former member must not be applied. Its deduplication records have been discarded, so a
        duplicate could no longer be detected.
        """
        assert self.cluster_info is not None
        return caller.member in self.cluster_info.members

    def _apply_to_machine(self, entry: Entry, record: AppCommand | KeyedCommand) -> bytes:
        info, epoch = self.cluster_info, self._epoch
        assert info is not None
        if epoch.term != entry.term or epoch.generation is not info.generation:
            epoch = self._epoch = Epoch(info.generation, entry.term)
        sender = record.caller.member if record.caller else None
        context = Context(entry.index, epoch, sender, self.time_us / 1_000_000, info.version)
        try:
            reply = self.machine.apply(record.body, context)
            if not isinstance(reply, bytes) or len(reply) > COMMAND_SIZE_MAX:
                raise TypeError(
                    f"apply must return a bytes object of 0 to {COMMAND_SIZE_MAX} bytes, got "
                    f"{type(reply).__name__}"
                )
        except Exception as error:
            raise ApplyFailed(entry.index, f"{type(error).__name__}: {error}") from error
        if not self._defines_moves or self._was_move(entry.index, record):
            self.last_move_index = entry.index
        return reply

    def _was_move(self, index: LogIndex, record: AppCommand | KeyedCommand) -> bool:
        if not self._judges_outcomes:
            return is_move(self.machine, index, record)
        machine: Any = self.machine
        with wrap_machine_errors("was_move", index):
            return bool(machine.was_move())

    def _apply_action(self, index: LogIndex, record: SystemCommand) -> bytes:
        action, before = versions.decode_action(record.action), self.cluster_info
        assert before is not None
        after, reply = before.after(action)
        self._adopt_version(index, before.version, after)
        self.cluster_info = after
        is_newcomer = isinstance(action, Admit) and action.info.member not in {*before.members, *before.former}
        if is_newcomer or (isinstance(action, RemoveMember) and action.is_removal):
            self.last_move_index = index
        if isinstance(action, RemoveMember):
            self.only_evictions_since_rotation = record.caller is None and (
                self.only_evictions_since_rotation or not before.are_new_secrets_due
            )
            self.client_sessions.forget(action.member)
            self.idempotency_table.forget(action.member)
        self.on_action(action, before, after)
        return reply

    def _adopt_version(self, index: LogIndex, before: int, cluster_info: ClusterInfo) -> None:
        """Migrate the state machine from rules version `before` to the version in `cluster_info`.

        Raises WrongVersion if this program does not support the cluster's version.
        """
        versions.check(self.versions, cluster_info.version, cluster_info.level)
        migrate = getattr(self.machine, "migrate", None)
        if migrate is None:
            return
        for version in range(before + 1, cluster_info.version + 1):
            with wrap_machine_errors(f"migrate({version})", index):
                migrate(version)
