"""The `Table`: the lobby and game state as one immutable value, replicated on every member.

Every change creates a new table. The state machine can therefore share its current table with the user interface,
or take a snapshot of it, without making a copy.

All times are whole milliseconds of cluster time. Cluster time is a clock that all members share, and it pauses
while there is no host.

The code in this module is deterministic. It never reads a clock, generates random numbers or depends on the
iteration order of a set.
"""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import ClassVar, Final

from demo_game.rules import prospects, rules
from demo_game.rules.bots import Skill
from demo_game.rules.coding import U8, U16, U32, U64
from demo_game.rules.land import SIZES, Size
from demo_game.rules.rules import PLAYERS_MAX, Battle, Position

LINES_MAX = 50
NAME_LENGTH_MAX = 32
CHAT_LENGTH_MAX = 200
REVEAL_MS = 2_000
TURN_S = 45
AWAY_MS = 30_000
"""Milliseconds that the game waits for a disconnected player to move before a bot finishes the turn."""
MISSED_MAX = 2
"""Number of consecutive turns that a player must miss before a bot takes over.

The bot then plays each of the player's turns immediately, instead of waiting for the turn to time out.
"""
BOT_NAMES: Final = ("Alpha", "Bravo", "Charlie", "Delta", "Echo", "Foxtrot", "Golf", "Hotel")


class Refusal(Exception):
    """A command is not allowed in the current state. The message becomes the `Refused` reply's reason."""


class Phase(IntEnum):
    """The stage that a table is in, from the lobby to the end of a game."""

    LOBBY = 0
    REVEAL = 1
    """The game is starting. Each player reveals a secret value (a nonce) that goes into the random seed."""
    PLAY = 2
    OVER = 3


class Standing(IntEnum):
    """A human player's status in the current game: still playing, surrendered or left."""

    PLAYING = 0
    SURRENDERED = 1
    LEFT = 2


class LineKind(IntEnum):
    """The kind of a chat line: a player's message, a game event or a host announcement."""

    CHAT = 0
    STORY = 1
    HOST = 2


_DISPLAY_WORDING: Final[dict[LineKind, tuple[tuple[str, str], ...]]] = {
    LineKind.HOST: (
        (r"(.+) hosts now\. Same dice\.", r"\1 is now the host. No dice were rerolled."),
        (r"(.+) hosts now\.", r"\1 is now the host."),
        (r"(.+) hosts again\.", r"\1 is the host again."),
    ),
    LineKind.STORY: (
        (r"(.+) takes a seat\.", r"\1 joined the table."),
        (r"(.+) leaves the table\.", r"\1 left the table."),
        (r"(.+) was asked to leave\.", r"\1 was removed from the table."),
        (r"(.+) surrenders: a bot plays on\.", r"\1 surrendered. A bot takes over."),
        (r"(.+) wins: nobody else is left\.", r"\1 wins by conquest!"),
        (r"(.+) wins: the last round is over\.", r"\1 wins after the final round!"),
        (r"(.+) wins: the others give up\.", r"\1 wins! All opponents gave up."),
        (r"(.+) is out, beaten by (.+)\.", r"\1 was eliminated by \2."),
        (r"The dice do without (.+): no nonce shown in time\.", r"\1 did not respond in time to seed the dice."),
        (r"Nobody showed a nonce\. Get ready again\.", "No player responded in time. Get ready again."),
        (r"Another game: get ready\.", "Rematch! Get ready."),
    ),
}
"""For each kind of chat line, the (regex, replacement) pairs that reword a stored line for display."""


