"""Decides what an overlay shows, whichever toolkit draws it. It does no I/O, and has no clock."""

import re
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Literal

from failover import Epoch, HostChanged, MemberId, Prompt, fingerprint
from failover.hosting import Hosting
from failover.hosting.player.handle import ScriptHosting
from failover.hosting.player.matches import Lobby
from failover.rooms import (
    Computer,
    EventsMissed,
    HostMigrated,
    MoveRejected,
    MovesDiscarded,
    OutOfSync,
    Player,
    PlayerChanged,
    PlayerRefused,
    ReachChanged,
    Reply,
    Room,
    RulesDiffer,
    RulesFailed,
    SeatMoved,
    SeatRequested,
    SplitEnded,
)
from failover.ui.launcher import room_of

LobbyMode = bool | Literal["auto"]

NOTICES_MAX = 64
PAUSED_TICKET = "The missing players can try your ticket while this game stays open."
"""Introduces `Prompt.ticket`."""
OWN_SOCKETS = "Between homes, this game also needs a VPN or its own forwarded port."
_FAILURES = {"crashed": "{} crashed.", "silent": "Lost contact with {}."}
"""A host also seems silent to a player whose own computer was frozen or offline."""
_SHOWN_AS_THEY_ARE = (
    MoveRejected
    | OutOfSync
    | PlayerChanged
    | PlayerRefused
    | ReachChanged
    | RulesDiffer
    | RulesFailed
    | SeatMoved
    | SeatRequested
    | SplitEnded
)


@dataclass(frozen=True)
class PlayerRow:
    """One line in the list of players."""

    id: str
    """Identifies the player, as `Computer.player_id` does."""
    name: str
    """The player's name."""
    notes: tuple[str, ...]
    """Short labels, such as "You", "Host", "Next host", "Owner", "Bot", "Different copy" and "Disconnected"."""
    is_connected: bool
    """Whether the player is reachable."""
    is_ready: bool
    """Whether the player is ready for the next match. It is False during a match."""
    ping_ms: int | None
    """The round-trip time to that player's computer, or None if there is none to show."""
    fitness: int | None
    """How suitable that computer is as the host, from 1 to 255, or None if that is unknown."""
    kick: Callable[[], object] | None = field(compare=False, repr=False)
    """Removes the player from the game. It is None unless this player may do that."""


@dataclass(frozen=True)
class LobbyAction:
    """A button of the lobby."""

    name: str
    """Identifies the action: "ready", "unready", "start" or "bot"."""
    label: str
    """The text for the button."""
    run: Callable[[], object] = field(compare=False, repr=False)
    """Performs the action. A rejection becomes a notice."""


@dataclass(frozen=True)
class OverlayState:
    """What an overlay shows at one moment. Redraw when it differs from the previous one."""

    code: str
    """The short code, or "" if there is none. The ticket then takes its place."""
    ticket: str
    """The long invitation, or ""."""
    host_name: str
    """The name of the host, or "" while there is none."""
    prompt: Prompt[Reply[None]] | None
    """Why the player is waiting, with any choices; see `Room.prompt`."""
    players: tuple[PlayerRow, ...]
    """Everyone in the game, in the order of their seats, followed by the spectators."""
    can_kick: bool
    """Whether this player may kick any of `players`."""
    lobby_text: str
    """A sentence on what the next match is waiting for, or "" if there is no lobby to show."""
    lobby_actions: tuple[LobbyAction, ...]
    """What this player can do in the lobby."""
    is_match_over: bool
    """Whether the game may be showing the result of a match, which the lobby should not cover."""
    is_closed: bool
    """Whether this player is no longer in the game."""
    has_ended: bool = False
    """Whether the prompt has the text with which a game's own server has ended the game."""
    reach_text: str = ""
    """Where the code works, and who should get the ticket instead. It is "" while that is unknown."""
    needs_ticket: bool = False
    """Whether the ticket may reach friends whom the code does not. Offer to copy it then."""
    is_alone: bool = False
    """Whether no other player is connected, so that this one is probably about to invite some."""
    warning: str = ""
    """A lasting problem with the network, which a notice has announced: that one player's crash would pause the
    game, or that port mapping has failed.
    """
    restart: Callable[[], object] | None = field(default=None, compare=False, repr=False)
    """`Hosting.restart_server`, or None if the game has no server of its own, or no match is running."""


