"""`failover inspect FILE`: prints a human-readable summary of a storage file."""

from pathlib import Path

import click
from rich.console import Console
from rich.table import Table
from rich.text import Text

from failover.encoding.displayed_text import displayed_reason
from failover.errors import FailoverError
from failover.ids import MemberId, short
from failover.messages import WIRE, JoinAccepted
from failover.node.bootstrap.storage_copies import read_incarnations
from failover.raft.membership import Membership
from failover.storage.inspection import Inspection, inspect_storage

_LOCATIONS = {
    "here": "unchanged since the file was last opened",
    "copied": "a copy of another file on this computer; a member will refuse to open it",
    "elsewhere": "moved or copied from another computer or file system since it was last opened",
    "unknown": "not recorded yet",
}


@click.command()
@click.argument("file", type=click.Path(path_type=Path))
def inspect(file: Path) -> None:
    """Show the contents of a storage file.

    The output shows which member FILE belongs to, and which other members it knows. It also shows the member's
    latest vote in a leader election, and a summary of its Raft log. No secrets are printed, and FILE is not
    modified.

    If a running game has FILE open, quit the game first.
    """
    try:
        found = inspect_storage(file)
        rows = _rows(found)
    except FailoverError as error:
        raise click.ClickException(str(error)) from error
    table = Table(title=Text(file.name), show_header=False)
    table.add_column(style="bold")
    table.add_column(overflow="fold")
    for name, value in rows:
        table.add_row(name, Text(value))  # wrapping in Text stops Rich from parsing brackets as markup
    Console().print(table)


def _rows(found: Inspection) -> list[tuple[str, str]]:
    rows = [
        ("member", found.member.hex() if found.member else "none: no cluster has been created or joined"),
        ("cluster", found.cluster.hex() if found.cluster else "none"),
        ("incarnation", str(found.incarnation)),
        ("term", str(found.hard_state.term)),
        (
            "voted for",
            _member_label(found.hard_state.voted_for, found.member) if found.hard_state.voted_for else "none",
        ),
        ("longest promise", f"{found.hard_state.promise_ceiling_s * 1000:.0f} ms"),
    ]
    if found.snapshot:
        where = f"up to index {found.snapshot.last_index} of term {found.snapshot.last_term}"
        rows.append(("snapshot", f"{where}, {found.snapshot_size:,} bytes"))
    else:
        rows.append(("snapshot", "none"))
    if found.first <= found.last:
        count = found.last - found.first + 1
        rows.append(("entries", f"{found.first} to {found.last}: {count:,}, {found.entries_size:,} bytes"))
    else:
        rows.append(("entries", "none"))
    if found.membership:
        rows += _membership_rows(found.membership, found.member)
    return [
        *rows,
        *_note_rows(found.notes),
        ("location", _LOCATIONS[found.place]),
        ("file", f"{found.file_size:,} bytes"),
    ]


def _note_rows(notes: dict[str, bytes]) -> list[tuple[str, str]]:
    """Return table rows that describe the storage file's metadata records, without revealing secrets.

    For a record of an unknown kind, only its size is shown.
    """
    rows = []
    for name, note in notes.items():
        match name:
            case "cluster":
                known = WIRE.decode_untrusted(note)
                assert isinstance(known, JoinAccepted)
                rows += [
                    ("known member", f"{short(info.member)} {info.name} at {_format_addresses(info.addresses)}")
                    for info in (each.sanitized() for each in known.members)
                ]
                rows.append(("secrets", "key epochs " + ", ".join(str(each.version) for each in known.secrets)))
            case "met":
                rows += [
                    ("last seen", f"{short(met)} in incarnation {run.incarnation}")
                    for met, run in read_incarnations(note).items()
                ]
            case "port":
                rows.append(("port", note.decode("ascii", "replace")))
            case "ticket":
                rows.append(("last invite", note.hex()[:8]))
            case "copied":
                rows.append(
                    ("stale copy", f"a copy or an old backup: a peer has seen incarnation {note.decode('ascii')}")
                )
            case _:
                rows.append((f"metadata {name}", f"{len(note):,} bytes"))
    return rows


def _membership_rows(membership: Membership, own: MemberId | None) -> list[tuple[str, str]]:
    sets = [
        ("voters", membership.voters),
        ("outgoing voters", membership.outgoing),
        ("learners", membership.learners),
        ("witnesses", membership.witnesses),
    ]
    return [
        (name, ", ".join(_member_label(each, own) for each in sorted(members)))
        for name, members in sets
        if members
    ]


def _member_label(member: MemberId, own: MemberId | None) -> str:
    return f"{short(member)} (this member)" if member == own else short(member)


def _format_addresses(addresses: tuple[str, ...]) -> str:
    return displayed_reason(", ".join(addresses)) or "no address"
