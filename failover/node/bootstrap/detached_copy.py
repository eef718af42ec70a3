"""Copies a member's storage into one that can be opened as a separate cluster.

The copy keeps the member's id, because games assign seats by it. A plain copy would therefore vote twice, or be
refused as an old backup. So the cluster's id and all its secrets are replaced, and the log gets one more entry, as
if the member had continued alone. None of this needs the application's state machine. If the member was removed,
the copy ends before that, so that it can still be continued.

The replacements depend only on the originals and on the generation. If several players open their copies of one
game, they are therefore forks of one cluster, and the usual rule brings them together.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile

from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from failover.ids import GENERATION_SIZE, ClusterId, Generation, LogIndex, MemberId, SecretKey, Term
from failover.messages import WIRE, JoinAccepted
from failover.net.secrets import Secrets
from failover.node.bootstrap.history_notes import term_ends
from failover.node.bootstrap.join_client import NOTE_APPLICATION, NOTE_CLUSTER, NOTE_KIND, WITNESS
from failover.node.runtime.surroundings import Entropy
from failover.raft.effects import Write
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    ACTIONS,
    RECORDS,
    TERMS_MAX,
    Ancestor,
    Founding,
    MemberInfo,
    NewGeneration,
    NewSecrets,
    OpenInvite,
    RemoveMember,
    SystemCommand,
    TermEnd,
    Versions,
    is_app_command,
)
from failover.state.replica import Replica
from failover.state.snapshot_format import framed, unframed_untrusted
from failover.state.snapshot_tables import CLUSTER_AT, dump_cluster_info, read_untrusted
from failover.state.state_machine import WitnessMachine
from failover.storage.contract import Storage, Stored


def copy_detached(
    source: Storage, target: Storage, generation: Generation, entropy: Entropy, last_index: int | None = None
) -> None:
    """Copy the history in `source`, which must not be empty, into the empty storage `target`.

    The copy lacks any entries after `last_index`, unless the snapshot includes them.
    """
    identity = source.identity()
    assert identity is not None
    stored = source.load()
    kept = takewhile(lambda entry: not _removes(entry, identity.member), stored.entries)
    stored = replace(
        stored, entries=tuple(each for each in kept if last_index is None or each.index <= last_index)
    )
    keys = _Keys(generation)
    target.found(replace(identity, cluster=ClusterId(keys.derive(identity.cluster))), stored.hard_state)
    if stored.snapshot is not None:
        target.save_snapshot(
            stored.snapshot, keys.in_snapshot(source.read_snapshot(), identity.member), replaces_log=True
        )
    snapshot_index = stored.snapshot.last_index if stored.snapshot else 0
    entries = tuple(keys.in_entry(entry) for entry in stored.entries if entry.index > snapshot_index)
    target.write((Write(number=1, entries=entries),))

    for key in (NOTE_KIND, NOTE_APPLICATION):
        target.set_note(key, source.get_note(key) or b"")
    replica = fork_stored(target, _terms_of_copy(stored, target), entropy)
    # A member's requests are ignored if its incarnation is lower than that of its earlier requests.
    target.begin_incarnation(replica.client_sessions.session_of(identity.member))


def _terms_of_copy(stored: Stored, target: Storage) -> list[TermEnd]:
    """Return the copy's terms, and any earlier ones that only the source's log still shows."""
    own = term_ends(target.load())
    return [*own, *(each for each in term_ends(stored) if each.term < own[-1].term)]


def _removes(entry: Entry, member: MemberId) -> bool:
    if entry.membership is None or not entry.command:
        return False
    record = RECORDS.decode_untrusted(entry.command)
    if not isinstance(record, SystemCommand):
        return False
    action = ACTIONS.decode_untrusted(record.action)
    return isinstance(action, RemoveMember) and action.member == member


def _readmitted(info: ClusterInfo, member: MemberId) -> ClusterInfo:
    """Undo a member's removal. The member publishes its name and addresses again when it starts."""
    if member not in info.departed:
        return info
    unnamed = MemberInfo(member, "", (), Versions(info.version, info.version, info.level))
    departed = tuple(each for each in info.departed if each != member)
    return replace(info, members=info.members | {member: unnamed}, departed=departed)


