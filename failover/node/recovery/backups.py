"""Takes a backup of the application's state, and creates a new cluster from one.

A restored cluster shares only its data with the original. It has a new id and new secrets, so members of the two
clusters can never exchange Raft messages. Two counters carry over, because applications rely on their order: the
log index continues where the backup ends, and the term (a fencing token) starts above the original's.
"""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import IO

from failover.errors import UsageError
from failover.ids import ClusterId, Generation, LogIndex, MemberId, SecretKey, Term
from failover.messages import WIRE, JoinAccepted
from failover.net.crypto.noise import public_key
from failover.net.secrets import Secrets
from failover.node.bootstrap.join_client import NOTE_CLUSTER
from failover.node.bootstrap.startup import check_application, open_storage
from failover.node.recovery.backup_format import BackupHeader, encode_backup, snapshot_untrusted, verify_untrusted
from failover.node.runtime.surroundings import Surroundings
from failover.raft.effects import HardState, SnapshotMeta
from failover.raft.membership import Membership
from failover.settings import Settings
from failover.state import versions
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import MemberInfo
from failover.state.machine_calls import wrap_machine_errors
from failover.state.replica import Replica
from failover.state.state_machine import StateMachine
from failover.storage.contract import Identity, Storage


def take_backup(replica: Replica, term: Term) -> Iterator[bytes]:
    """Capture the replica's current state, and return an iterator that serializes it as a backup file."""
    info = replica.cluster_info
    assert info is not None, "a read barrier has passed, so the first record has been applied"
    header = BackupHeader(
        replica.applied_index, term, replica.time_us, info.version, info.level, replica.application_id
    )
    return encode_backup(header, replica.machine_snapshot())


def restore_backup(
    machine: StateMachine,
    backup: str | os.PathLike[str],
    *,
    storage: Storage | str | os.PathLike[str],
    name: str = "member",
    settings: Settings | None = None,
    surroundings: Surroundings | None = None,
) -> None:
    """Create a new cluster from a file that holds the output of `Member.backup`. This call blocks.

    The new cluster has one member. Open `storage` with `open_member` to run it, and let the others join as new
    members. Members of the original cluster cannot connect to it.

    The new cluster's terms start above the backup's term and no lower than the current Unix time. Its epochs
    are therefore also higher than those that the original cluster reached after the backup.

    Args:
        machine: The application's state machine, in its initial state. It is used to check the backup, so pass a
            different instance to `open_member`.
        backup: The path of the backup file.
        storage: The path of a new storage file, or an empty `Storage`, which this function closes.
        name: The member's display name until it is first opened.
        settings: The settings that the member will use.
        surroundings: Replacements for the clock and the random number generator, mainly for tests.

    Raises:
        OSError: The backup file cannot be read.
        MalformedBytes: The file is not a backup, or is damaged or truncated. The storage was not opened.
        WrongVersion, MachineFailed: The state machine cannot load the backup. The storage was not opened.
        UsageError: The storage is not empty, or the backup belongs to another `application_id`.
        StorageInUse, StorageCorrupt, StorageFailed: The storage could not be opened or written.
    """
    settings, surroundings = settings or Settings(), surroundings or Surroundings()
    replica, entropy = Replica(machine, surroundings.level), surroundings.entropy
    with Path(backup).open("rb") as file:
        header = _load(replica, file)
    private_key = entropy(32)
    me = MemberInfo(MemberId(public_key(private_key)), name, (), replica.versions).sanitized()
    secrets = (Secrets(1, SecretKey(entropy(32)), SecretKey(entropy(32))),)
    replica.cluster_info = info = ClusterInfo(
        ClusterId(entropy(16)),
        Generation(entropy(16)),
        secrets,
        {me.member: me},
        {},
        version=header.version,
        level=header.level,
    )
    index, term = LogIndex(header.index), Term(max(header.term + 1, int(surroundings.unix_time())))
    with closing(open_storage(storage)) as store:
        if store.identity() is not None:
            raise UsageError("the storage already belongs to a member; restore into a new storage file")
        check_application(store, replica.application_id)
        hard_state = HardState(term, None, settings.timing.promise_ceiling_first_s)
        store.found(Identity(me.member, private_key, info.cluster), hard_state)
        meta = SnapshotMeta(index, term, Membership(voters=frozenset({me.member})), index)
        store.save_snapshot(meta, replica.snapshot(), replaces_log=True)
        # Write this record last. Without it the storage has no cluster, so an interrupted restore never runs.
        store.set_note(
            NOTE_CLUSTER, WIRE.encode(JoinAccepted(secrets, info.generation, (), info.version, info.level))
        )


def _load(replica: Replica, file: IO[bytes]) -> BackupHeader:
    """Verify the backup, and only then load it into the replica's state machine."""
    header = verify_untrusted(file)
    if header.application_id and header.application_id != replica.application_id:
        raise UsageError(f"the backup belongs to another application, {header.application_id!r}")
    versions.check(replica.versions, header.version, header.level)
    with wrap_machine_errors("restore", LogIndex(header.index)):
        replica.machine.restore(snapshot_untrusted(file))
    replica.applied_index, replica.time_us = LogIndex(header.index), header.time_us
    return header
