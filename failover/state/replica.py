"""Applies the log: to the application's machine, the answered requests and the cluster info, in one order.

Everything here follows from the log alone, so it is the same on every member at the same index.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from failover.errors import ApplyFailed
from failover.ids import NO_GENERATION, Epoch, LogIndex, Term
from failover.raft.messages import Entry
from failover.state import versions
from failover.state.answered_requests import AnsweredKeys, AnsweredRequests, Fate
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    COMMAND_SIZE_MAX,
    FEATURE_LEVEL,
    AppCommand,
    Caller,
    Depart,
    Founding,
    KeyedCommand,
    NewGeneration,
    SystemAction,
    SystemCommand,
)
from failover.state.machine_calls import blamed, blaming
from failover.state.snapshot_format import chained, framed, unframed_untrusted
from failover.state.snapshot_tables import dump_cluster_info, read_untrusted, versions_in_untrusted
from failover.state.state_machine import Context, StateMachine, WitnessMachine

DIGEST_SIZE_MAX = 32


class Replica:
    """The replicated state of one member."""

    def __init__(self, machine: StateMachine, level: int = FEATURE_LEVEL) -> None:
        self.machine = machine
        self.on_action: Callable[[SystemAction, ClusterInfo, ClusterInfo], None] = lambda *_: None
        """Called after each system action, with the cluster info from before and after it."""
        self.is_witness = isinstance(machine, WitnessMachine)
        """Whether there is no application here."""
        self.versions = versions.versions_of(machine, level)
        """What this program understands."""
        self.kinds = versions.kinds_of(level)
        self.answered_requests = AnsweredRequests()
        self.answered_keys = AnsweredKeys()
        self.cluster_info: ClusterInfo | None = None
        self.time_us = 0
        """The newest cluster time in the log."""
        self.only_made_room = False
        """Whether all who went since the newest secrets only made room. Were there new ones each time, tickets
        and friends who were away would soon know none that counts."""
        self.applied_index = LogIndex(0)
        self._epoch = Epoch(NO_GENERATION, Term(0))
        """That of the last command, cached because it rarely changes."""
        self._cached_digest: tuple[LogIndex, bytes] | None = None
        with blaming("view", self.applied_index):
            self.view: object = machine.view()

    def apply(self, entry: Entry, record: object = None) -> bytes | None:
        """Apply a committed entry. Pass its `record` if it has been decoded already, as part of a batch.

        Returns:
            The reply for the entry's caller. A duplicate request gets the original reply and changes nothing.
            None means that there is no reply: the entry is not a command, or its caller is gone.

        Raises:
            ApplyFailed: the state machine raised an exception, so this member must stop.
            WrongVersion: the rest of the log needs a newer program, so this member must stop.
        """
        self.applied_index = entry.index
        if record is None and entry.command:
            record = self.kinds.record(entry.command)
        if isinstance(record, (AppCommand, KeyedCommand, SystemCommand)):
            if record.time_us > self.time_us:  # noqa: PLR1730  # `max` would be slower, for every entry
                self.time_us = record.time_us
            if type(record) is AppCommand and record.caller is None:
                return self._apply_to_machine(entry, record)
            return self._apply_once(entry, record)
        if isinstance(record, NewGeneration):
            assert self.cluster_info is not None
            self.cluster_info = self.cluster_info.after_parting(record)
        elif isinstance(record, Founding):
            founded = ClusterInfo.founded(record)
            self._play(entry.index, self.versions.oldest, founded)
            self.cluster_info = founded
        return None

    def refresh_view(self) -> None:
        """Take a new picture of the machine; called once for a batch of entries."""
        with blaming("view", self.applied_index):
            self.view = self.machine.view()

    def digest(self) -> bytes:
        """Of the machine's state."""
        with blaming("digest", self.applied_index):
            digest = self.machine.digest()
            if not isinstance(digest, bytes) or len(digest) > DIGEST_SIZE_MAX:
                raise TypeError(f"it returned {digest!r:.80}, not 4 to {DIGEST_SIZE_MAX} bytes")
            return digest

    def cached_digest(self) -> bytes:
        """Return `digest`, computed at most once per applied index, because it may hash the whole state."""
        if self._cached_digest is None or self._cached_digest[0] != self.applied_index:
            self._cached_digest = (self.applied_index, self.digest())
        return self._cached_digest[1]

    def knows_invite(self, invite: bytes) -> bool:
        """Whether it was not closed since it was opened."""
        return self.cluster_info is not None and invite in self.cluster_info.invites

    def snapshot(self) -> Iterator[bytes]:
        """The whole replicated state in pieces; what is applied after this call is not in it.

        Raises:
            MachineFailed: the machine raised, here or while the pieces are taken; this member must stop.
        """
        assert self.cluster_info is not None, "the first record founds the cluster info"
        tables = [
            self.time_us,
            self.answered_requests.dump(),
            dump_cluster_info(self.cluster_info),
            self.answered_keys.dump(),
        ]
        with blaming("snapshot", self.applied_index):
            pieces = blamed(iter(self.machine.snapshot()), self.applied_index)
        # A generator does nothing before its first piece is asked for; what it freezes, it must freeze now.
        return framed(tables, next(pieces, b""), pieces)

    def restore(self, index: LogIndex, chunks: Iterable[bytes]) -> None:
        """Replace the whole replicated state by a snapshot that stands at `index`.

        Raises:
            MalformedBytes: the library's tables in it break a rule; nothing was changed.
            WrongVersion: only other programs understand it; nothing was changed.
            MachineFailed: the machine raised; this member must stop.
        """
        rest = iter(chunks)
        values, first = unframed_untrusted(rest)
        versions.check(self.versions, *versions_in_untrusted(values))
        tables = read_untrusted(values)  # before anything is touched
        with blaming("restore", index):
            self.machine.restore(chained(first, rest))
        self.time_us, self.cluster_info = tables.time_us, tables.cluster_info
        self.answered_requests.load(tables.sessions, with_replies=not self.is_witness)
        self.answered_keys.load(tables.keys)
        self.only_made_room = False  # it does not say
        self.applied_index, self._cached_digest = index, None
        self.refresh_view()

    def _apply_once(self, entry: Entry, record: AppCommand | KeyedCommand | SystemCommand) -> bytes | None:
        caller = record.caller
        is_new = caller is not None and self._is_member(caller) and self.answered_requests.is_new(caller)
        # A membership is in force once it is appended, so the cluster info must follow even for a duplicate.
        if caller is not None and not is_new and entry.membership is None:
            return self.answered_requests.reply(caller) if self._is_member(caller) else None
        reply: bytes | None
        if isinstance(record, AppCommand):
            reply = self._apply_to_machine(entry, record)
        elif isinstance(record, KeyedCommand):
            reply = self._apply_keyed(entry, record)
        else:
            reply = self._apply_action(entry.index, record)
        if caller is not None and reply is not None and is_new and self._is_member(caller):
            self.answered_requests.add(caller, reply)
        return reply

    def _apply_keyed(self, entry: Entry, record: KeyedCommand) -> bytes | None:
        """Apply a command with an idempotency key, or return the reply that an earlier use of the key got."""
        member, mark = record.caller.member, record.mark
        fate = self.answered_keys.fate(member, mark)
        if fate is not Fate.NEW:  # if there is no reply, the sender retries and the host explains why
            return self.answered_keys.reply(member, mark.key) if fate is Fate.DONE else None
        reply = self._apply_to_machine(entry, record)
        self.answered_keys.add(member, mark, reply)
        return reply

    def _is_member(self, caller: Caller) -> bool:
        """What a removed member had done is forgotten, and must not be done again."""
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
                raise TypeError(f"apply returned {type(reply).__name__}, not 0 to {COMMAND_SIZE_MAX} bytes")
        except Exception as error:
            raise ApplyFailed(entry.index, f"{type(error).__name__}: {error}") from error
        return reply

    def _apply_action(self, index: LogIndex, record: SystemCommand) -> bytes:
        action, before = self.kinds.action(record.action), self.cluster_info
        assert before is not None
        after, reply = before.after(action)
        self._play(index, before.version, after)
        self.cluster_info = after
        if isinstance(action, Depart):
            self.only_made_room = record.caller is None and (self.only_made_room or not before.are_new_secrets_due)
            self.answered_requests.forget(action.member)
            self.answered_keys.forget(action.member)
        self.on_action(action, before, after)
        return reply

    def _play(self, index: LogIndex, before: int, cluster_info: ClusterInfo) -> None:
        """Go on by the version and level of this cluster info, if this program knows them."""
        versions.check(self.versions, cluster_info.version, cluster_info.level)
        migrate = getattr(self.machine, "migrate", None)
        if migrate is None:
            return
        for version in range(before + 1, cluster_info.version + 1):
            with blaming(f"migrate({version})", index):
                migrate(version)