@dataclass(frozen=True, slots=True)
class Seat:
    """A seat at the table and its player or bot. During a game, `Table.seats` is in turn order."""

    member: bytes
    """ID of the member that plays this seat, or empty for a bot."""
    number: U8
    """Distinguishes the seats of a member that plays more than one seat."""
    name: str
    colour: U8
    """Index (0 to 7) of the seat's color and symbol. It does not change when the seats are reordered."""
    skill: U8 = 0
    """The bot's `Skill` value, or 0 for a human player."""
    nonce_hash: bytes = b""
    """Hash of the player's nonce, or empty if the player is not ready.

    The nonce is the player's secret contribution to the game's random seed.
    """
    nonce: bytes = b""
    standing: Standing = Standing.PLAYING
    away_ms: U64 = 0
    """Time at which the player disconnected, or 0 while the player is connected."""
    missed: U8 = 0
    """Number of consecutive turns in which the player gave no input."""
    acted: bool = False
    """Whether the player has given any input during this turn."""
    chat_ms: U64 = 0
    """The state of this seat's chat rate limiter: the time at which the full burst allowance is restored.

    Each message moves this time further into the future. A new message is refused if this time is more than
    `CHAT_BURST_MS` from now.
    """
    dice_thrown: U32 = 0
    pips: U32 = 0
    """The total of all dice values that this seat has rolled.

    For a player with average luck, `pips / dice_thrown` is 3.5.
    """

    @property
    def is_person(self) -> bool:
        """Whether the seat belongs to a human player, connected or not."""
        return self.skill == 0


@dataclass(frozen=True, slots=True)
class Options:
    """The game settings chosen in the lobby."""

    players: U8 = PLAYERS_MAX
    map: U8 = 1
    turn_s: U16 = TURN_S
    """Turn time limit in seconds, or 0 for no limit."""
    rounds: U8 = rules.ROUNDS_DEFAULT

    @property
    def size(self) -> Size:
        """The selected map type."""
        return SIZES[self.map]


@dataclass(frozen=True, slots=True)
class Clock:
    """The replicated state of the turn timer.

    The state is not updated continuously. It holds the elapsed time as of the last update, which happened at
    `mark_ms`. After a host migration, the timer resumes from that stored value. The player is therefore not
    charged for the time between the last update and the migration.
    """

    epoch: U32 = 0
    """A counter that increases with every new host.

    The host includes the counter in its timer commands, so that a late command from a former host can be refused.
    """
    used_ms: U32 = 0
    """Elapsed time of the current turn in milliseconds, as of the timer's last update at `mark_ms`."""
    mark_ms: U64 = 0
    started_ms: U64 = 0
    """Time at which the current turn began, on the clock that all members share."""
    moved_ms: U64 = 0
    """Time of the last move, on the clock that all members share. A bot's move delay starts at this time."""
    refunds: U8 = 0
    """Number of times that the player was given extra time in this turn because of a host migration."""


@dataclass(frozen=True, slots=True)
class Line:
    """One line in the chat: a player's message or an announcement from the game."""

    time_ms: U64
    kind: LineKind
    colour: U8
    """Color index of the seat that sent the message, or 255 for an announcement."""
    text: str

    @property
    def shown(self) -> str:
        """The line's text as it is displayed to players.

        The stored `text` is part of the replicated state, and replay files contain hashes of that state. New
        versions of the game must therefore keep the stored wording. This property applies any wording changes at
        display time.

        After a host migration, the stored text says that the previous host left. This property omits that
        sentence, because the previous host might only have been slow. The list of seats already shows which
        players are disconnected.
        """
        text = self.text.partition(" left. ")[2] or self.text if self.kind is LineKind.HOST else self.text
        for pattern, wording in _DISPLAY_WORDING.get(self.kind, ()):
            if match := re.fullmatch(pattern, text):
                return match.expand(wording)
        return text


