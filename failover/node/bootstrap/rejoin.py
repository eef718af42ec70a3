"""Moves this member to another generation, that is, another branch of the cluster's forked history.

The member keeps its identity. First it joins the other generation. Then it saves the history that it gives up
(see `archives`). Finally it resets its storage, which discards the old log.

These steps run while the storage is being opened, before the main loop starts. A running member therefore never
holds data from two generations. If the member crashes before the reset, it resumes in its old generation and can
try to rejoin again.

The member may have belonged to the other generation before, and is about to forget its votes and entries there.
Three rules make that safe. The host removes the member from the Raft membership and adds it back as a learner
before the reset. The member then starts in the current term, so that it rejects leaders from before the removal.
Finally, it takes no part in elections until its log includes the new admission.
"""

import logging
import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Annotated, cast

from failover.encoding.bounds import MaxSize
from failover.encoding.codec import Codec
from failover.errors import MalformedBytes, NotAdmitted, StorageFailed, Unreachable
from failover.events import Rejoined
from failover.ids import Generation, LogEnd, LogIndex, Term, immutable
from failover.logs import remembering
from failover.messages import WIRE, JoinAccepted, JoinAsWitness, JoinRequest, RejoinAccepted, RejoinRequest
from failover.net.secrets import SECRETS_MAX, Credentials
from failover.net.tickets import CONTACTS_MAX, Contact
from failover.node.bootstrap.fallback import NOTE_FALL_BACK_NOW, NOTE_FALLBACK, encode_history, restore_history
from failover.node.bootstrap.history_notes import (
    NOTE_DEPARTURES,
    NOTE_GIVEN_UP,
    NOTE_KICKS,
    NOTE_LAST_MOVE,
    NOTE_TERMS,
    encode_log_ends,
    stored_log_ends,
    term_ends,
)
from failover.node.bootstrap.join_client import NOTE_CLUSTER, JoinClient
from failover.node.runtime.surroundings import Entropy
from failover.raft.effects import HardState
from failover.state import versions
from failover.state.log_records import MemberInfo, TermEnd
from failover.storage.contract import Storage

log = remembering(logging.getLogger("failover"))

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
NOTE_ONLY_COPY = "only copy"
"""The key of the metadata record that names this member's latest archive, until it has the new game."""
NOTE_TRUSTED_KEYS = "trusted keys"
"""The key of the metadata record that exists once this member has joined an unverified game; see `key_trust`."""
NONCE_SIZE = 16
PAST_GENERATIONS_MAX = 64
REJOIN_CONTACTS_MAX = 16
"""The maximum number of members that a `Rejoin` plan lists as contacts."""


@immutable
class Rejoin:
    """A stored plan to move this member to another generation (branch of the cluster's history)."""

    generation: Generation
    left: Generation
    end: TermEnd
    """The last log entry that the decision covers."""
    fork_index: LogIndex
    """The index of the last entry before the two histories forked."""
    moves_after: LogIndex | None
    """The index after which the log has moves that the other generation lacks, or None if it has none."""
    has_play: bool
    """Whether any of those moves may have been confirmed."""
    been: Annotated[tuple[Generation, ...], MaxSize(PAST_GENERATIONS_MAX)]
    """The generations (branches of the cluster's history) that this member has belonged to.

    Their members rely on it to remember the votes and log entries that it stored, so it can return to one of them
    only with a `RejoinRequest`.
    """
    contacts: Annotated[tuple[MemberInfo, ...], MaxSize(REJOIN_CONTACTS_MAX)]
    is_by_request: bool
    """Unused, but part of the stored format. It is written as True, because 0.7.0 reads it."""
    attempts: int
    """How many times to wait for the other generation's host."""


@immutable
class RejoinAsJoiner:
    """A `Rejoin` through a contact with which this member can connect only as a joiner."""

    rejoin: Rejoin
    credentials: Credentials
    is_newcomer: bool
    """Whether the other generation must first admit this member with the invite."""
    is_verified: bool

    @property
    def generation(self) -> Generation:
        """The generation to join."""
        return self.rejoin.generation


@immutable
class Stayed:
    """The outcome of a plan that has failed, and has left the history unchanged."""

    refusal: str = ""
    """The other generation's reason, if it gave one."""


@immutable
class _OlderReport:
    """A `Rejoined` event as library version 0.3 stored it."""

    left: Generation
    generation: Generation
    kept_entries: int
    kept_in: str


REJOIN_CODEC = Codec({3: Rejoin, 4: RejoinAsJoiner})
"""Older libraries wrote the types 1 and 2. Their plans are ignored, because they may lack the player's consent."""
_REPORT_CODEC = Codec({1: _OlderReport, 2: Rejoined})


def stored_report(storage: Storage) -> Rejoined | None:
    """Return a report of discarded moves that no process has delivered to the application yet."""
    if not (note := storage.get_note(NOTE_DISCARDED)):
        return None
    report = _REPORT_CODEC.decode_untrusted(note)
    if isinstance(report, _OlderReport):
        return Rejoined(report.left, report.generation, report.kept_entries, report.kept_in, had_play=True)
    return cast(Rejoined, report)


