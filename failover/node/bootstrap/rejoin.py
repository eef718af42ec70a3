"""Moves this member to another generation, that is, another branch of the cluster's forked history.

The member keeps its identity. First it joins the other generation. Then it writes a file with the commands that
the other generation lacks. Finally it resets its storage, which discards the old log.

These steps run while the storage is being opened, before the main loop starts. A running member therefore never
holds data from two generations. If the member crashes before the reset, it resumes in its old generation and can
try to rejoin again.

The member may have belonged to the other generation before, and is about to forget its votes and entries there.
Three rules make that safe. The host removes the member from the Raft membership and adds it back as a learner
before the reset. The member then starts in the current term, so that it rejects leaders from before the removal.
Finally, it takes no part in elections until its log includes the new admission.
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
from typing import Annotated, cast

from failover.encoding.bounds import MaxSize
from failover.encoding.codec import Codec
from failover.errors import MalformedBytes, NotAdmitted, StorageFailed, Unreachable
from failover.events import Rejoined
from failover.ids import Generation, LogIndex, Term, immutable
from failover.messages import WIRE, JoinAccepted, JoinAsWitness, RejoinAccepted, RejoinRequest
from failover.net.secrets import SECRETS_MAX
from failover.net.tickets import CONTACTS_MAX, Contact
from failover.node.bootstrap.join_client import NOTE_CLUSTER, JoinClient
from failover.node.runtime.surroundings import Entropy
from failover.raft.effects import HardState
from failover.raft.messages import Entry
from failover.state import versions
from failover.state.log_records import RECORDS, Ancestor, AppCommand, KeyedCommand, MemberInfo
from failover.state.machine_calls import is_move
from failover.storage.contract import Storage
from failover.storage.scanned_files import retry_if_locked

log = logging.getLogger("failover")

NOTE_REJOIN = "rejoin"
"""The key of the metadata record that stores a plan to move to another branch of the history.