def fork_stored(storage: Storage, terms: Sequence[TermEnd], entropy: Entropy) -> Replica:
    """Append the entry with which a storage's member continues alone, and return the state before that entry."""
    identity = storage.identity()
    replica = _replayed(storage)
    info = replica.cluster_info
    assert identity is not None and info is not None
    # A witness, or a member that never received its own admission, can only wait for the others' copies.
    if identity.member in info.members and storage.get_note(NOTE_KIND) != WITNESS:
        parent = Ancestor(info.generation, replica.applied_index, tuple(terms[:TERMS_MAX]))
        record = NewGeneration(Generation(entropy(GENERATION_SIZE)), identity.member, parent)
        hard_state = storage.load().hard_state
        term = Term(hard_state.term + 1)
        alone = Membership(frozenset({identity.member}))
        fork = Entry(LogIndex(parent.index + 1), term, RECORDS.encode(record), alone)
        storage.write((Write(number=2, hard_state=replace(hard_state, term=term), entries=(fork,)),))
        info = info.after_fork(record)
    known = JoinAccepted(info.secrets, info.generation, (), info.version, info.level)
    storage.set_note(NOTE_CLUSTER, WIRE.encode(known))
    return replica


def _replayed(storage: Storage) -> Replica:
    replica = Replica(WitnessMachine())
    stored = storage.load()
    if stored.snapshot is not None:
        replica.restore(stored.snapshot.last_index, storage.read_snapshot())
    for entry in stored.entries:
        replica.apply(entry)
    return replica


class _Keys:
    """Replaces the cluster's id and secrets wherever a history contains them."""

    def __init__(self, generation: Generation) -> None:
        self._label = b"failover archive" + generation

    def derive(self, original: bytes) -> bytes:
        return HKDF(SHA256(), len(original), salt=None, info=self._label).derive(original)

    def in_entry(self, entry: Entry) -> Entry:
        if not entry.command or is_app_command(entry.command):
            return entry
        record = RECORDS.decode_untrusted(entry.command)
        if isinstance(record, Founding):
            cluster = ClusterId(self.derive(record.cluster))
            record = replace(record, cluster=cluster, secrets=self._in_secrets(record.secrets))
        elif isinstance(record, SystemCommand):
            action = ACTIONS.decode_untrusted(record.action)
            if isinstance(action, NewSecrets):
                action = NewSecrets(self._in_secrets(action.secrets))
            elif isinstance(action, OpenInvite):
                action = self._in_invite(action)
            record = replace(record, action=ACTIONS.encode(action))
        return Entry(entry.index, entry.term, RECORDS.encode(record), entry.membership)

    def in_snapshot(self, chunks: Iterator[bytes], member: MemberId) -> Iterator[bytes]:
        tables, first = unframed_untrusted(chunks)
        info = _readmitted(read_untrusted(tables).cluster_info, member)
        info = replace(
            info,
            cluster=ClusterId(self.derive(info.cluster)),
            secrets=tuple(map(self._in_secrets, info.secrets)),
            invites={key: self._in_invite(invite) for key, invite in info.invites.items()},
        )
        tables[CLUSTER_AT] = dump_cluster_info(info)
        return framed(tables, first, chunks)

    def _in_secrets(self, secrets: Secrets) -> Secrets:
        psk = SecretKey(self.derive(secrets.psk))
        entry_key = SecretKey(self.derive(secrets.entry_key))
        return Secrets(secrets.version, psk, entry_key)

    def _in_invite(self, invite: OpenInvite) -> OpenInvite:
        return replace(invite, secret=self.derive(invite.secret))