def stored_rejoin(storage: Storage) -> Rejoin | RejoinAsJoiner | None:
    """Return the stored plan to move this member to another branch of the cluster's history.

    `forks.leaving` writes the plan. Returns None if there is no plan, or if it cannot be decoded.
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
    assert isinstance(found, Rejoin | RejoinAsJoiner)
    return found


async def rejoin(
    join_client: JoinClient,
    stored: Rejoin | RejoinAsJoiner,
    storage: Storage,
    known: JoinAccepted,
    *,
    machine: object,
    entropy: Entropy,
    is_group: bool,
) -> tuple[JoinAccepted, Rejoined] | Stayed:
    """Join the generation (branch of the cluster's history) that a plan names, and discard the local log.

    Returns:
        The new generation's secrets and members, and the `Rejoined` event to emit. Returns `Stayed` if the
        members listed in the plan are unreachable, or if they are no longer in that generation.

    Raises:
        NotAdmitted: the other generation, to which this member has never belonged, refused it.
        WrongVersion: this member's version is incompatible with the other generation.

    After either error, the log is unchanged, and the member resumes in its old generation on its next start.
    """
    # Delete the stored plan, so that the move is attempted only once. If the move fails, this member stays on its
    # old branch of the history and may commit new entries there. Retrying the move on a later start would discard
    # those entries.
    storage.set_note(NOTE_REJOIN, b"")
    as_joiner = stored if isinstance(stored, RejoinAsJoiner) else None
    plan = stored.rejoin if isinstance(stored, RejoinAsJoiner) else stored
    contacts = [Contact(each.member, each.parsed_addresses(), ()) for each in plan.contacts]
    contacts = [each for each in contacts if each.addresses or as_joiner][:CONTACTS_MAX]
    if not contacts or known.generation != plan.left or not _covers_log(plan, storage):
        return Stayed()
    own = join_client.request
    request = RejoinRequest(
        entropy(NONCE_SIZE),
        own.name,
        own.addresses,
        own.versions,
        is_witness=isinstance(own, JoinAsWitness),
        was_member=plan.generation in plan.been,
    )
    try:
        answer = await _ask(join_client, contacts, request, plan.attempts, as_joiner)
    except NotAdmitted as error:
        if plan.generation not in plan.been and as_joiner is None:
            raise
        log.warning("cannot return to the other game: %s", error)
        storage.set_note(NOTE_REFUSED_BY, plan.generation)
        return Stayed(str(error))
    except Unreachable:
        log.warning(
            "cannot move to branch %s of the cluster's history because it has no reachable host; staying on "
            "the current branch",
            plan.generation.hex()[:6],
        )
        return Stayed()
    assert isinstance(answer, RejoinAccepted)
    accepted = answer.accepted
    if accepted.generation != plan.generation:
        log.warning(
            "cannot move to branch %s of the cluster's history because its members have left it; staying "
            "on the current branch",
            plan.generation.hex()[:6],
        )
        return Stayed()
    versions.check(join_client.request.versions, accepted.version, accepted.level)
    report = save_history(storage, plan, machine, entropy)
    # Each generation numbers its secrets on its own, so this member's newer versions mean nothing in the other.
    is_verified = as_joiner is None or as_joiner.is_verified
    older = [each for each in known.secrets if is_verified and each.version < accepted.secrets[-1].version]
    accepted = replace(accepted, secrets=(*accepted.secrets, *older)[:SECRETS_MAX])
    join_client.peers.set_secrets(accepted.secrets)
    before = storage.load().hard_state
    # A service uses the term as its fencing token, so the cluster must move past the terms that are given up here.
    term = max(answer.term, Term(before.term + 1)) if is_group and before.term > answer.term > 0 else answer.term
    notes = {
        NOTE_CLUSTER: WIRE.encode(accepted),
        NOTE_PAST_GENERATIONS: b"".join(plan.been),
        NOTE_VOTES_FROM: b"%d" % answer.index,
        NOTE_DEPARTURES: encode_log_ends(_departures(storage, plan.left)),
        NOTE_GIVEN_UP: None,
        NOTE_KICKS: None,
        NOTE_LAST_MOVE: None,
        NOTE_TERMS: None,
        NOTE_ONLY_COPY: os.fsencode(Path(report.archive).name),
    }
    if not is_verified:
        notes[NOTE_TRUSTED_KEYS] = join_client.peers.member
    # A partial download must not replace the fallback, and a custom storage may hold only small records.
    if report.archive and not is_group and not _is_downloading(storage):
        notes[NOTE_FALLBACK] = encode_history(storage)
    if report.kept_in:
        storable = replace(report, kept_in=_as_utf8(report.kept_in), archive=_as_utf8(report.archive))
        notes[NOTE_DISCARDED] = _REPORT_CODEC.encode(storable)
    storage.begin_anew(HardState(term, None, before.promise_ceiling_s), notes)
    return accepted, report


def fall_back_if_asked(storage: Storage, entropy: Entropy) -> None:
    """Abandon an unfinished rejoin if `continue_alone` has asked for that. See `fallback`."""
    if abandoned := storage.get_note(NOTE_FALL_BACK_NOW):
        past = abandoned + (storage.get_note(NOTE_PAST_GENERATIONS) or b"")
        notes = dict.fromkeys((NOTE_VOTES_FROM, NOTE_LAST_MOVE, NOTE_TERMS, NOTE_KICKS, NOTE_DISCARDED))
        restore_history(storage, notes | {NOTE_PAST_GENERATIONS: past}, entropy)


def _is_downloading(storage: Storage) -> bool:
    """Return whether the log ends before this member's latest admission."""
    ends = term_ends(storage.load())
    return not ends or ends[0].last_index < int(storage.get_note(NOTE_VOTES_FROM) or 0)


def _covers_log(plan: Rejoin, storage: Storage) -> bool:
    """Return False if the log has grown since the decision, as under an older library that ignored the plan."""
    limit = plan.end.term, plan.end.last_index
    return all((end.term, end.last_index) <= limit for end in term_ends(storage.load()))


async def _ask(
    join_client: JoinClient,
    contacts: Sequence[Contact],
    request: JoinRequest,
    attempts: int,
    as_joiner: RejoinAsJoiner | None,
) -> JoinAccepted | RejoinAccepted:
    if as_joiner is not None:
        credentials = as_joiner.credentials
        if as_joiner.is_newcomer:
            # `request` must still follow, because the generation may have forgotten an earlier stay.
            await join_client.ask(
                contacts, credentials, replace(join_client.request, invite=credentials.invite_id)
            )
        return await join_client.ask(contacts, credentials, request)
    for _ in range(attempts - 1):
        with suppress(Unreachable):
            return await join_client.ask(contacts, None, request)
    return await join_client.ask(contacts, None, request)


def _departures(storage: Storage, left: Generation) -> tuple[LogEnd, ...]:
    """Return the stored departures, followed by this member's own from the generation `left`."""
    earlier = stored_log_ends(storage, NOTE_DEPARTURES)
    identity = storage.identity()
    assert identity is not None
    if _is_downloading(storage):
        return earlier  # during an earlier stay, this member may have acknowledged entries that it now lacks
    ends = term_ends(storage.load())
    return (*earlier, LogEnd(identity.member, left, ends[0].term, ends[0].last_index))


def save_history(storage: Storage, plan: Rejoin, machine: object, entropy: Entropy) -> Rejoined:
    """Save the history that `plan` gives up next to the storage file, and return the event that reports it."""
    from failover.node.bootstrap import archives  # noqa: PLC0415  # it imports SQLite, which is slow

    moves = [] if plan.moves_after is None else archives.moves_after(storage, plan.moves_after, machine)
    report = Rejoined(plan.left, plan.generation, len(moves), "", had_play=plan.has_play)
    path = getattr(storage, "path", None)
    if not isinstance(path, Path):
        if moves or plan.has_play:
            log.warning(
                "discarding %d commands to move to another branch of the cluster's history; no copy is saved "
                "because this member has no storage file",
                len(moves),
            )
        return report
    if archives.is_empty(storage):
        return report
    archive = archives.next_path(path, plan.left, has_play=plan.has_play, has_moves=bool(moves))
    try:
        archives.write_archive(storage, archive, plan.left, entropy)
        report = replace(report, archive=str(archive))
    except StorageFailed as error:
        if plan.has_play:
            raise StorageFailed(f"{error}; the game was kept, because it could not be archived") from error
        log.warning("%s; rejoining anyway, because no confirmed move is lost", error)
    if plan.moves_after is not None and (moves or plan.has_play):
        archives.write_moves(storage, archive.with_suffix(".jsonl"), moves, plan.moves_after)
        report = replace(report, kept_in=str(archive.with_suffix(".jsonl")))
    archives.delete_oldest(path)
    if report.archive and not plan.has_play:
        archives.mark_only_copy(archive)
    return report


def only_copy(storage: Storage) -> Path | None:
    """Return the archive that is this member's only copy of the game, if it has yet to download the new one."""
    name = storage.get_note(NOTE_ONLY_COPY)
    path = getattr(storage, "file", None)
    return path.with_name(os.fsdecode(name)) if name and isinstance(path, Path) else None


def finish_rejoin(storage: Storage, archive: Path | None) -> None:
    """Record that the storage holds the game again, so that it needs neither `only_copy` nor the fallback."""
    from failover.node.bootstrap import archives  # noqa: PLC0415

    if archive is not None:
        archives.unmark_only_copy(archive)
    storage.set_note(NOTE_FALLBACK, b"")
    storage.set_note(NOTE_ONLY_COPY, b"")


def _as_utf8(path: str) -> str:
    return path.encode(errors="replace").decode()
