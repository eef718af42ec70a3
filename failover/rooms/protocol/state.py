"""The replicated state of a room, and the rules for seating players.

`RoomState.seat_holders` is the one answer to the question of who has a seat. Admission, bots and the lineup of the
next match all derive from it.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from operator import attrgetter, is_
from typing import Any, Literal, cast

from failover import MemberId, fingerprint
from failover.rooms.game import NO_SEAT, Game, InvalidMove, Player, has_guests
from failover.rooms.protocol.answers import LastCall
from failover.rooms.protocol.clock import GameClock
from failover.worlds.annotated.conversion import Converter, Plain, encode

SCREENS_MAX = 8
FAILURE = (b"failure",)
"""The recipients of an event whose value names a method that has failed."""
SEAT_MOVED = (b"seat moved",)
"""Likewise for an event whose value is the name of a guest who now plays on another phone."""


@dataclass(frozen=True)
class Timer:
    """A running timer. The method's name and the encoded arguments together identify it."""

    name: str
    arguments: bytes
    deadline: float
    """A reading of `RoomState.clock`."""


@dataclass(frozen=True)
class Emitted:
    """An event from `ctx.emit`."""

    number: int
    """Counts the room's events, from 1."""
    stage: int
    """The `RoomState.stage` in which the method was called, which orders the event among the phase changes."""
    to: tuple[bytes, ...] | None
    """The ids of the recipients, or None for everyone."""
    value: bytes


@dataclass(frozen=True)
class Guest:
    """What a room stores about a guest, in addition to the `Player`."""

    token_hash: bytes
    address: str
    """The IP address from which the guest last called."""
    called_at: float
    """The Unix time of that call."""
    events_before: int
    """How many events the room had emitted when the guest joined."""
    number: int = 0
    """The number of the guest's last call. A call is run only if its number is higher."""
    call_id: str = ""
    """Distinguishes the last call from one to which another tab of the same browser gave the same number."""
    reply: bytes = b""
    """The encoded `GuestAnswer` of the last call, with which any member can answer a retry."""

    @property
    def last_call(self) -> LastCall:
        """The fields with which a gateway answers the guest."""
        return LastCall(self.number, self.call_id, self.reply)


@dataclass(frozen=True)
class Claim:
    """A request for a guest's seat, from a phone that lacks the token. An owner at a computer must answer it."""

    guest_id: bytes
    token_hash: bytes
    number: int
    """The phone shows this number, so that the owner can tell it from another phone that has typed the name."""


@dataclass(frozen=True)
class FormerPhone:
    """A phone that has lost a seat to another one. It may have the seat again by now."""

    guest_id: bytes
    guest: Guest
    """The record from before the handover, so that a late copy of one of the phone's calls never runs again."""
    can_take_back: bool = True


@dataclass(frozen=True)
class ScriptState:
    """What a room stores for a game with a server script.

    Such a room is always in the phase "playing", so that its seats are never renumbered. Its `match` is the one
    that is running, or the one for which the players are gathering.
    """

    options: bytes = encode({})
    """The creator's `server_options`, encoded."""
    is_gathering: bool = False
    """Whether the match has yet to start. No server may start meanwhile, and the world is empty."""
    result: str = ""
    """The text with which the previous match has ended."""
    undecided: tuple[bytes, ...] = ()
    """While the players gather, the ids of those who have yet to choose to play again."""


