"""Tracks the host migrations that this member observes, and words their announcements.

For each migration, the module records how long it took. The module also checks that the migration did not change
the dice that the next attack will roll.

This module does not read a clock: callers pass in the current time.
"""

import math
from collections import deque
from dataclasses import dataclass, replace
from typing import NamedTuple

import failover
from demo_game.play.host_change_text import CAUSE_VERBS, NO_REROLL
from demo_game.rules import luck
from demo_game.table.table import Line, Phase, Table

MIGRATIONS_MAX = 8
FAILED_HOST_S = 3.0
"""How long a failed host counts as disconnected regardless of its link, which takes longer to time out."""


class Announcement(NamedTuple):
    """A message with a `{}` placeholder for each name, so that a front end can shorten the names to fit."""

    message: str
    names: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """The full message with the names filled in."""
        return self.message.format(*self.names)


@dataclass(frozen=True, slots=True)
class HostChange:
    """One host migration, as measured by this member."""

    at: float
    source: str
    old_host: bytes
    target: str
    cause: str
    """Why the host changed; see `failover.HostChanged.cause`."""
    silence_ms: float
    election_ms: float
    first_commit_ms: float | None
    """Milliseconds until the first game command under the new host, or None if there has been none yet.

    The time starts at the new host's first log entry, and ends when this member applies the command.
    """
    seal_before: bytes
    """A short hash of the next attack's dice, taken just before the migration.

    The dice are determined by the game's random seed, so they can be hashed before the attack is made.
    """
    seal_after: bytes
    """The hash in `seal_before`, computed again for the same attack after the migration.

    Empty if no game is running, or if the new host's first command has not been applied yet.
    """
    game: int
    """The number of the game (`Table.game`) during which the migration happened."""
    new_host: bytes = b""
    is_for_fitness: bool = False
    was_away: bool = False
    """Whether this member was cut off or frozen, so that the durations measure its absence, not the migration."""

    @property
    def gap_ms(self) -> float:
        """Milliseconds from the old host's last heartbeat to the new host's first log entry."""
        return self.silence_ms + self.election_ms

    @property
    def seals(self) -> tuple[bytes, bytes]:
        """The hash of the next attack's dice before the migration, and the same hash after it.

        If the two hashes are equal, the migration did not change the dice.
        """
        return self.seal_before, self.seal_after

    @property
    def same_dice(self) -> bool:
        """True if the next attack will roll the same dice as it would have before the migration."""
        return bool(self.seal_before) and self.seal_before == self.seal_after