@dataclass(frozen=True, slots=True)
class Table:
    """The complete replicated state: seats, options, the current game and the chat."""

    phase: Phase = Phase.LOBBY
    game: U16 = 0
    """Number of games started at this table."""
    options: Options = Options()
    seats: tuple[Seat, ...] = ()
    position: Position | None = None
    clock: Clock = Clock()
    battle: Battle | None = None
    """The most recent battle of the current game."""
    history: tuple[bytes, ...] = ()
    """Each seat's territory count at the start of each round."""
    lines: tuple[Line, ...] = ()
    host: bytes = b""
    """ID of the current host, or empty until the first host announces itself."""
    hosts: U32 = 0
    """Number of hosts that this table has had. A member counts again each time it regains the role."""
    opened_by: bytes = b""
    """ID of the member that created the table, or empty for tables created under version 1 of the rules."""
    LATER: ClassVar = 1

    @property
    def turn(self) -> int:
        """A number that identifies the current turn, and is unique across all games at this table.

        Moves and timeouts include this number, so that a command for an earlier turn can be refused.
        """
        return self.game << 16 | (self.position.turn if self.position else 0)

    @property
    def step(self) -> int:
        """The number of attacks made in the current turn."""
        return self.position.attacks if self.position else 0

    @property
    def on_turn(self) -> Seat | None:
        """The seat whose turn it is, or None if no game is in progress."""
        return self.seats[self.position.seat] if self.position and self.phase is Phase.PLAY else None

    @property
    def moderator(self) -> bytes:
        """The ID of the member that is allowed to kick players.

        The moderator is normally the member that created the table. While that member is disconnected or no longer
        playing, the host is the moderator.
        """
        place = self.seat_of(self.opened_by, 0)
        seat = self.seats[place] if place >= 0 else None
        is_here = seat is not None and seat.standing is Standing.PLAYING and not seat.away_ms
        return self.opened_by if is_here else self.host

    @property
    def limit_ms(self) -> int | None:
        """The current time limit in milliseconds, or None if there is no limit.

        During a game, this is the limit for one turn. While a game is starting, it is the time that players have
        to reveal their contributions to the random seed.
        """
        if self.phase is Phase.REVEAL:
            return REVEAL_MS
        return self.options.turn_s * 1_000 or None if self.phase is Phase.PLAY else None

    @property
    def is_alone(self) -> bool:
        """Whether exactly one human is playing, in which case a slow turn keeps no other human waiting."""
        return sum(seat.is_person and seat.standing is Standing.PLAYING for seat in self.seats) == 1

    @property
    def enforced_limit_ms(self) -> int | None:
        """The time limit that the host enforces, in milliseconds, or None if there is no limit.

        The value normally equals `limit_ms`. The exception is a game with only one human player. In such a game,
        the turn limit is enforced only if it was changed from the default.
        """
        is_usual = self.phase is Phase.PLAY and self.options.turn_s == TURN_S
        return None if is_usual and self.is_alone else self.limit_ms

    @property
    def seal(self) -> bytes:
        """A hash that identifies the next attack's dice roll, or empty if no game has started.

        Players can compare the hash before and after a host migration to see that the roll has not changed.
        """
        return self.position.seal if self.position else b""

    def seat_of(self, member: bytes | None, number: int) -> int:
        """Return the index in `seats` of a member's seat, or -1 if there is no such seat.

        A member can play several seats, and `number` selects one of them.
        """
        for place, seat in enumerate(self.seats):
            if seat.is_person and seat.member == member and seat.number == number:
                return place
        return -1

    def seat_of_colour(self, colour: int) -> int:
        """Return the index of the seat with this color, or -1 if the color is unused."""
        return next((place for place, seat in enumerate(self.seats) if seat.colour == colour), -1)

    def name_of(self, member: bytes) -> str:
        """Return a member's display name: the name on its first seat, or its shortened ID if it has no seat."""
        return next((s.name for s in self.seats if s.is_person and s.member == member), member.hex()[:8])

    def used_ms(self, now_ms: int) -> int:
        """Return the milliseconds used in the current turn, including the time since the timer's last update."""
        return self.clock.used_ms + max(0, now_ms - self.clock.mark_ms)


def playing(table: Table) -> list[int]:
    """Return the seat indexes of the humans still in the game, whether or not they are connected."""
    owners = table.position.owners if table.position is not None else b""
    return [
        place
        for place, seat in enumerate(table.seats)
        if seat.is_person and seat.standing is Standing.PLAYING and place in owners
    ]