@dataclass(frozen=True)
class RoomState:
    """An immutable value that holds everything about a room, so any thread can read it.

    Saved rooms store this class, and the classes in its fields, by field name. Add a new field at the end, with
    a default. An older host drops it. Any other change, even of a default, needs a new protocol.
    """

    phase: Literal["lobby", "playing", "over"] = "lobby"
    match: int = 0
    """How many matches have started. A move carries this number, so that it cannot land in a later match."""
    players: tuple[Player, ...] = ()
    """The players in the lobby, or those of the latest match. The game's state refers to them by seat."""
    spectators: tuple[Player, ...] = ()
    """Everyone else, in the order in which they get a seat."""
    game: bytes = encode(None)
    """The game's own state, encoded. See `Schema.load`."""
    result: Plain = Plain(None)
    timers: tuple[Timer, ...] = ()
    """The running timers, earliest deadline first."""
    is_listed: bool = False
    time: float = 0.0
    """The cluster time of the last command."""
    revision: int = 0
    """Increases with every command that changes anything other than `time`."""
    version: int = 0
    """The `Game.version` of the state, or 0 until the room's first change; see `is_legacy`."""
    shape: str = ""
    """The `Converter.shape` of the annotations under which `game` was written, or "" if that is unknown."""
    refusals: dict[bytes, str] = field(default_factory=dict)
    """Why `Game.on_join` gave these spectators no seat in this match, by id."""
    banned: tuple[str, ...] = ()
    """The names of the people who were kicked from a listed room."""
    watchers: tuple[bytes, ...] = ()
    """The ids of the people who do not want a seat. After a match, they can still be in `players`."""
    absent_members: int = 0
    """How many members of the cluster failed before they entered the room. They hold no place in it."""
    lobby: bytes = b""
    """The encoded instance of `Game.lobby_type`, if the game has one."""
    lobby_shape: str = ""
    start_refusal: str = ""
    """Why `setup` refused to start a match for which everyone is ready, in a game with a lobby."""
    event_count: int = 0
    events: tuple[Emitted, ...] = ()
    """The events of the latest change, which thus reach the members as a part of it. See `EventLog`."""
    guests: dict[bytes, Guest] = field(default_factory=dict)
    gateways: dict[bytes, tuple[str, ...]] = field(default_factory=dict)
    """The addresses, as "IP:PORT", at which each member serves guests."""
    public_id: str = ""
    """Identifies the room to browsers, and its creator to hosts (see `released`). It is not a secret."""
    guest_code: str = ""
    """The secret in `Room.url`. A kick clears it, and the first member to notice supplies a new one."""
    types: str = ""
    """The names that go with the positions in the stored values. See `SavedTypes`."""
    clock: GameClock = GameClock()
    inputs: tuple[int, ...] = ()
    """For each seat, a checksum of the last live value with which the rules changed the room, or 0."""
    away: tuple[bytes, ...] = ()
    """The ids of the guests whose `Game.guest_away_s` is running."""
    expired: tuple[bytes, ...] = ()
    """Those whose period is over. A room that 0.3.0 saved lists its disconnected guests in neither."""
    claims: tuple[Claim, ...] = ()
    former_phones: tuple[FormerPhone, ...] = ()
    """In the order in which they first had their seats."""
    constants: bytes = b""
    """What the names of the constants in `game` stood for on the host that wrote it, if that host recorded it.

    A server script's world contains that record. This then holds the digest of the constants of the latest server
    that has read the world as from before an edit, which a newcomer with the same constants could not know.
    """
    branch: bytes = b""
    """If the host streams, an ID for the states that it has produced since it last started from a committed one.

    Hosts can reuse revisions, so a streamed state continues this one only if it has the same ID; see `streamed`.
    """
    input_revision: int = 0
    """The revision of the last streamed tick that changed `inputs`.

    One committed change covers many ticks. A key can be pressed and released within it, so comparing `inputs`
    before and after would miss that the player has played.
    """
    server_id: bytes = b""
    """Identifies the run of a server script that has last loaded the world, unless that has failed."""
    server_failure: str = ""
    """Why the previous run failed, for as long as the players should see that."""
    ending: str = ""
    """The text with which a game's own server has ended the game. No server may start after that."""
    unapproved: dict[bytes, bool] = field(default_factory=dict)
    """The computers that have entered a listed room with guests, and that no owner has approved as a screen.

    The value is False once an owner has declined. The screens in a room from an earlier release are all approved.
    """
    is_extended: bool = False
    """Whether a member with failover 0.7.0 has hosted with fewer fields than the types now have."""
    first_ids: dict[bytes, bytes] = field(default_factory=dict)
    """For each member that has replaced a damaged one in a game with a server, the id of the first one."""
    seniors: tuple[bytes, ...] = ()
    """The players who were seated before a latecomer took a vacated seat, ranked for ownership."""
    script: ScriptState | None = None
    """None unless the game has a server script, and has had a host with a newer library than 0.7.0."""
    additions: dict[str, int] = field(default_factory=dict)
    """How often each field has been added to the types under this version. It then starts from its default."""

    @property
    def is_gathering(self) -> bool:
        return self.script is not None and self.script.is_gathering

    def is_undecided(self, player_id: bytes) -> bool:
        return self.script is not None and player_id in self.script.undecided

    @property
    def stage(self) -> int:
        """A number that increases whenever a match starts or ends. It is even during a match."""
        return 2 * self.match + (self.phase != "playing")

    @property
    def is_legacy(self) -> bool:
        """Whether the room uses protocol 1, in which the log holds moves instead of changes."""
        return not self.version

    @property
    def people(self) -> list[Player]:
        """The players and spectators who are in the room, connected or not. Bots are not included."""
        return [each for each in (*self.players, *self.spectators) if not each.is_bot and not each.has_left]

    def with_fields(self, **changes: object) -> RoomState:
        """Like `dataclasses.replace`, but unchecked and several times as fast, for code that runs in each tick."""
        room = object.__new__(RoomState)
        object.__setattr__(room, "__dict__", vars(self) | changes)
        return room

    def differs_only_in_world(self, other: RoomState) -> bool:
        """Return whether all fields but `WORLD_FIELDS` are the same objects, as after a save or most ticks."""
        return all(map(is_, _other_fields(self), _other_fields(other), strict=True))

    def find(self, player_id: bytes | None) -> Player | None:
        """Return the player, bot or spectator with this id, unless they have left."""
        everyone = (*self.players, *self.spectators)
        return next((each for each in everyone if each.id == player_id and not each.has_left), None)

    def player_id_of(self, member: bytes) -> str:
        return fingerprint(MemberId(self.first_ids.get(member, member)))

    def find_guest(self, token_hash: bytes) -> Player | None:
        """Return the guest whose token has this hash."""
        return next((self.find(key) for key, each in self.guests.items() if each.token_hash == token_hash), None)

    def find_claim(self, token_hash: bytes) -> Claim | None:
        """Return the unanswered claim of the phone whose token has this hash."""
        return next((each for each in self.claims if each.token_hash == token_hash), None)

    def find_former_phone(self, token_hash: bytes) -> FormerPhone | None:
        """Return the phone whose token has this hash, if it has ever lost a seat to another one."""
        return next((each for each in self.former_phones if each.guest.token_hash == token_hash), None)

    def has_other_computers(self, me: bytes) -> bool:
        """Return whether anyone else is in the room at a computer, connected or not."""
        return any(each.id != me and not each.is_guest for each in self.people)

    def is_away(self, player: Player) -> bool:
        return not player.is_connected and player.id in self.away

    def seated(self, players: Iterable[Player], spectators: Iterable[Player]) -> RoomState:
        """Return the room with these players and spectators. This numbers the seats and picks the owner."""
        players = list(players)
        spectators = list(spectators)
        people = [each for each in (*players, *spectators) if not each.is_bot and not each.has_left]
        strangers = [each for each in people if each.id in self.watchers and each.id in self.unapproved]
        seated = {each.id: each for each in players if not each.has_left}
        seniors = [seated[key] for key in self.seniors if key in seated]
        ranked = [each for each in (*seniors, *people) if each not in strangers]
        ranked.sort(key=lambda each: (not each.is_connected, self.is_undecided(each.id)))
        owners = ranked[:1] + [each for each in ranked if not each.is_guest][:1]
        owners += [each for each in ranked if each.id in self.watchers and each.id in self.gateways]  # the screens
        if not any(each.is_connected and not each.is_guest for each in owners):
            owners += [each for each in strangers if each.is_connected][:1]

        ids = {each.id for each in people}

        def placed(player: Player, seat: int) -> Player:
            return replace(player, seat=seat, is_owner=any(player is each for each in owners))

        return replace(
            self,
            players=tuple(placed(each, seat) for seat, each in enumerate(players)),
            spectators=tuple(placed(each, NO_SEAT) for each in spectators),
            watchers=tuple(each.id for each in people if each.id in self.watchers),
            guests={each.id: self.guests[each.id] for each in people if each.id in self.guests},
            gateways={each.id: self.gateways[each.id] for each in people if each.id in self.gateways},
            away=tuple(each for each in self.away if each in ids),
            expired=tuple(each for each in self.expired if each in ids),
            claims=tuple(each for each in self.claims if each.guest_id in ids),
            former_phones=tuple(each for each in self.former_phones if each.guest_id in ids),
            seniors=tuple(each.id for each in seniors),
            first_ids={key: first for key, first in self.first_ids.items() if key in ids},
            unapproved={key: is_asking for key, is_asking in self.unapproved.items() if key in ids},
        )

    def updated(self, player: Player) -> RoomState:
        """Return the room with new values for one player or spectator."""
        return self.seated(
            (player if each.id == player.id and not each.has_left else each for each in self.players),
            (player if each.id == player.id else each for each in self.spectators),
        )

    def without(self, player: Player) -> RoomState:
        """Return the room after `player` has left. Once a match has started, the seat is kept but marked."""
        if player.seat != NO_SEAT and self.phase != "lobby":
            return self.updated(replace(player, has_left=True, is_connected=False, is_ready=False))
        return self.seated(
            (each for each in self.players if each.id != player.id),
            (each for each in self.spectators if each.id != player.id),
        )

    def with_seat_for(self, player: Player, game: Game[Any]) -> RoomState | None:
        """Return the room after a spectator has entered `players`, or None if that is not possible now.

        After a match, `players` must stay as it is, because the game's state and views are indexed by seat.
        """
        players = list(self.players)
        vacated = [each for each in players if each.has_left]
        own = [each for each in vacated if each.id == player.id]
        if self.phase == "over" or not self.free_seats(game):
            return None
        room = self
        must_reuse = own or (vacated and self.script is not None)  # a script expects seats 0 and 1 in a duel
        if len(players) < game.max_players and not must_reuse:
            players.append(player)
        else:
            room = self._with_seniors()
            players[(own or vacated)[0].seat] = player
        return room.seated(players, (each for each in self.spectators if each.id != player.id))

    def _with_seniors(self) -> RoomState:
        seated = [each.id for each in self.people if not each.is_spectator]
        return replace(self, seniors=tuple(dict.fromkeys([*self.seniors, *seated])))

    def with_watcher(self, player: Player, game: Game[Any]) -> RoomState:
        """Return the room after a person has chosen to watch. Raises InvalidMove if that is not possible."""
        if self.phase == "playing" and player.seat != NO_SEAT:
            raise InvalidMove("The match has already started.")
        if has_guests(game) and not player.is_guest:
            places = self.free_screens(game)
        else:
            watching = sum(each.is_connected and each.id in self.watchers for each in self.people)
            places = game.max_spectators - watching + len(self.screens(game))
        if places <= 0:
            raise InvalidMove("There is no place for another spectator.")
        room = replace(self, watchers=(*self.watchers, player.id))
        player = replace(player, is_ready=False)
        if self.phase == "lobby" and player.seat != NO_SEAT:
            return room.seated((each for each in room.players if each.id != player.id), (*room.spectators, player))
        return room.updated(player)

    def without_watcher(self, player: Player, game: Game[Any]) -> RoomState:
        """Return the room after a spectator has asked for a seat. Raises InvalidMove if none is free."""
        is_playing = self.phase == "playing"
        if not (self.free_seats(game) if is_playing else game.max_players - len(self.lineup(game))):
            raise InvalidMove("There is no free seat.")
        return replace(self, watchers=tuple(each for each in self.watchers if each != player.id))

    def is_available(self, player: Player) -> bool:
        """Return whether a person or a bot wants a seat, and is connected or only away."""
        return (player.is_connected or self.is_away(player)) and player.id not in self.watchers

    def seat_holders(self, game: Game[Any]) -> list[Player]:
        """Return the people and bots who have a seat.

        A player keeps a seat while disconnected, until the next match starts. After a match, the free seats belong
        to the available spectators. Any other spectator may never return, and therefore holds nothing.
        """
        players = [each for each in self.players if not each.has_left and each.id not in self.watchers]
        waiting = [each for each in self.spectators if self.is_available(each) and self.phase == "over"]
        return players + waiting[: max(0, game.max_players - len(players))]

    def free_seats(self, game: Game[Any]) -> int:
        """Return how many more people or bots could get a seat right now."""
        if self.phase == "playing" and not game.join_in_progress:
            return 0
        return max(0, game.max_players - len(self.seat_holders(game)))

    def lineup(self, game: Game[Any]) -> list[Player]:
        """Return who would play if a match started now. Spectators replace the `absent` seat holders."""
        return list(filter(self.is_available, (*self.players, *self.spectators)))[: game.max_players]

    def absent(self, game: Game[Any]) -> tuple[Player, ...]:
        """Return the seat holders whom the next match would leave out. There are none during a match."""
        if self.phase == "playing":
            return ()
        return tuple(each for each in self.seat_holders(game) if not self.is_available(each))

    def next_players(self, game: Game[Any]) -> tuple[Player, ...]:
        """Return the `lineup`, with the seats that it would get."""
        return tuple(replace(each, seat=seat) for seat, each in enumerate(self.lineup(game)))

    def current_players(self, game: Game[Any]) -> tuple[Player, ...]:
        """Return the players of the running match, or else those of the next one."""
        return self.players if self.phase == "playing" else self.next_players(game)

    def as_current(self, player: Player, game: Game[Any]) -> Player:
        """Return a person as in `current_players`, or else as a spectator."""
        same = (each for each in self.current_players(game) if each.id == player.id and not each.has_left)
        return next(same, None) or replace(player, seat=NO_SEAT)

    def time_left(self, name: str, arguments: bytes, now: float) -> float | None:
        """Return the seconds from `now` until a timer fires, or None if it is not running."""
        same = (each for each in self.timers if (each.name, each.arguments) == (name, arguments))
        return next((max(0.0, each.deadline - now) for each in same), None)

    def screens(self, game: Game[Any]) -> list[Player]:
        """Return the connected computers that only watch a game with guests. They need no spectator's place."""
        watching = (each for each in self.people if each.is_connected and each.id in self.watchers)
        return [each for each in watching if has_guests(game) and not each.is_guest]

    def waiting_screens(self) -> list[Player]:
        """Return the connected screens that an owner has yet to approve or decline."""
        asking = (each for each in self.people if self.unapproved.get(each.id))
        return [each for each in asking if each.is_connected and each.id in self.watchers]

    def free_screens(self, game: Game[Any]) -> int:
        """Return how many more screens the room can hold."""
        return SCREENS_MAX - len(self.screens(game)) if has_guests(game) else 0

    def capacity(self, game: Game[Any]) -> int:
        """Return how many people the room can hold right now."""
        holders = self.seat_holders(game)
        watching = sum(each.is_connected and each not in holders for each in self.people) - len(self.screens(game))
        return len(self.people) + max(0, self.free_seats(game) + game.max_spectators - watching)

    def refuse_player(self, game: Game[Any], noun: str = "room") -> str | None:
        """Return why there is no place for a newcomer other than a screen, or None."""
        if self.phase == "playing" and not game.join_in_progress and not game.max_spectators:
            return "The match has already started."
        return f"The {noun} is full." if len(self.people) >= self.capacity(game) else None


ROOM = Converter(RoomState, "room")
DEFAULTS = cast("dict[str, Any]", ROOM.dump(RoomState()))
"""The default of each field, as plain data."""
WORLD_FIELDS = {"game": bytes, "constants": bytes, "revision": int, "time": float}
"""The fields that change with the world, and their types. Their values are already plain data."""
_other_fields = attrgetter(*(name for name in DEFAULTS if name not in WORLD_FIELDS))
