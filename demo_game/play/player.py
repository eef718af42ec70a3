"""A player's share of the random seed, and the choice of the commands that are sent without their input."""

import hashlib
import secrets
from collections.abc import Iterator
from dataclasses import dataclass, field

from demo_game.play.host_function import bot_move
from demo_game.rules import luck, rules
from demo_game.rules.bots import Skill
from demo_game.table.commands import (
    Command,
    Join,
    Ready,
    Rematch,
    Reveal,
    Start,
)
from demo_game.table.table import Phase, Seat, Standing, Table

NONCES = 64
"""Number of candidate nonces that a player generates for each game.

A nonce is a player's secret contribution to the game's random seed. The seed determines the turn order. In a solo
game, the program looks for a candidate that gives the player the first turn. One of 64 candidates almost always
does.
"""


@dataclass(frozen=True, slots=True)
class Player:
    """A player's identity, the secret behind their share of the random seed, and their autoplay settings."""

    member: bytes
    name: str
    skill: Skill = Skill.HARD
    number: int = 0
    pace_s: float = 0.3
    """Delay between two requests, in seconds."""
    heartbeat_s: float | None = None
    """If set, the player sends a no-op request whenever it has been idle for this many seconds.

    The replies show when a host is available, so the duration of a host migration can be measured.
    """
    secret: bytes = field(default_factory=lambda: secrets.token_bytes(32))
    """Random bytes from which this player derives a nonce for each game.

    A nonce is a player's contribution to the game's random seed. Each process generates a new secret.
    """
    linger_s: float = 0.0
    """Delay in seconds before starting a game or a rematch, so that viewers can read the lobby or the result."""

    def pause_s(self, command: Command) -> float:
        """Return the number of seconds to wait before sending this command."""
        return max(self.pace_s, self.linger_s) if isinstance(command, Start | Rematch) else self.pace_s

    def nonces(self, game: int) -> Iterator[bytes]:
        """Yield the nonces that this player may contribute to the random seed of game number `game`."""
        for number in range(NONCES):
            choice = bytes([number]) if number else b""
            yield hashlib.sha256(self.secret + game.to_bytes(4, "big") + choice).digest()[: luck.NONCE_SIZE]

    def ready(self, table: Table) -> Ready:
        """Return a `Ready` command that carries the hash of this player's nonce.

        A nonce is a player's secret contribution to the game's random seed. The seed determines the turn order.

        In a solo game, this player's nonce alone determines the seed. This method then picks a nonce that gives
        the player the first turn. Otherwise the bots could capture a third of the player's land before the player
        has moved.
        """
        place = table.seat_of(self.member, self.number)
        nonces = list(self.nonces(table.game))
        if table.is_alone and place >= 0:
            nonces = [nonce for nonce in nonces if _first_seat(table, nonce) == place] or nonces
        return Ready(luck.nonce_hash(nonces[0], self.member, self.number))

    def nonce(self, table: Table) -> bytes | None:
        """Return this player's nonce, which is their secret contribution to the game's random seed.

        The nonce matches the hash that the player sent in the `Ready` command. Returns None if the player is not
        ready. Also returns None if the process has restarted since sending `Ready`, because the nonce is kept only
        in memory.
        """
        seat = table.seats[table.seat_of(self.member, self.number)]
        for nonce in self.nonces(table.game):
            if luck.nonce_hash(nonce, self.member, self.number) == seat.nonce_hash:
                return nonce
        return None


def _first_seat(table: Table, nonce: bytes) -> int:
    """Return the index of the seat that would move first if `nonce` were the game's only nonce.

    The players' nonces determine the random seed, and the seed determines the turn order.
    """
    return rules.seating(luck.seed_of([nonce], table.game + 1), len(table.seats))[0]


def seat_request(table: Table, player: Player) -> Command | None:
    """Return the command that any player sends without deciding to, or None if none is due.

    Such a command takes a free seat, reclaims the player's seat, or reveals the player's nonce.
    """
    place = table.seat_of(player.member, player.number)
    if place < 0:
        has_room = table.phase is Phase.LOBBY and len(table.seats) < table.options.players
        return Join(player.name) if has_room else None
    seat = table.seats[place]
    if seat.away_ms or seat.standing is Standing.LEFT:
        return Join(player.name)
    nonce = player.nonce(table) if table.phase is Phase.REVEAL and not seat.nonce else None
    return Reveal(nonce) if nonce is not None else None


def next_request(table: Table, player: Player) -> Command | None:
    """Return an automatic player's next command, or None if there is nothing to do."""
    place, command = table.seat_of(player.member, player.number), seat_request(table, player)
    if command is not None or place < 0:
        return command
    seat = table.seats[place]
    match table.phase:
        case Phase.LOBBY:
            return _in_lobby(table, seat, player)
        case Phase.REVEAL:
            return None
        case Phase.PLAY:
            mine = table.position is not None and table.position.seat == place
            return bot_move(table, player.skill) if mine and seat.standing is Standing.PLAYING else None
        case Phase.OVER:
            return Rematch()


def _in_lobby(table: Table, seat: Seat, player: Player) -> Command | None:
    """Return the automatic player's next command in the lobby, or None if it has to wait.

    The command is `Ready` if the player is not ready yet, or `Start` once the table is full and all players are
    ready.
    """
    if player.nonce(table) is None:
        return player.ready(table)
    full = len(table.seats) >= table.options.players
    waited_for = [s for s in table.seats if s.is_person and not s.nonce_hash and not s.away_ms]
    return Start() if full and not waited_for else None