def bots_give_up(table: Table) -> bool:
    """Return True if the bots are allowed to concede the game.

    All of these conditions must hold:

    - A bot is playing the current turn.
    - Another seat is certain to win.
    - Apart from that seat, no human is still in the game.
    """
    if table.position is None or table.phase is not Phase.PLAY or substitute_bot(table) is None:
        return False
    winner = prospects.certain_winner(table.position)
    return winner not in (-1, table.position.seat) and set(playing(table)) <= {winner}


def substitute_bot(table: Table) -> tuple[Skill, int] | None:
    """Return (skill level, earliest move time) for the bot that plays the current turn.

    Returns None if no bot plays the turn.

    A time of 0 means that the bot can move immediately. The time is 0 for a bot's own seat. It is also 0 if the
    seat's human player has surrendered, left or missed two turns in a row.

    If the human player is merely disconnected, the bot waits 30 seconds. The wait begins at the start of the turn
    or at the disconnect, whichever is later.
    """
    seat = table.on_turn
    if seat is None:
        return None
    if seat.skill:
        return Skill(seat.skill), 0
    if seat.standing is not Standing.PLAYING or seat.missed >= MISSED_MAX:
        return Skill.MEDIUM, 0
    if seat.away_ms:
        return Skill.MEDIUM, max(seat.away_ms, table.clock.started_ms) + AWAY_MS
    return None


def away_note(table: Table, seat: Seat, now_ms: int) -> str:
    """Return what the bot does for a disconnected player, such as "bot in 12 s", or "" outside of their turn."""
    bot = substitute_bot(table) if table.on_turn is seat else None
    if bot is None:
        return ""
    _, moves_at_ms = bot
    return f"bot in {math.ceil((moves_at_ms - now_ms) / 1000)} s" if moves_at_ms > now_ms else "bot playing"


def with_seat(table: Table, place: int, seat: Seat) -> Table:
    """Return a copy of the table with the seat at index `place` replaced."""
    return replace(table, seats=(*table.seats[:place], seat, *table.seats[place + 1 :]))


def with_input(table: Table, place: int) -> Table:
    """Return a copy of the table in which the player at seat index `place` is connected and active.

    If a bot was standing in because the player was disconnected or idle, the player regains control.
    """
    seat = table.seats[place]
    return with_seat(table, place, replace(seat, away_ms=0, missed=0, acted=True))


def with_line(table: Table, now_ms: int, text: str, kind: LineKind = LineKind.STORY, colour: int = 255) -> Table:
    """Return a copy of the table with a line added to the chat, which keeps the last `LINES_MAX` lines."""
    return replace(table, lines=(*table.lines, Line(now_ms, kind, colour, text))[-LINES_MAX:])


def clean(text: str, length_max: int) -> str:
    """Remove control and invisible characters, collapse spaces and truncate to `length_max` characters.

    The character ranges are hard-coded because the `unicodedata` tables differ between Python versions.
    """
    kept = "".join(character for character in text if not _is_control(ord(character)))
    return " ".join(word for word in kept.split(" ") if word)[:length_max].rstrip(" ")


def abbreviate_names(names: Sequence[str]) -> str:
    """Abbreviate a list of names to fit on one line, as in "Ada and 2 more"."""
    return names[0] + (f" and {len(names) - 1} more" if len(names) > 1 else "")


def has_controls(text: str) -> bool:
    """Return True if the string contains characters that `clean` removes, such as terminal escape codes."""
    return any(_is_control(ord(character)) for character in text)


_CONTROLS: Final = (
    (0x00, 0x1F),  # C0 controls, including line breaks and escape
    (0x7F, 0x9F),  # DEL and the C1 controls
    (0xAD, 0xAD),  # soft hyphen
    # The remaining ranges are invisible characters. Among them are the bidirectional text controls, which can
    # reverse the direction in which the rest of a line is displayed.
    (0x061C, 0x061C),
    (0x200B, 0x200F),
    (0x2028, 0x202E),
    (0x2060, 0x206F),
    (0xFE00, 0xFE0F),
    (0xFEFF, 0xFEFF),
    (0xFFF0, 0xFFFB),
    (0xE0000, 0xE0FFF),
)


def _is_control(code: int) -> bool:
    return any(first <= code <= last for first, last in _CONTROLS)
