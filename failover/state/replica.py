"""Applies the log: to the application's machine, the answered requests and the cluster info, in one order.

Everything here follows from the log alone, so it is the same on every member at the same index.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from failover.errors import ApplyFailed
from failover.ids import Epoch, LogIndex, Term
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
from failover.state.machine_calls import IN_ONE_THREAD, Outside, blamed, blaming
from failover.state.snapshot_format import chained, framed, unframed_untrusted
from failover.state.snapshot_tables import dump_cluster_info, read_untrusted, versions_in_untrusted
from failover.state.state_machine import Context, StateMachine, WitnessMachine

DIGEST_SIZE_MAX = 32


@dataclass(frozen=True, slots=True)
class Applied:
    """What came of one entry."""

    entry: Entry
    caller: Caller | None = None
    reply: bytes | None = None
    """None: not carried out, because it had been before, or its caller is gone."""
    action: SystemAction | None = None
    """The library's own action, if it was one."""


class Replica:
    """The replicated state of one member."""

    def __init__(self, machine: StateMachine, level: int = FEATURE_LEVEL) -> None:
        self.machine = machine
        self.outside: Outside = IN_ONE_THREAD
        """Entered while the machine works."""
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
        self._cached_digest: tuple[LogIndex, bytes] | None = None
        with blaming("view", self.applied_index, self.outside):
            self.view: object = machine.view()

    def apply(self, entry: Entry) -> Applied:
        """Carry out one committed entry.

        Raises:
            ApplyFailed: the machine raised; this member must stop.
            WrongVersion: from here on only newer programs understand the log; this member must stop.
        """
        self.applied_index = entry.index
        if not entry.command:
            return Applied(entry)
        record = self.kinds.record(entry.command)
        if isinstance(record, AppCommand):
            self.time_us = max(self.time_us, record.time_us)
            return self._once(entry, record.caller, lambda: self._apply_to_machine(entry, record), None)
        if isinstance(record, KeyedCommand):
            self.time_us = max(self.time_us, record.time_us)
            return self._once_by_key(entry, record)
        if isinstance(record, SystemCommand):
            self.time_us = max(self.time_us, record.time_us)
            action = self.kinds.action(record.action)
            if isinstance(action, Depart) and self.cluster_info is not None:
                is_first = not self.cluster_info.are_new_secrets_due
                self.only_made_room = record.caller is None and (is_first or self.only_made_room)
            return self._once(entry, record.caller, lambda: self._apply_action(entry.index, action), action)
        if isinstance(record, NewGeneration):
            assert self.cluster_info is not None
            self.cluster_info = self.cluster_info.after_parting(record)
            return Applied(entry)
        assert isinstance(record, Founding)
        founded = ClusterInfo.founded(record)
        self._play(entry.index, self.versions.oldest, founded)
        self.cluster_info = founded
        return Applied(entry)

    def refresh_view(self) -> None:
        """Take a new picture of the machine; called once for a batch of entries."""
        with blaming("view", self.applied_index, self.outside):
            self.view = self.machine.view()

    def digest(self) -> bytes:
        """Of the machine's state."""
        with blaming("digest", self.applied_index, self.outside):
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
        with blaming("snapshot", self.applied_index, self.outside):
            pieces = blamed(iter(self.machine.snapshot()), self.applied_index, self.outside)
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
        with blaming("restore", index, self.outside):
            self.machine.restore(chained(first, rest))
        self.time_us, self.cluster_info = tables.time_us, tables.cluster_info
        self.answered_requests.load(tables.sessions, with_replies=not self.is_witness)
        self.answered_keys.load(tables.keys)
        self.only_made_room = False  # it does not say
        self.applied_index, self._cached_digest = index, None
        self.refresh_view()

    def _once(
        self, entry: Entry, caller: Caller | None, carry_out: Callable[[], bytes], action: SystemAction | None
    ) -> Applied:
        if caller is None:
            return Applied(entry, None, carry_out(), action)
        is_new = self._is_member(caller) and self.answered_requests.is_new(caller)
        # A change of membership is in force since it was appended: the cluster info follows, whoever asked.
        if not is_new and entry.membership is None:
            return self._known(entry, caller)
        reply = carry_out()
        if is_new and self._is_member(caller):
            self.answered_requests.add(caller, reply)
        return Applied(entry, caller, reply, action)

    def _known(self, entry: Entry, caller: Caller) -> Applied:
        """What is not carried out, because it had been before, or its caller is gone."""
        return Applied(entry, caller, self.answered_requests.reply(caller) if self._is_member(caller) else None)

    def _once_by_key(self, entry: Entry, record: KeyedCommand) -> Applied:
        """Carry out what has a key, or find what came of it when an earlier run of its sender asked for it."""
        caller, mark = record.caller, record.mark
        if not self._is_member(caller) or not self.answered_requests.is_new(caller):
            return self._known(entry, caller)
        match self.answered_keys.fate(caller.member, mark):
            case Fate.NEW:
                reply = self._apply_to_machine(entry, record)
                self.answered_keys.add(caller.member, mark, reply)
            case Fate.DONE:
                reply = self.answered_keys.reply(caller.member, mark.key)
            case _:
                return Applied(entry, caller)  # its sender asks again, and is told why
        self.answered_requests.add(caller, reply)
        return Applied(entry, caller, reply)

    def _is_member(self, caller: Caller) -> bool:
        """What a removed member had done is forgotten, and must not be done again."""
        assert self.cluster_info is not None
        return caller.member in self.cluster_info.members

    def _apply_to_machine(self, entry: Entry, record: AppCommand | KeyedCommand) -> bytes:
        assert self.cluster_info is not None
        sender = record.caller.member if record.caller else None
        epoch = Epoch(self.cluster_info.generation, Term(entry.term))
        context = Context(entry.index, epoch, sender, self.time_us / 1_000_000, self.cluster_info.version)
        try:
            with self.outside:
                reply = self.machine.apply(record.body, context)
            if not isinstance(reply, bytes) or len(reply) > COMMAND_SIZE_MAX:
                raise TypeError(f"apply returned {type(reply).__name__}, not 0 to {COMMAND_SIZE_MAX} bytes")
        except Exception as error:
            raise ApplyFailed(entry.index, f"{type(error).__name__}: {error}") from error
        return reply

    def _apply_action(self, index: LogIndex, action: SystemAction) -> bytes:
        assert self.cluster_info is not None
        cluster_info, reply = self.cluster_info.after(action)
        self._play(index, self.cluster_info.version, cluster_info)
        self.cluster_info = cluster_info
        if isinstance(action, Depart):
            self.answered_requests.forget(action.member)
            self.answered_keys.forget(action.member)
        return reply

    def _play(self, index: LogIndex, before: int, cluster_info: ClusterInfo) -> None:
        """Go on by the version and level of this cluster info, if this program knows them."""
        versions.check(self.versions, cluster_info.version, cluster_info.level)
        migrate = getattr(self.machine, "migrate", None)
        if migrate is None:
            return
        for version in range(before + 1, cluster_info.version + 1):
            with blaming(f"migrate({version})", index, self.outside):
                migrate(version)
