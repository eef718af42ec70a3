"""Moves this member from its own generation (branch of the cluster's history) to another generation.

The member keeps its identity. It joins the other generation, saves the commands that only its old log contains to
a file, and discards that log.

All of this happens while the storage is being opened, before the main loop runs, so a running member never holds
parts of two generations. The storage is reset in the last step. After a crash before that step, the member resumes
in its old generation and can try to rejoin again.
"""

from __future__ import annotations

import base64
import logging
import os
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import Annotated

from failover.encoding.bounds import MaxSize
from failover.encoding.codec import Codec
from failover.errors import MalformedBytes, StorageFailed, Unreachable
from failover.events import Rejoined
from failover.ids import Generation, LogIndex, Term, immutable
from failover.messages import WIRE, JoinAccepted
from failover.net.secrets import SECRETS_MAX
from failover.net.tickets import CONTACTS_MAX, Contact
from failover.node.bootstrap.join_client import NOTE_CLUSTER, JoinClient
from failover.raft.effects import HardState
from failover.raft.messages import Entry
from failover.state import versions
from failover.state.log_records import RECORDS, Ancestor, AppCommand, KeyedCommand, MemberInfo
from failover.storage.contract import Storage
from failover.storage.scanned_files import retry_if_locked

log = logging.getLogger("failover")

NOTE_REJOIN = "rejoin"
"""The key of the metadata record that stores an encoded `Rejoin` plan. On its next start, the member clears the
record and attempts the plan once.
"""
NOTE_PAST_GENERATIONS = "been"
"""The key of the metadata record that lists the generations (branches of the cluster's history) that this member
has left. Each generation id takes 16 bytes.
"""
PAST_GENERATIONS_MAX = 64
REJOIN_CONTACTS_MAX = 16
"""The maximum number of members that a `Rejoin` plan lists as contacts."""


@immutable
class Rejoin:
    """A stored plan to move this member to another generation (branch of the cluster's history).

    It holds the id of that generation, the members to contact there, and the log prefix that the two generations
    share.
    """

    generation: Generation
    left: Generation
    shared: Ancestor
    been: Annotated[tuple[Generation, ...], MaxSize(PAST_GENERATIONS_MAX)]
    """The generations (branches of the cluster's history) that this member has belonged to. They still count this
    member toward their quorums, so it must never return to any of them with an empty log.
    """
    contacts: Annotated[tuple[MemberInfo, ...], MaxSize(REJOIN_CONTACTS_MAX)]


REJOIN_CODEC = Codec({1: Rejoin})


def stored_rejoin(storage: Storage) -> Rejoin | None:
    """Return the plan that `Generations.rejoin` stored, or None if there is no readable plan."""
    note = storage.get_note(NOTE_REJOIN)
    if not note:
        return None
    try:
        found = REJOIN_CODEC.decode_untrusted(note)
    except MalformedBytes:
        # The storage's checksums passed, so the plan is not corrupt but was written by another library version.
        # Ignore the plan and resume as usual.
        return None
    assert isinstance(found, Rejoin)
    return found


async def rejoin(
    join_client: JoinClient, plan: Rejoin, storage: Storage, known: JoinAccepted
) -> tuple[JoinAccepted, Rejoined] | None:
    """Ask to join the generation (branch of the cluster's history) in `plan`, then discard the local log.

    Returns:
        The new generation's secrets and members, and the event to emit. Returns None if the plan's contacts are
        unreachable or have since moved to a third generation.

    Raises:
        NotAdmitted, WrongVersion: this member was refused or is incompatible. The log is unchanged, and the next
            start resumes the old generation.
    """
    # Clear the plan so that it is attempted only once. If the attempt fails, this member resumes and may commit
    # new entries, which a second attempt would discard.
    storage.set_note(NOTE_REJOIN, b"")
    contacts = [Contact(each.member, each.parsed_addresses(), ()) for each in plan.contacts]
    contacts = [each for each in contacts if each.addresses][:CONTACTS_MAX]
    if not contacts:
        return None
    try:
        accepted = await join_client.ask(contacts, None)
    except Unreachable as error:
        log.warning(
            "cannot rejoin generation %s (%s); resuming the current generation", plan.generation.hex()[:6], error
        )
        return None
    if accepted.generation != plan.generation:
        log.warning(
            "cannot rejoin generation %s, because its members have moved to another generation; resuming "
            "the current generation",
            plan.generation.hex()[:6],
        )
        return None
    versions.check(join_client.request.versions, accepted.version, accepted.level)
    saved_count, saved_path = save_unshared_commands(storage, plan)
    by_version = {each.version: each for each in (*known.secrets, *accepted.secrets)}
    newest = tuple(by_version[version] for version in sorted(by_version, reverse=True)[:SECRETS_MAX])
    accepted = replace(accepted, secrets=newest)
    join_client.peers.set_secrets(newest)
    ceiling_s = storage.load().hard_state.promise_ceiling_s
    notes = {NOTE_CLUSTER: WIRE.encode(accepted), NOTE_PAST_GENERATIONS: b"".join(plan.been)}
    storage.begin_anew(HardState(Term(0), None, ceiling_s), notes)
    return accepted, Rejoined(plan.left, accepted.generation, saved_count, saved_path)


