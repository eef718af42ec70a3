"""Rebuilds the application's state from a storage file, without starting its member."""

import os
from contextlib import closing

from failover.errors import MalformedBytes, StorageCorrupt
from failover.net.tickets import Ticket
from failover.node.bootstrap.startup import open_storage
from failover.state.replica import Replica
from failover.state.state_machine import StateMachine
from failover.state.versions import decode_records
from failover.storage.contract import Storage


def replay_storage(
    machine: StateMachine, source: Storage | str | os.PathLike[str], ticket: str | None = None
) -> int | None:
    """Apply the stored snapshot and log to `machine`, including any entries that were never committed.

    Returns the cluster's version, or None if the storage is empty or belongs to another cluster than `ticket`.
    """
    with closing(open_storage(source)) as storage:
        identity = storage.identity()
        if identity is None or (ticket is not None and Ticket.parse(ticket).cluster != identity.cluster):
            return None
        replica, stored = Replica(machine), storage.load()
        try:
            if stored.snapshot is not None:
                replica.restore(stored.snapshot.last_index, storage.read_snapshot())
        except MalformedBytes as error:
            raise StorageCorrupt(f"cannot read the storage's snapshot ({error})") from None
        entries = [entry for entry in stored.entries if entry.index > replica.applied_index]
        for entry, record in zip(entries, decode_records(entries), strict=True):
            replica.apply(entry, record)
        return replica.cluster_info.version if replica.cluster_info else None