class OverlayModel:
    """Follows a room or a `Hosting`. The game must keep polling it, and still receives all of its events.

    Args:
        game: The open room or `Hosting`.
        lobby: Pass False if the game has its own lobby. With "auto", the player is ready at once, and the lobby
            appears only if the first match has to wait.
        bots: Whether the lobby lets the owner add bots; see `Game.run_on_host`.
    """

    def __init__(
        self, game: Room[Any, Any, Any] | Hosting, *, lobby: LobbyMode = True, bots: bool = False
    ) -> None:
        self._game = game
        self._link = room_of(game)._link
        self._crash_notice = ""
        self._lobby = lobby
        self._has_sent_ready = False
        self._has_bots = bots
        self._notices: deque[str] = deque(maxlen=NOTICES_MAX)
        """A deque is thread-safe, so the polling thread can append while the drawing thread pops."""
        self._host_name = game.host_name
        self._replaced_host_name = ""
        """The previous host, until a notice has reported the migration. `host_name` can change before that."""
        self._code = self._short_code()
        self._epoch: Epoch | None = None
        self._lost_host_name = ""
        """The player whose disconnection the notice about a migration has already reported."""
        self._host_departure = ""
        """The notice about a host's disconnection, while it waits for the migration that explains it."""
        self._get_ready()
        if isinstance(game, Hosting):
            game.add_listener(self._on_events, warnings=False)
        else:
            game.add_listener(self._on_events)

    def notify(self, text: str) -> None:
        """Queue a notice of the game's own."""
        self._notices.append(_as_one_line(text))

    def take_notices(self) -> list[str]:
        """Return the notices since the last call, such as "Ada crashed. Ben is now the host."."""
        return [self._notices.popleft() for _ in range(len(self._notices))]

    def state(self, *, with_players: bool = True) -> OverlayState:
        """Return what to show now. A few calls a second are enough.

        Listing the players takes most of the time. With `with_players=False`, only a lobby lists them.
        """
        game = self._game
        intermission = game.intermission if isinstance(game, ScriptHosting) else None
        lobby = intermission if isinstance(intermission, Lobby) and self._lobby else None
        prompt = game.prompt_beside_lobby if isinstance(game, ScriptHosting) and lobby else game.prompt
        invitation = self._link.invitation
        crash_warning = self._link.crash_warning.text
        code = self._short_code()
        lobby_text = ""
        lobby_actions: tuple[LobbyAction, ...] = ()
        if isinstance(game, Room) and self._shows_lobby(game):
            lobby_text = _describe_lobby(game)
            lobby_actions = self._lobby_actions(game)
        elif isinstance(game, ScriptHosting) and lobby:
            lobby_text = lobby.text
            start = LobbyAction("start", "Start the match", partial(game.start_match, lobby))
            lobby_actions = (start,) if lobby.can_start else ()
        players: tuple[PlayerRow, ...] = ()
        if with_players or lobby_text:
            next_host = "" if crash_warning else game.next_host_name  # no computer may be able to take over
            players = _room_rows(game, next_host) if isinstance(game, Room) else _hosting_rows(game, next_host)
            players = self._with_differences(players)
        if lobby is not None:
            players = tuple(_in_lobby(each, lobby) for each in players)
        has_ended = isinstance(game, Hosting) and game.has_ended
        has_server = not (has_ended or game.is_closed or intermission)
        return OverlayState(
            code=code,
            ticket=game.ticket,
            host_name=game.host_name,
            prompt=prompt,
            players=players,
            can_kick=any(each.kick for each in players),
            lobby_text=lobby_text,
            lobby_actions=lobby_actions,
            is_match_over=isinstance(game, Room) and game.phase == "over",
            is_closed=game.is_closed,
            has_ended=has_ended,
            reach_text=self._reach_text() if code else "",
            needs_ticket=invitation.needs_ticket,
            is_alone=invitation.is_alone,
            warning=crash_warning or invitation.mapping_problem,
            restart=game.restart_server if isinstance(game, Hosting) and has_server else None,
        )

    def _with_differences(self, rows: tuple[PlayerRow, ...]) -> tuple[PlayerRow, ...]:
        latest = self._link.publisher.latest
        ids = {latest.room.player_id_of(each) for each in self._link.copies.differing} if latest else set()
        return tuple(replace(row, notes=("Different copy", *row.notes)) if row.id in ids else row for row in rows)

    def _reach_text(self) -> str:
        invitation = self._link.invitation
        has_own_sockets = isinstance(self._game, Hosting) and not isinstance(self._game, ScriptHosting)
        if has_own_sockets and invitation.may_reach_internet:
            return f"{invitation.reach_text} {OWN_SOCKETS}"
        return invitation.reach_text

    def _short_code(self) -> str:
        code = self._game.code
        return "" if code == self._game.ticket else code

    def _shows_lobby(self, room: Room[Any, Any, Any]) -> bool:
        if room.is_closed or not self._lobby:
            return False
        if self._lobby == "auto":
            return room.phase == "lobby" and (room.player.is_ready or room.player.is_spectator)
        return room.phase in ("lobby", "over")

    def _get_ready(self) -> None:
        room = self._game
        if self._lobby != "auto" or self._has_sent_ready or not isinstance(room, Room):
            return
        if room.phase == "lobby" and not room.player.is_spectator:
            self._has_sent_ready = True
            room.ready()

    def _lobby_actions(self, room: Room[Any, Any, Any]) -> tuple[LobbyAction, ...]:
        me = room.player
        actions = []
        if me.is_ready and self._lobby != "auto":
            actions.append(LobbyAction("unready", "Not ready", partial(room.ready, False)))
        elif not me.is_ready and not me.is_spectator:
            actions.append(LobbyAction("ready", "Play again" if room.match else "Ready", room.ready))
        if room.is_owner and self._has_bots:
            actions.append(LobbyAction("bot", "Add a bot", room.add_bot))
        if room.is_owner and (me.is_spectator or (me.is_ready and _awaited(room))):
            actions.append(LobbyAction("start", "Start now", room.start))
        return tuple(actions)

    def _on_events(self, events: Sequence[object]) -> None:
        for event in events:
            if text := self._describe(event):
                self.notify(text)
        self._follow_host(self._game.host_name)  # no event names the host after a resume or a rejoin
        if isinstance(self._game, ScriptHosting) and self._game.intermission:
            if self._host_departure:  # `HostChanged` waits for the next match, when this would be old news
                self.notify(self._host_departure)
            self._host_departure = ""
            self._replaced_host_name = ""
        code = self._short_code()
        if code and self._code not in ("", code) and not self._game.is_closed:
            self.notify(describe_new_code(code))
        self._code = code or self._code
        if (notice := self._link.crash_warning.notice) != self._crash_notice:
            self._crash_notice = notice
            self.notify(notice)
        self._get_ready()  # a resumed room enters its lobby later

    def _follow_host(self, name: str) -> None:
        if name not in ("", self._host_name):
            self._replaced_host_name = self._host_name
            self._host_name = name

    def _describe(self, event: object) -> str:
        match event:
            case HostChanged(epoch=self._epoch) | PlayerChanged(_is_earlier=True):  # these are not news
                return ""
            case HostChanged():
                self._epoch = event.epoch
                return self._describe_migration(event)
            case HostMigrated():
                return self._describe_migration(event)
            case PlayerChanged() if self._is_shared(event.name):
                return str(event)
            case PlayerChanged("disconnected", self._host_name | self._replaced_host_name):
                self._host_departure = str(event)
                return ""
            case PlayerChanged("reconnected", self._host_name | self._replaced_host_name):
                self._host_departure = ""
            case PlayerChanged(name=self._lost_host_name):
                self._lost_host_name = ""
                return "" if event.change == "disconnected" else str(event)
        return describe_event(event)

    def _is_shared(self, name: str) -> bool:
        """Return whether several players have this name, so that it cannot identify the host."""
        return sum(each.name == name for each in self._game.computers) > 1

    def _describe_migration(self, event: HostChanged | HostMigrated) -> str:
        self._follow_host(event.name)
        previous = self._replaced_host_name
        self._replaced_host_name = ""
        departure = self._host_departure
        self._host_departure = ""
        own_name = self._game.player.name if isinstance(self._game, Room) else self._game.name
        knows_other_host = previous or departure or self._is_shared(event.name)
        if event.cause == "founded" or not knows_other_host:
            return departure
        if event.cause not in _FAILURES:
            return f"{departure} {event}".strip()
        if previous in ("", own_name):
            return f"{event.name} is now the host."
        self._lost_host_name = "" if departure else previous
        return f"{_FAILURES[event.cause].format(previous)} {event.name} is now the host."