class HostChanges:
    """Records host migrations, any loss of quorum and any split."""

    def __init__(self, me: bytes = b"") -> None:
        self.me = me
        """This member's ID, or empty until it is known. Announcements refer to this member as "you"."""
        self.recent: deque[HostChange] = deque(maxlen=MIGRATIONS_MAX)
        self.interruption = failover.Interruption()
        self._last_loss = failover.QuorumLost(0, 0)
        self.note = ""
        """The text of a permanent warning, such as a warning that the members' game states differ."""
        self.no_host_since: float | None = None
        self.chose_to_wait = False
        """Whether the player has chosen to wait for the quorum to return."""
        self._awaiting_first_command = False
        """True after a host migration, until the new host's first command is applied."""
        self._paused_at = -math.inf
        """When this member was last known to lack a quorum."""
        self._last = Table()
        self._names: dict[bytes, str] = {}
        """Member names by ID. These are needed for spectators, whose names are not part of the game state."""
        self._last_host = b""
        """The ID of the host from the most recent `HostChanged` event."""
        self._draw = (0, 0)
        """Identifies the first attack after the latest host migration, as (turn, attack number).

        To check that the migration did not change this attack's dice, they are hashed before and after it.
        """

    def on_status(self, status: failover.Status, sampled_at: float, now: float) -> None:
        """Record the members' names, and whether the cluster had a host at the time `sampled_at`."""
        self._names = {each.member: each.name for each in status.members}
        if status.host is not None:
            self.no_host_since = None
        # A status from before the latest host migration may still report no host.
        elif self.no_host_since is None and (not self.recent or self.recent[-1].at <= sampled_at):
            self.no_host_since = now

    def on_outage(self, outage: failover.Outage) -> None:
        """Record the latest details of a pause."""
        self.interruption = self.interruption.with_outage(outage)

    @property
    def quorum(self) -> failover.QuorumLost | None:
        """The current quorum loss, with the players who are missing now, or None."""
        if not self.interruption.is_quorum_lost:
            return None
        missing = self.interruption.outage.missing
        if not missing:
            return self._last_loss
        voters = self._last_loss.voters
        return failover.QuorumLost(max(0, voters - len(missing)), voters, missing)

    def failed_hosts(self, now: float) -> set[bytes]:
        """Return the members that have just lost the host role by crashing or timing out."""
        recent = [each for each in self.recent if now - each.at < FAILED_HOST_S]
        return {each.old_host for each in recent if each.cause != "handed over"} - {self._last_host}

    def name_of(self, member: bytes, table: Table) -> str:
        """Return the name to display for a member.

        If the member has a seat, this is the name of the player in that seat. Otherwise, it is the name with which
        the member joined the cluster.
        """
        name = table.name_of(member)
        return self._names.get(member, name) if name == member.hex()[:8] else name

    def on_event(self, event: failover.Event, table: Table, now: float) -> None:
        """Handle an event from the member, recording any host migration, quorum change or state divergence."""
        if self.interruption.is_quorum_lost:
            self._paused_at = now
        self.interruption = self.interruption.after(event)
        match event:
            case failover.HostChanged():
                self.no_host_since = None
                if event.cause != "founded":
                    self._on_host_changed(event, table, now)
                self._last_host = event.host
            case failover.QuorumLost():
                self._last_loss = event
                self.chose_to_wait = False
            case failover.StateDiverged():
                self.note = f"{self.name_of(event.member, table)}'s game is out of sync."
            case _:
                pass

    def _on_host_changed(self, event: failover.HostChanged, table: Table, now: float) -> None:
        # Take the old host from the previous `HostChanged` event, if there was one. The game state is only a
        # fallback, because a host that failed quickly may never have been recorded there.
        old = self._last_host or self._last.host
        source = self.name_of(old, self._last) if old else "The host"
        began_at = now - (event.silence_ms + event.election_ms) / 1_000
        has_timed_out = old == self.me and event.cause == "silent"
        change = HostChange(
            at=now,
            source=source,
            old_host=old,
            target=self.name_of(event.host, table),
            cause=event.cause,
            silence_ms=event.silence_ms,
            election_ms=event.election_ms,
            first_commit_ms=None,
            seal_before=self._last.seal,
            seal_after=b"",
            game=self._last.game,
            new_host=event.host,
            is_for_fitness=event.is_for_fitness,
            was_away=event.host != self.me and (has_timed_out or self._paused_at >= began_at),
        )
        if self._last.position is not None:
            # Remember which attack is next. Its dice are hashed again after the migration, for comparison. By
            # then, the new host may have applied this attack, so the game state alone would point to a later one.
            self._draw = self._last.position.turn, self._last.position.attacks
        self.recent.append(change)
        self._awaiting_first_command = True

    def on_table(self, table: Table, now: float) -> None:
        """Record the latest game state.

        The first state from a new host completes the record of the latest migration. Two values are added to the
        record: the time until the new host's first command, and a second hash of the next attack's dice.
        """
        if self._awaiting_first_command and table.hosts > self._last.hosts:
            self._awaiting_first_command = False
            change = replace(
                self.recent[-1],
                target=self.name_of(table.host, table),
                # Take the new host from the game state. The host may have changed a second time before any command
                # was applied.
                new_host=table.host,
                first_commit_ms=(now - self.recent[-1].at) * 1_000,
                seal_after=_sealed(table, self._draw),
            )
            self.recent[-1] = change
        self._last = table

    def announcement(self, change: HostChange, table: Table) -> Announcement:
        """Return the message that announces a completed host migration."""
        dice = f" {NO_REROLL}" if change.same_dice and table.phase is Phase.PLAY else ""
        role = "the host again" if change.source == change.target else "now the host"
        duration = "" if change.was_away else f" ({change.gap_ms:.0f} ms)"
        mine = bool(self.me) and change.new_host == self.me
        message = f"{'You are' if mine else '{} is'} {role}{duration}.{dice}"
        names = () if mine else (change.target,)
        if change.source == change.target:
            return Announcement(message, names)
        if change.is_for_fitness:
            return Announcement(f"A fitter computer took over. {message}", names)
        verb = CAUSE_VERBS[change.cause]
        if change.old_host == self.me:
            return Announcement(f"You {verb}. {message}", names)
        return Announcement(f"{{}} {verb}. {message}", (change.source, *names))

    def format_line(self, line: Line) -> str:
        """Return a chat line for display, with member IDs replaced by names.

        The remark on the dice is left to the banner, because it would soon fill the chat.
        """
        text = line.shown.removesuffix(f" {NO_REROLL}")
        for member, name in self._names.items():
            text = text.replace(member.hex()[:8], name)
        return text

    @property
    def is_pending(self) -> bool:
        """True after a host migration, until the new host's first command is applied."""
        return self._awaiting_first_command


def _sealed(table: Table, draw: tuple[int, int]) -> bytes:
    """Return a short hash of the dice for one attack, which `draw` identifies as (turn, attack number)."""
    return luck.seal(table.position.seed, *draw) if table.position is not None else b""
