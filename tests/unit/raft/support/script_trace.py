"""Formats the messages and actions of a script's members as trace lines.

A trace omits durations and round numbers, so that it does not change when a timeout is tuned. Entries appear as
index/term, identical messages to several members share a line, and a repeated message is shown only once.
"""

import dataclasses
from collections.abc import Iterable, Sequence

from failover.ids import MemberId, Term
from failover.raft.effects import SnapshotMeta, Write
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    CommitNotice,
    Entry,
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    InstallSnapshot,
    Message,
    PreVoteRequest,
    PreVoteResponse,
    Release,
    VoteRequest,
    VoteResponse,
)

WHO_WIDTH = 12
KIND_WIDTH = 18
ENTRIES_IN_FULL = 4
"""The longest list of entries that is shown in full. Longer lists show only their first and last entry."""


class Trace:
    """Collects the trace lines of one command. Repeated lines are omitted until the script changes something."""

    def __init__(self) -> None:
        self._lines: list[str] = []
        self._shown: set[tuple[str, str]] = set()
        self.shows_all = False
        """If True, heartbeats and repeated lines are shown too."""

    def is_news(self, who: str, what: str) -> bool:
        """Return whether this line should be shown, and remember it as shown."""
        is_news = self.shows_all or (who, what) not in self._shown
        self._shown.add((who, what))
        return is_news

    def write(self, who: str, what: str) -> None:
        """Append a line to the trace."""
        self._lines.append(f"{who:<{WHO_WIDTH}} {what}".rstrip())

    def forget(self) -> None:
        """Allow repeated lines to be shown again, because the script has changed what they may cause or mean."""
        self._shown.clear()

    def take(self) -> list[str]:
        """Return the lines since the last call."""
        lines, self._lines = self._lines, []
        return lines


def name(member: MemberId | None) -> str:
    """Return the name that scripts use for a member."""
    return "nobody" if member is None else member.decode()


def names(members: Iterable[MemberId]) -> str:
    """Format the names of several members in sorted order."""
    return " ".join(sorted(map(name, members))) or "nobody"


def membership(it: Membership) -> str:
    """Format a membership as its voters, learners and witnesses."""
    text = f"voters {names(it.voters)}"
    if it.is_joint:
        text += f", joint with {names(it.outgoing)}"
    if it.learners:
        text += f", learners {names(it.learners)}"
    if it.learners_next:
        text += f", then learners {names(it.learners_next)}"
    if it.witnesses:
        text += f", witness {names(it.witnesses)}"
    return text


def entry(it: Entry) -> str:
    """Format an entry as index/term, followed by its contents."""
    words = it.command.decode()
    if it.membership is not None:
        words = f"({membership(it.membership)})"
    return f"{it.index}/{it.term} {words or 'no-op'}"


def entries(them: Sequence[Entry]) -> str:
    """Format a list of entries, abbreviating a long list to its first and last entry."""
    if len(them) > ENTRIES_IN_FULL:
        return f"{entry(them[0])} .. {entry(them[-1])}"
    return ", ".join(map(entry, them))


def write(it: Write, before: tuple[Term, MemberId | None]) -> str:
    """Describe what a write makes durable. The promise ceiling is omitted, because it depends on tuning."""
    parts = []
    if it.hard_state is not None and (it.hard_state.term, it.hard_state.voted_for) != before:
        vote = f", vote for {name(it.hard_state.voted_for)}" if it.hard_state.voted_for else ""
        parts.append(f"term {it.hard_state.term}{vote}")
    if it.truncate_from is not None:
        parts.append(f"nothing from {it.truncate_from} on")
    if it.entries:
        parts.append(entries(it.entries))
    if it.compact_to is not None:
        parts.append(f"nothing up to {it.compact_to}")
    return "; ".join(parts)


def snapshot(it: SnapshotMeta | InstallSnapshot) -> str:
    """Format a snapshot's last index, term and membership."""
    return f"{it.last_index}/{it.last_term} ({membership(it.membership)})"


def message(it: Message) -> str:
    """Format a message as its type, followed by the fields that matter to a scenario."""
    return f"{type(it).__name__:<{KIND_WIDTH}} {_said(it)}".rstrip()


def _said(it: Message) -> str:
    match it:
        case PreVoteRequest():
            return f"term {it.term}, log ends {it.last_log_index}/{it.last_log_term}"
        case VoteRequest():
            release = f", {_release(it.release)}" if it.release else ""
            return f"term {it.term}, log ends {it.last_log_index}/{it.last_log_term}{release}"
        case PreVoteResponse() | VoteResponse():
            return _judged(it)
        case Heartbeat():
            return f"term {it.term}, commit {it.commit_index}"
        case HeartbeatResponse():
            return f"term {it.term}, {'promised' if it.promise_s else 'refused'}" + ", leaving" * it.is_leaving
        case AppendEntries():
            sent = entries(it.entries) or "nothing"
            return (
                f"term {it.term}, after {it.prev_log_index}/{it.prev_log_term}: {sent}; commit {it.commit_index}"
            )
        case AppendResponse(success=True):
            return f"term {it.term}, has {it.index}"
        case AppendResponse():
            return f"term {it.term}, refuses {it.index}, try {it.hint_index}/{it.hint_term}"
        case CommitNotice():
            return f"term {it.term}, commit {it.commit_index}"
        case InstallSnapshot():
            return f"term {it.term}, {snapshot(it)}"
        case HandOver():
            return f"term {it.term}, {_release(it.release)}"
        case _:  # other message types show all their fields
            fields = (f"{f.name} {getattr(it, f.name)!r}" for f in dataclasses.fields(it))
            return ", ".join(fields)


def _judged(it: PreVoteResponse | VoteResponse) -> str:
    if it.granted:
        return f"term {it.request_term}: yes"
    why = "no, not now" if it.retry_after_s > 0 else "no"
    return f"term {it.request_term}: {why}" + (f" (is in term {it.term})" if it.term != it.request_term else "")


def _release(it: Release) -> str:
    return f"released by {name(it.leader)} from term {it.term}"
