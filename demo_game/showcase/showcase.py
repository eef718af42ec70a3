"""Players play on this machine, their host is killed again and again, play goes on.

Every player is a real process with a storage of its own; the kill is SIGKILL, which leaves it no time for
anything. This process is no player: it reads what they write down, replays it for the picture, and measures by
their records. It prints no number that was not measured in this run.
"""

from __future__ import annotations

import shutil
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from demo_game.showcase.display import Display, TextDisplay
from demo_game.showcase.figures import Figures, Kill
from demo_game.showcase.players import START_S_MAX, Area, Players, ShowFailed, Speed
from demo_game.showcase.verdict import gap_ms, judge
from demo_game.table.table import Phase

SECONDS_MAX = 110.0
"""By default, the whole show ends within two minutes, whatever happens."""
_SETTLE_S = 3.0
"""Play before a kill, so that there is something to lose."""
_MOVED_S_MAX = 20.0
_BACK_S_MAX = 30.0
_BANNER_READY_S = 0.7
"""From the first accepted request to a banner that is complete in the other players' windows."""
_OVER_S_MAX = 60.0
"""A picture of the end is worth this much waiting, and no more."""
_WATCHED = Speed(pace_s=0.5, linger_s=2.0)
_RECORDED = Speed(pace_s=0.4, linger_s=2.5, rounds=6)
"""A short game, so that its end is in the pictures, too."""


@dataclass(frozen=True, slots=True)
class Show:
    """What to show."""

    players: int = 4
    kills: int = 2
    size: str = "small"
    keep: bool = False
    plain: bool = False
    windows: int = 0
    """How many players have a window; 0 = it is shown as text."""
    record: Path | None = None
    """Write pictures here."""
    rounds: int | None = None
    """The last round of each game; None = as the rules have it, and fewer for pictures."""
    timeout_factor: int = 1
    """Multiplies every time limit."""

    @property
    def speed(self) -> Speed:
        """How fast it is played."""
        speed = _RECORDED if self.record is not None else _WATCHED if self.windows else Speed()
        return speed if self.rounds is None else replace(speed, rounds=self.rounds)

    @property
    def settle_s(self) -> float:
        """Play before a kill: people want to read what happened at the last one."""
        return 2 * _SETTLE_S if self.windows else _SETTLE_S

    @property
    def seconds_max(self) -> float:
        """When it ends, whatever happens; windows open and close slowly, and pictures take time."""
        pictures_s = _OVER_S_MAX if self.record is not None else 0.0
        return self.timeout_factor * (SECONDS_MAX + pictures_s + (15.0 * self.kills if self.windows else 0.0))


DisplayOf = Callable[[Players, Figures], Display]


def run(
    show: Show,
    display_of: DisplayOf | None = None,
    areas: tuple[Area, ...] = (),
    stop: threading.Event | None = None,
    kill_now: threading.Event | None = None,
) -> Figures:
    """Run the showcase; return what was measured, with complaints if anything went wrong.

    Args:
        show: what.
        stage_of: makes what it is shown on; it gets the figures that are being filled. None = text.
        areas: where windows are.
        stop: ends it early when it is set, by another thread.
        plug: has the host killed at once when it is set: earlier than it is due, or once more.
    """
    folder = Path(tempfile.mkdtemp(prefix="hexhold-"))
    figures = Figures()
    deadline = time.monotonic() + show.seconds_max
    players = Players(
        folder,
        show.players,
        show.size,
        deadline,
        show.speed,
        areas,
        stop or threading.Event(),
        show.timeout_factor,
    )
    display: Display = (
        TextDisplay(players, plain=show.plain) if display_of is None else display_of(players, figures)
    )
    try:
        with display:
            _perform(show, players, display, figures, kill_now or threading.Event())
    except ShowFailed as trouble:
        figures.complaints.append(str(trouble))
    except KeyboardInterrupt:
        figures.complaints.append("interrupted")
    finally:
        players.end()
    _judge(players, figures)
    players.close()
    if len(figures.kills) < show.kills:
        figures.complaints.append(f"only {len(figures.kills)} of {show.kills} kills were survived")
    if show.keep or figures.complaints:
        figures.folder = folder
    else:
        shutil.rmtree(folder, ignore_errors=True)
    return figures


