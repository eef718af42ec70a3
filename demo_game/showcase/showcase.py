"""Runs a game on this computer, takes its host down in three ways, and measures each host migration.

Every player is a real process with its own storage file. The host is asked to quit, killed with SIGKILL, or
suspended. To the other players, a suspended host looks as if its network cable had been pulled. With only two
players, that pauses the game until the host is resumed, and the showcase demonstrates the pause instead.

The showcase's own process does not take part in the game. It reads the journal that each player writes. Both the
displayed game and all measurements come from those journals.
"""

import shutil
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from demo_game.play.host_change_text import NO_REROLL
from demo_game.showcase.display import Display, TextDisplay
from demo_game.showcase.figures import Departure, Failover, Figures
from demo_game.showcase.players import (
    START_S_MAX,
    STOPPED_EARLY,
    Area,
    Players,
    ShowcaseFailed,
    ShowcaseTimedOut,
    Speed,
)
from demo_game.showcase.reaper import FOLDER_PREFIX, reaping
from demo_game.showcase.verdict import gap_ms, judge
from demo_game.table.table import Phase

SECONDS_MAX = 110.0
"""Time limit for the whole showcase, in seconds. A default run must end within two minutes.

`ShowcaseConfig.seconds_max` adds extra time for windows and screenshots.
"""
_SETTLE_S = 3.0
"""Seconds to let the game run before the host is taken down.

The players make moves during this time, so the showcase can check that the migration loses none of those moves.
"""
_MIGRATION_S_MAX = 20.0
_REJOIN_S_MAX = 30.0
_BANNER_READY_S = 0.7
"""Seconds to wait after a host migration before taking a screenshot of the migration banner.

The wait starts when the new host accepts its first request. The windows need this long to display the whole
banner.
"""
_OVER_S_MAX = 60.0
"""Maximum number of seconds to wait for the game to end, when recording the final screenshot."""
_WATCHED = Speed(pace_s=0.5, linger_s=2.0)
_RECORDED = Speed(pace_s=0.4, linger_s=2.5, rounds=6)
"""The pace of play when --record is given.

Games have few rounds, so that one ends soon enough for a screenshot of the game-over screen.
"""
_ACTIONS = {
    Departure.QUIT: "Asked the host, {}, to quit.",
    Departure.CRASH: "Killed the host, {}, without warning.",
    Departure.FREEZE: "Froze the host, {}, to simulate a pulled cable.",
}


@dataclass(frozen=True, slots=True)
class ShowcaseConfig:
    """The settings for a showcase run."""

    players: int = 4
    quits: int = 1
    kills: int = 1
    freezes: int = 1
    size: str = "small"
    keep: bool = False
    plain: bool = False
    windows: int = 0
    """Number of players that get a window. With 0, the showcase runs as text."""
    fits_screen: bool = False
    """Whether fewer players get a window if the screen is too small for `windows`."""
    record: Path | None = None
    """If set, save screenshots to this folder."""
    rounds: int | None = None
    """The round limit for each game. None uses the default, which is lower when recording screenshots."""
    timeout_factor: int = 1
    """Factor by which every time limit of the showcase is multiplied."""

    @property
    def departures(self) -> list[Departure]:
        """The ways in which the host will be taken down, in order.

        The list cycles through quit, crash and freeze until each has occurred the configured number of times.
        """
        counts = {Departure.QUIT: self.quits, Departure.CRASH: self.kills, Departure.FREEZE: self.freezes}
        return [kind for turn in range(max(counts.values())) for kind, count in counts.items() if turn < count]

    @property
    def speed(self) -> Speed:
        """The pace of play, which is slower when there are windows or screenshots."""
        speed = _RECORDED if self.record is not None else _WATCHED if self.windows else Speed()
        return speed if self.rounds is None else replace(speed, rounds=self.rounds)

    @property
    def settle_s(self) -> float:
        """Seconds to let the game run before taking the next host down.

        With windows, the time is doubled, so that viewers can read the result of the previous migration.
        """
        return 2 * _SETTLE_S if self.windows else _SETTLE_S

    @property
    def seconds_max(self) -> float:
        """The time limit for the whole showcase, in seconds.

        The limit is higher if the showcase opens windows or takes screenshots.
        """
        pictures_s = _OVER_S_MAX if self.record is not None else 0.0
        windows_s = 15.0 * len(self.departures) if self.windows else 0.0
        return self.timeout_factor * (SECONDS_MAX + pictures_s + windows_s)