The value is an encoded `Rejoin`. On its next start, the member clears the record and attempts the move once.
"""
NOTE_PAST_GENERATIONS = "been"
"""The key of the metadata record that lists the generations (branches of the cluster's history) that this member
has left. Each generation id takes 16 bytes.
"""
NOTE_VOTES_FROM = "votes from"
"""The key of the metadata record that stores, in ASCII digits, the log index from which this member may vote."""
NOTE_REFUSED_BY = "refused by"
"""The key of the metadata record that names a generation which has just refused to take this member back."""
NOTE_DISCARDED = "discarded"
"""The key of the metadata record that keeps a report of discarded moves until the application has received it."""
NONCE_SIZE = 16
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
    """The generations (branches of the cluster's history) that this member has belonged to.

    Their members rely on it to remember the votes and log entries that it stored, so it can return to one of them
    only with a `RejoinRequest`.
    """
    contacts: Annotated[tuple[MemberInfo, ...], MaxSize(REJOIN_CONTACTS_MAX)]


@immutable
class RejoinByRequest(Rejoin):
    """A `Rejoin` whose contacts understand `RejoinRequest`. Those with an older library need a `JoinRequest`."""


REJOIN_CODEC = Codec({1: Rejoin, 2: RejoinByRequest})
_REPORT_CODEC = Codec({1: Rejoined})


def stored_report(storage: Storage) -> Rejoined | None:
    """Return a report of discarded moves that no process has delivered to the application yet."""
    note = storage.get_note(NOTE_DISCARDED)
    return cast(Rejoined, _REPORT_CODEC.decode_untrusted(note)) if note else None


def stored_rejoin(storage: Storage) -> Rejoin | None:
    """Return the stored plan to move this member to another branch of the cluster's history.

    `GenerationMeetings.rejoin` writes the plan. Returns None if there is no plan, or if it cannot be decoded.
    """
    note = storage.get_note(NOTE_REJOIN)
    if not note:
        return None
    try:
        found = REJOIN_CODEC.decode_untrusted(note)
    except MalformedBytes:
        # The plan cannot be corrupt, because the storage has verified its checksums. A different version of the
        # library must have written it. Ignore the plan and resume as usual.
        return None
    assert isinstance(found, Rejoin)
    return found


async def rejoin(
    join_client: JoinClient,
    plan: Rejoin,
    storage: Storage,
    known: JoinAccepted,
    *,
    machine: object,
    entropy: Entropy,
    is_group: bool,
) -> tuple[JoinAccepted, Rejoined] | None:
    """Join the generation (branch of the cluster's history) that `plan` names, and discard the local log.

    Returns:
        The new generation's secrets and members, and the `Rejoined` event to emit. Returns None if the members
        listed in the plan are unreachable, or if they are no longer in that generation.

    Raises:
        NotAdmitted: the other generation, to which this member has never belonged, refused it.
        WrongVersion: this member's version is incompatible with the other generation.

    After either error, the log is unchanged, and the member resumes in its old generation on its next start.
    """
    # Delete the stored plan, so that the move is attempted only once. If the move fails, this member stays on its
    # old branch of the history and may commit new entries there. Retrying the move on a later start would discard
    # those entries.
    storage.set_note(NOTE_REJOIN, b"")
    contacts = [Contact(each.member, each.parsed_addresses(), ()) for each in plan.contacts]
    contacts = [each for each in contacts if each.addresses][:CONTACTS_MAX]
    if not contacts:
        return None
    request = join_client.request
    if isinstance(plan, RejoinByRequest):
        is_witness, was_member = isinstance(request, JoinAsWitness), plan.generation in plan.been
        request = RejoinRequest(
            entropy(NONCE_SIZE), request.name, request.addresses, request.versions, is_witness, was_member
        )
    try:
        answer = await join_client.ask(contacts, None, request)
    except NotAdmitted as error:
        if plan.generation not in plan.been:
            raise
        log.warning(
            "cannot return to the other game, whose host may need a newer version of the library: %s", error
        )
        storage.set_note(NOTE_REFUSED_BY, plan.generation)
        return None
    except Unreachable:
        log.warning(
            "cannot move to branch %s of the cluster's history because it has no reachable host; staying on "
            "the current branch",
            plan.generation.hex()[:6],
        )
        return None
    if isinstance(answer, JoinAccepted):  # the memberships up to the fork are the ones that list this member
        answer = RejoinAccepted(b"", Term(0), LogIndex(plan.shared.index + 1), answer)
    accepted = answer.accepted
    if accepted.generation != plan.generation:
        log.warning(
            "cannot move to branch %s of the cluster's history because its members have left it; staying "
            "on the current branch",
            plan.generation.hex()[:6],
        )
        return None
    versions.check(join_client.request.versions, accepted.version, accepted.level)
    saved_count, saved_path = save_unshared_commands(storage, plan, machine)
    # Each generation numbers its secrets on its own, so this member's newer versions mean nothing in the other.
    older = [each for each in known.secrets if each.version < accepted.secrets[-1].version]
    accepted = replace(accepted, secrets=(*accepted.secrets, *older)[:SECRETS_MAX])
    join_client.peers.set_secrets(accepted.secrets)
    before = storage.load().hard_state
    # A service uses the term as its fencing token, so the cluster must move past the terms that are given up here.
    term = max(answer.term, Term(before.term + 1)) if is_group and before.term > answer.term > 0 else answer.term
    notes = {
        NOTE_CLUSTER: WIRE.encode(accepted),
        NOTE_PAST_GENERATIONS: b"".join(plan.been),
        NOTE_VOTES_FROM: b"%d" % answer.index,
    }
    report = Rejoined(plan.left, accepted.generation, saved_count, saved_path)
    if saved_path:
        notes[NOTE_DISCARDED] = _REPORT_CODEC.encode(
            replace(report, kept_in=saved_path.encode(errors="replace").decode())
        )
    storage.begin_anew(HardState(term, None, before.promise_ceiling_s), notes)
    return accepted, report


def save_unshared_commands(storage: Storage, plan: Rejoin, machine: object) -> tuple[int, str]:
    """Write a file with the moves that this member would lose by rejoining.

    The member is about to join another branch of the cluster's history. The two logs match up to some index, and
    the commands after that index are saved. The file is created next to the storage file.

    Returns the number of commands and the file's path. The path is empty if no file was written.
    """
    stored, path = storage.load(), getattr(storage, "path", None)
    positions = [(entry.index, entry.term) for entry in stored.entries]
    if stored.snapshot is not None:
        positions.insert(0, (stored.snapshot.last_index, stored.snapshot.last_term))
    first = 1 + shared_index(sorted(positions), plan.shared)
    lines = list(_lines((entry for entry in stored.entries if entry.index >= first), machine))
    is_in_log = bool(stored.entries) and stored.entries[0].index <= first
    has_snapshot = stored.snapshot is not None and stored.snapshot.last_index >= first and not is_in_log
    if not lines and not has_snapshot:
        return 0, ""
    if not isinstance(path, Path):
        log.warning(
            "discarding %d commands to move to another branch of the cluster's history; no copy is saved "
            "because this member has no storage file",
            len(lines),
        )
        return len(lines), ""
    beside = _free_name(path, plan.left)
    _write_atomically(beside, (f"{each}\n".encode() for each in lines))
    if has_snapshot:  # commands that were compacted out of the log survive only in the snapshot
        _write_atomically(beside.with_suffix(".snapshot"), storage.read_snapshot())
    return len(lines), str(beside)


def shared_index(positions: Sequence[tuple[LogIndex, Term]], shared: Ancestor) -> LogIndex:
    """Return the highest index up to which the local log is known to match a peer's log.

    Two logs that have the same term at an index are identical up to that index (Raft paper, section 5.3).

    Args:
        positions: the (index, term) pairs of the local log, in ascending order.
        shared: describes the peer's log. `shared.terms` gives the last index of each recent term. `shared.index`
            is an upper bound on the result.
    """
    ends = sorted((end.last_index, end.term) for end in shared.terms)
    lasts = [last for last, _ in ends]
    for index, term in reversed(positions):
        if index > shared.index:
            continue
        at = bisect_left(lasts, index)
        # If both logs have the same term at this index, they match up to here (Raft paper, section 5.3).
        #
        # The peer reports only where each term ends, so the start of its oldest reported term is unknown. The
        # comparison is safe for that term too. Both logs received that term's entries from the same leader, so
        # both match that leader's log at least up to this index.
        if at < len(ends) and ends[at][1] == term:
            return index
        if at == 0:
            break  # the peer reported no terms for older entries
    return LogIndex(0)


def _lines(entries: Iterable[Entry], machine: object) -> Iterator[str]:
    """Yield a JSON line for each move, skipping system entries, which contain secrets."""
    import json  # noqa: PLC0415

    for entry in entries:
        record = RECORDS.decode_untrusted(entry.command) if entry.command else None
        if isinstance(record, AppCommand | KeyedCommand) and is_move(machine, entry.index, record):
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
    raise AssertionError("the loop over count() is infinite, so this line cannot be reached")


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
            f"cannot write {path}, the backup of the commands that rejoining would discard: {error.strerror}"
        ) from error
