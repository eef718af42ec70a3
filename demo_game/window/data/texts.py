"""Short labels for players, members and times, shared by all screens."""

from typing import TYPE_CHECKING

from demo_game.play.network_text import relay_problem
from demo_game.rules.bots import Skill
from demo_game.table.table import MISSED_MAX, Phase, Seat, Standing, Table, away_note

if TYPE_CHECKING:
    import failover


def format_clock(ms: int) -> str:
    """Format a duration as minutes and seconds, such as `0:28`."""
    seconds = max(0, ms) // 1_000
    return f"{seconds // 60}:{seconds % 60:02}"


def seat_note(table: Table, seat: Seat, now_ms: int) -> str:
    """Return the label shown next to a seat, such as a bot's skill or how long a player has been away.

    Returns "" for a human who is playing normally.
    """
    if seat.skill:
        return Skill(seat.skill).name.capitalize()
    if seat.standing is Standing.SURRENDERED:
        return "Gave up, bot playing"
    if seat.standing is Standing.LEFT:
        return "Left, bot playing"
    if seat.away_ms:
        return away_note(table, seat, now_ms).capitalize() or f"Away {format_clock(now_ms - seat.away_ms)}"
    return "Bot playing" if seat.missed >= MISSED_MAX else ""


def role_of(member: failover.MemberStatus) -> str:
    """Return a member's role for display: `Host`, `Voter`, `Standby`, `Witness` or `Offline`."""
    if not member.is_connected:
        return "Offline"
    if member.is_host:
        return "Host"
    return "Standby" if member.kind == "learner" else member.kind.capitalize()


def network_problem(status: failover.Status, table: Table) -> tuple[str, tuple[str, ...]]:
    """Return a short description of the current network problem, such as "{} is offline".

    The result is a format string and the member names for its `{}` placeholders. The format string is "" if there
    is no problem.
    """
    gone = tuple(member.name for member in status.members if not member.is_connected)
    # After continuing alone, the missing players are no longer members, but they still have their seats.
    members = {each.member for each in status.members}
    away = [seat for seat in table.seats if seat.away_ms and seat.standing is Standing.PLAYING]
    gone += tuple(seat.name for seat in away if seat.member not in members)
    if status.storage_error:
        return "cannot save the game", ()
    if status.host is None:
        return "choosing a host", ()
    return ("{} is offline", gone) if len(gone) == 1 else (f"{len(gone)} are offline" if gone else "", ())


def next_host(status: failover.Status) -> tuple[str, str] | None:
    """Return (name of the likely next host, reasons for that choice), or None if there is no candidate."""
    members = {each.member: each for each in status.members}
    reachable = [members[m] for m in status.next_hosts if m in members and members[m].is_connected]
    candidates = [each for each in reachable if each.member != status.host]
    if not candidates:
        return None
    first = candidates[0]
    reasons = ["up to date"]
    if first.hint:
        best = all(first.hint >= other.hint for other in candidates)
        reasons.append(f"{'best fitness' if best else 'fitness'} {first.hint}")
    if first.round_trip_ms is not None:
        reasons.append(f"{first.round_trip_ms:.0f} ms ping" if first.round_trip_ms >= 1 else "<1 ms ping")
    return first.name, ", ".join(reasons)


def relay_state(relay: failover.RelayStatus | None) -> str:
    """Return one line about the relay for the network dialog."""
    if relay is None:
        return "No relay. Codes work on this network only."
    if not relay.is_connected:
        cause, remedy = relay_problem(relay)
        return f"Not connected to {relay.name}: {cause}. {remedy}".rstrip()
    ping = f" · {relay.round_trip_ms:.0f} ms ping" if relay.round_trip_ms is not None else ""
    return f"Relay {relay.name} · connected{ping}"


def status_summary(status: failover.Status) -> tuple[object, ...]:
    """Return the parts of a status that are displayed. The window redraws when this value changes."""
    machines = (
        (m.name, role_of(m), m.hint // 16, None if m.round_trip_ms is None else round(m.round_trip_ms))
        for m in status.members
    )
    tolerance = status.failures_survived, status.survives_crash
    return (status.host, status.next_hosts, status.relay and status.relay.problem, tolerance, *machines)


def game_stage(table: Table) -> str:
    """Return the stage of a game, such as `lobby` or `round 7`, for the list of resumable games.

    `SavedGame.is_running` parses this string, so the wording must not change.
    """
    if table.phase is Phase.LOBBY:
        return "lobby"
    if table.position is None or table.phase is Phase.REVEAL:
        return "starting"
    return "game over" if table.phase is Phase.OVER else f"round {table.position.round}"


def ago(seconds: float) -> str:
    """Format an age in seconds as a relative time, such as `3 hours ago`."""
    sizes = ((31_536_000, "year"), (2_592_000, "month"), (86_400, "day"), (3_600, "hour"), (60, "minute"))
    for size, name in sizes:
        count = int(seconds // size)
        if count:
            return f"{count} {name}{'' if count == 1 else 's'} ago"
    return "just now"