def describe_event(event: object) -> str:
    """Return the notice about an event that is not a migration, or "" if it has none."""
    match event:
        case MovesDiscarded():  # its own sentence names a file, which only a programmer can use
            moves = {0: "Some moves were", 1: "1 move was"}.get(event.count, f"{event.count} moves were")
            return f"You joined the game that continued without you. {moves} discarded."
        case EventsMissed(is_link_slow=True):
            return str(event)
    return _as_one_line(str(event)) if isinstance(event, _SHOWN_AS_THEY_ARE) else ""


def _as_one_line(text: str) -> str:
    return re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]+", " ", text)


def describe_new_code(code: str) -> str:
    """Return the notice about a code that has replaced another, as after a kick."""
    return f"The new code is {code}."


def _awaited(room: Room[Any, Any, Any]) -> list[Player]:
    return [each for each in room.lineup if not each.is_ready and not each.is_bot]


def _describe_lobby(room: Room[Any, Any, Any]) -> str:
    awaited = _awaited(room)
    if not awaited:
        return "Waiting for more players."
    if any(each.id == room.player.id for each in awaited):
        return "The next match starts when everyone is ready."
    if len(awaited) > 3:
        return f"Waiting for {len(awaited)} players to get ready."
    return f"Waiting for {', '.join(each.name for each in awaited)} to get ready."