def save_unshared_commands(storage: Storage, plan: Rejoin) -> tuple[int, str]:
    """Save the commands that would be lost by rejoining to a file next to the storage file.

    These are the commands that follow the log prefix that this member shares with the generation (branch of the
    cluster's history) that it is joining. Returns the number of commands and the file's path. The path is empty if
    no file was written.
    """
    stored, path = storage.load(), getattr(storage, "path", None)
    positions = [(entry.index, entry.term) for entry in stored.entries]
    if stored.snapshot is not None:
        positions.insert(0, (stored.snapshot.last_index, stored.snapshot.last_term))
    first = 1 + shared_index(sorted(positions), plan.shared)
    lines = list(_lines(entry for entry in stored.entries if entry.index >= first))
    has_snapshot = stored.snapshot is not None and stored.snapshot.last_index >= first
    if not lines and not has_snapshot:
        return 0, ""
    if not isinstance(path, Path):
        log.warning(
            "discarding %d commands that only this member has, because its storage is not a file", len(lines)
        )
        return len(lines), ""
    beside = _free_name(path, plan.left)
    _write_atomically(beside, (f"{each}\n".encode() for each in lines))
    if has_snapshot:  # commands that were compacted out of the log survive only in the snapshot
        _write_atomically(beside.with_suffix(".snapshot"), storage.read_snapshot())
    return len(lines), str(beside)


def shared_index(positions: Sequence[tuple[LogIndex, Term]], shared: Ancestor) -> LogIndex:
    """Return the highest index up to which the local log is known to match the log that `shared` describes.

    `positions` holds the local log's (index, term) pairs in ascending order. Two logs that have the same term at
    an index are identical up to that index (Raft paper, section 5.3).
    """
    ends = sorted((end.last_index, end.term) for end in shared.terms)
    lasts = [last for last, _ in ends]
    for index, term in reversed(positions):
        if index > shared.index:
            continue
        at = bisect_left(lasts, index)
        # Equal terms prove that the logs match up to this index. That is true even within the oldest term that the
        # peer reported, whose first index is unknown, because one leader wrote all entries of a term (Raft paper,
        # section 5.3).
        if at < len(ends) and ends[at][1] == term:
            return index
        if at == 0:
            break  # the peer did not report its log's terms this far back
    return LogIndex(0)


def _lines(entries: Iterable[Entry]) -> Iterator[str]:
    """Yield a JSON line for each application command, skipping system entries, which contain secrets."""
    import json  # noqa: PLC0415

    for entry in entries:
        record = RECORDS.decode_untrusted(entry.command) if entry.command else None
        if isinstance(record, AppCommand | KeyedCommand):
            sender = record.caller.member.hex() if record.caller is not None else None
            command = base64.b64encode(record.body).decode()
            line = {"index": entry.index, "term": entry.term, "time": record.time_us / 1e6}
            yield json.dumps({**line, "sender": sender, "command": command})


def _free_name(path: Path, left: Generation) -> Path:
    """Return an unused name for the file of saved commands, so that earlier files are not overwritten."""
    for number in count(1):
        again = f"-{number}" if number > 1 else ""
        beside = path.with_name(f"{path.name}.left-{left.hex()[:8]}{again}.jsonl")
        if not beside.exists() and not beside.with_suffix(".snapshot").exists():
            return beside
    raise AssertionError("unreachable: count() never ends")


def _write_atomically(path: Path, chunks: Iterable[bytes]) -> None:
    """Write a file atomically and durably, readable only by its owner."""
    from failover.storage.sqlite_file import sync_directory  # noqa: PLC0415

    temporary = path.with_name(path.name + ".new")
    try:
        descriptor = os.open(temporary, os.O_CREAT | os.O_TRUNC | os.O_WRONLY | getattr(os, "O_BINARY", 0), 0o600)
        with os.fdopen(descriptor, "wb") as file:
            for chunk in chunks:
                file.write(chunk)
            file.flush()
            os.fsync(file.fileno())
        retry_if_locked(partial(temporary.replace, path))
        sync_directory(path.parent)
    except OSError as error:
        raise StorageFailed(
            f"cannot save the commands that only this member has to {path}: {error.strerror}"
        ) from error