DisplayOf = Callable[[Players, Figures], Display]


def run(
    show: ShowcaseConfig,
    display_of: DisplayOf | None = None,
    areas: tuple[Area, ...] = (),
    stop: threading.Event | None = None,
    kill_now: threading.Event | None = None,
) -> Figures:
    """Run the showcase and return its results. Any problems are listed in `Figures.complaints`.

    Args:
        show: The settings for this run.
        display_of: A function that creates the display, given the `Players` and the `Figures` of this run. If
            None, a text display is used.
        areas: The positions and sizes of the player windows.
        stop: An event that another thread can set to end the showcase early.
        kill_now: An event that another thread can set to kill the host immediately. The kill replaces the next
            planned kill, if there is one.
    """
    folder = Path(tempfile.mkdtemp(prefix=FOLDER_PREFIX))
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
    with reaping(folder):
        try:
            with display:
                _perform(show, players, display, figures, kill_now or threading.Event())
        except ShowcaseFailed as error:
            figures.complaints.append(str(error))
            figures.has_timed_out = isinstance(error, ShowcaseTimedOut)
        except KeyboardInterrupt:
            figures.complaints.append(STOPPED_EARLY)
        finally:
            players.end()
    _judge(players, figures)
    players.close()
    kills = sum(each.departure is Departure.CRASH for each in figures.failovers)
    if kills < show.kills and not figures.has_timed_out:
        figures.complaints.append(
            f"a new host took over after only {kills} of the {show.kills} planned host crashes"
        )
    if show.keep or figures.complaints:
        figures.folder = folder
    else:
        shutil.rmtree(folder, ignore_errors=True)
    return figures


def _perform(
    show: ShowcaseConfig, players: Players, display: Display, figures: Figures, kill_now: threading.Event
) -> None:
    """Start the players, and then run the planned host migrations one after another."""
    display.log(f"Starting {show.players} players.")
    players.start(display.show)
    if show.windows:
        players.wait_for(lambda: _is_full(players), _REJOIN_S_MAX, "not all players joined in time", display.show)
        display.log("All players have joined.")
        display.take_screenshot("lobby")
    players.wait_for(players.playing, START_S_MAX, "the game did not start in time", display.show)
    planned = show.departures
    while True:
        kill_now.clear()
        players.pause(show.settle_s, display.show, kill_now)
        has_time = time.monotonic() < players.deadline - _MIGRATION_S_MAX - _REJOIN_S_MAX
        is_extra = kill_now.is_set() and has_time
        if not planned and not is_extra:
            break
        departure = Departure.CRASH if is_extra else planned[0]
        if departure in planned:
            planned.remove(departure)
        # Wait until a game is in progress, because a host migration in the lobby shows viewers nothing.
        if show.windows:
            players.wait_for(players.playing, _REJOIN_S_MAX, "the next game did not start in time", display.show)
            if not figures.failovers:
                display.take_screenshot("board")
        if show.players == 2 and departure is Departure.FREEZE:
            _pause_game(show, players, display, figures)
        else:
            _replace_host(departure, show, players, display, figures)
    if show.record is not None:
        until = time.monotonic() + _OVER_S_MAX
        players.wait_for(
            lambda: _is_over(players) or time.monotonic() > until or None, 2 * _OVER_S_MAX, "", display.show
        )
        if _is_over(players):
            display.take_screenshot("over")
    display.log("Shutting down all players.")


def _is_full(players: Players) -> bool | None:
    return len(players.table.seats) >= players.count or None


def _is_over(players: Players) -> bool:
    return players.table.phase is Phase.OVER