def _room_rows(room: Room[Any, Any, Any], next_host_name: str) -> tuple[PlayerRow, ...]:
    own_id = fingerprint(MemberId(room.player.id))
    computers = {each.player_id: _computer_row(each, own_id, next_host_name) for each in room.computers}
    is_playing = room.phase == "playing"
    rows = []
    for player in room.players if is_playing else (*room.lineup, *room.absent):
        if player.has_left:
            continue
        player_id = fingerprint(MemberId(player.id))
        row = computers.pop(player_id, None) or _row_without_computer(player, player_id)
        kick = partial(room.kick, player) if room.is_owner and player_id != own_id else None
        if player.is_owner:
            row = replace(row, notes=(*row.notes, "Owner"))
        rows.append(replace(row, is_ready=not is_playing and (player.is_ready or player.is_bot), kick=kick))
    for row in computers.values():
        if row.name in room.spectators:
            kick_spectator = partial(room.kick, row.name) if room.is_owner and row.id != own_id else None
            rows.append(replace(row, notes=(*row.notes, "Watching"), kick=kick_spectator))
    return tuple(rows)


def _hosting_rows(hosting: Hosting, next_host_name: str) -> tuple[PlayerRow, ...]:
    latest = room_of(hosting)._link.publisher.latest
    if latest is None:
        return ()
    owner_id = next((latest.room.player_id_of(each.id) for each in latest.room.people if each.is_owner), "")
    rows = []
    for computer in hosting.computers:
        row = _computer_row(computer, hosting.player_id, next_host_name)
        if row.id == owner_id:
            row = replace(row, notes=(*row.notes, "Owner"))
        elif owner_id == hosting.player_id:
            row = replace(row, kick=partial(hosting.kick, row.id))
        rows.append(row)
    return tuple(rows)


def _in_lobby(row: PlayerRow, lobby: Lobby) -> PlayerRow:
    if row.id in lobby.undecided:
        return replace(row, notes=(*row.notes, "At the result"))
    return replace(row, is_ready=row.is_connected)


def _computer_row(computer: Computer, own_id: str, next_host_name: str) -> PlayerRow:
    is_me = computer.player_id == own_id
    notes = ["You"] if is_me else []
    if not computer.is_connected:
        notes.append("Disconnected")
    elif computer.is_host:
        notes.append("Host")
    elif computer.name == next_host_name:
        notes.append("Next host")
    return PlayerRow(
        id=computer.player_id,
        name=computer.name,
        notes=tuple(notes),
        is_connected=computer.is_connected,
        is_ready=False,
        ping_ms=None if is_me or computer.ping_ms is None else max(1, round(computer.ping_ms)),
        fitness=computer.fitness or None,
        kick=None,
    )


def _row_without_computer(player: Player, player_id: str) -> PlayerRow:
    applies = {"Bot": player.is_bot, "Phone": player.is_guest, "Disconnected": not player.is_connected}
    return PlayerRow(
        id=player_id,
        name=player.name,
        notes=tuple(note for note in applies if applies[note]),
        is_connected=player.is_connected,
        is_ready=False,
        ping_ms=None,
        fitness=None,
        kick=None,
    )