def _perform(show: Show, players: Players, display: Display, figures: Figures, kill_now: threading.Event) -> None:
    """Start everybody, kill hosts, let them come back."""
    display.tell(f"{show.players} players take their seats.")
    players.start(display.show)
    if show.windows:
        players.wait_for(lambda: _is_full(players), _BACK_S_MAX, "not everybody took a seat", display.show)
        display.take_picture("lobby")
    players.wait_for(players.playing, START_S_MAX, "the game did not begin", display.show)
    number = 0
    while True:
        kill_now.clear()
        players.pause(show.settle_s, display.show, kill_now)
        has_time = time.monotonic() < players.deadline - _MOVED_S_MAX - _BACK_S_MAX
        if number >= show.kills and not (kill_now.is_set() and has_time):
            break
        if show.windows:  # between two games there is nothing to see
            players.wait_for(players.playing, _BACK_S_MAX, "no other game began", display.show)
            if number == 0:
                display.take_picture("board")
        _kill(show, players, display, figures)
        number += 1
    if show.record is not None:
        until = time.monotonic() + _OVER_S_MAX
        players.wait_for(
            lambda: _is_over(players) or time.monotonic() > until or None, 2 * _OVER_S_MAX, "", display.show
        )
        if _is_over(players):
            display.take_picture("over")
    display.tell("Everybody leaves, the host last of all.")


def _is_full(players: Players) -> bool | None:
    return len(players.table.seats) >= players.count or None


def _is_over(players: Players) -> bool:
    return players.table.phase is Phase.OVER


def _kill(show: Show, players: Players, display: Display, figures: Figures) -> None:
    """Kill the host's process, wait for the next host's first answer, and bring the killed player back."""
    killed, term = players.wait_for(players.host, _MOVED_S_MAX, "nobody hosts", display.show)
    at, read = players.kill(killed), {name: len(records) for name, records in players.records.items()}
    display.tell(f"{killed} hosted, and was killed.")

    def gap() -> float | None:
        # Only what was written since: to read it all again and again would cost the players their processor.
        news = {name: records[read[name] :] for name, records in players.records.items()}
        return gap_ms(news, killed, at, term)

    words = f"nobody took over from {killed}"
    survived_ms = players.wait_for(gap, _MOVED_S_MAX, words, display.show)
    target, _ = players.wait_for(players.host, _MOVED_S_MAX, words, display.show)
    figures.kills.append(Kill(killed, target, survived_ms))
    display.announce(f"{killed} left. {target} hosts now: {survived_ms:.0f} ms. Same dice.")
    if show.windows:
        players.pause(_BANNER_READY_S, display.show)
        display.take_picture("banner")
    since = players.index
    players.spawn(killed)
    caught_up = f"{killed} did not come back"
    players.wait_for(lambda: players.applied_index(killed) >= since or None, _BACK_S_MAX, caught_up, display.show)
    display.tell(f"{killed} is back, from its own storage.")


def _judge(players: Players, figures: Figures) -> None:
    """Compare everything that was written down."""
    players.look()
    figures.verdict = verdict = judge(players.records)
    figures.replayed = players.replay_agrees()
    for wrong, words in (
        (verdict.commands == 0, "nothing was played"),
        (verdict.lost > 0, f"{verdict.lost} accepted requests were lost"),
        (verdict.doubled > 0, f"{verdict.doubled} requests took effect twice"),
        (not verdict.digests_agree, "the players' digests differ, or none were compared"),
        (not verdict.orders_agree, "the players applied different orders"),
        (not figures.replayed, "replaying the orders gives another digest"),
    ):
        if wrong:
            figures.complaints.append(words)
    figures.complaints += [f"{name} ended with status {code}" for name, code in players.bad_ends()]