def _replace_host(
    departure: Departure, show: ShowcaseConfig, players: Players, display: Display, figures: Figures
) -> None:
    """Run and measure one host migration.

    Take the host down, and wait until a new host accepts a request. Then bring the old host back as an ordinary
    player.
    """
    if show.players == 2:
        # A player that has just returned needs a moment to get its vote back and to start its watchdog.
        players.wait_for(
            players.survives_crash, _REJOIN_S_MAX, "the players' watchdogs did not start", display.show
        )
    old, term = players.wait_for(players.host, _MIGRATION_S_MAX, "no player became the host", display.show)
    at, read = players.take_down(old, departure), {name: len(records) for name, records in players.records.items()}
    if at is None:
        display.log("Skipping the step in which the host quits: on Windows, this step requires a console.")
        return
    display.log(_ACTIONS[departure].format(old))

    def gap() -> float | None:
        # Scan only the new records. Rescanning all of them on every poll would take CPU time from the players.
        news = {name: records[read[name] :] for name, records in players.records.items()}
        return gap_ms(news, old, at, term, is_quit=departure is Departure.QUIT)

    timeout_message = f"no player took over from {old}"
    survived_ms = round(players.wait_for(gap, _MIGRATION_S_MAX, timeout_message, display.show), 1)
    target, _ = players.wait_for(players.host, _MIGRATION_S_MAX, timeout_message, display.show)
    figures.failovers.append(Failover(departure, old, target, survived_ms))
    display.announce(f"{old} {departure.verb}. {target} is now the host ({survived_ms:.0f} ms). {NO_REROLL}")
    if show.players == 2 and departure is Departure.CRASH:
        display.log(f"{target} plays on alone, because {old}'s watchdog process confirmed the crash.")
    if show.windows:
        players.pause(_BANNER_READY_S, display.show)
        display.take_screenshot("banner")
    since = players.index
    players.bring_back(old, departure, display.show)
    caught_up = f"{old} did not reconnect in time"
    players.wait_for(lambda: players.applied_index(old) >= since or None, _REJOIN_S_MAX, caught_up, display.show)
    display.log(f"{old} reconnected and caught up.")


def _pause_game(show: ShowcaseConfig, players: Players, display: Display, figures: Figures) -> None:
    """Freeze the host of a two-player game, show that the other player waits, and resume the host."""
    players.wait_for(players.survives_crash, _REJOIN_S_MAX, "the players did not both get a vote", display.show)
    host, _ = players.wait_for(players.host, _MIGRATION_S_MAX, "no player became the host", display.show)
    (other,) = players.records.keys() - {host}
    records = players.records[other]

    def wait_for_record(since: int, field: str, value: str, or_else: str) -> None:
        def is_recorded() -> bool | None:
            return any(each.get(field) == value for each in records[since:]) or None

        players.wait_for(is_recorded, _REJOIN_S_MAX, or_else, display.show)

    players.take_down(host, Departure.FREEZE)
    display.log(_ACTIONS[Departure.FREEZE].format(host))
    wait_for_record(len(records), "event", "QuorumLost", f"{other} did not pause while {host} was frozen")
    figures.pauses.append(host)
    display.announce(f"{host} froze. The game is paused until {host} returns.")
    display.log(f"{other} cannot tell whether {host} is still playing, and waits.")
    display.log("A person's game would continue alone after a countdown.")
    display.log("With a third player or a witness, the game would have continued.")
    players.pause(show.settle_s, display.show)
    display.take_screenshot("paused")
    players.bring_back(host, Departure.FREEZE, display.show)
    wait_for_record(len(records), "kind", "answer", f"the game did not continue after {host} was resumed")
    display.announce(f"Unfroze {host}. The game continues where it paused.")


def _judge(players: Players, figures: Figures) -> None:
    """Check all journals for consistency, and record the verdict and any problems in `figures`."""
    players.poll()
    figures.verdict = verdict = judge(players.records)
    figures.replayed = players.replay_agrees()
    if figures.has_timed_out and verdict.commands == 0:
        return
    for wrong, problem in (
        (verdict.commands == 0, "no commands were applied"),
        (verdict.lost > 0, f"{verdict.lost} accepted requests were lost"),
        (verdict.doubled > 0, f"{verdict.doubled} requests took effect twice"),
        (not verdict.digests_agree, "the players' state digests differ, or none could be compared"),
        (not verdict.orders_agree, "the players applied different commands"),
        (not figures.replayed, "replaying the commands produced a different state than the players had"),
    ):
        if wrong:
            figures.complaints.append(problem)
    if not figures.has_timed_out:  # a player that is still starting cannot exit cleanly when it is stopped
        figures.complaints += [f"{name} exited with status {code}" for name, code in players.failed_exits()]
