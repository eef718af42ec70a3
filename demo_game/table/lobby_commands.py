"""Handlers for the commands that manage seats, options, the start of a game, chat and rematches.

The lobby is replicated like the game, so it survives a host migration. Any seated player may change the options
and start the game. Only the player who created the table may kick other players. While the creator is absent, the
host has that right instead.
"""

from dataclasses import replace

from demo_game.rules import luck, rules
from demo_game.rules.bots import Skill
from demo_game.rules.land import SIZES
from demo_game.rules.rules import PLAYERS_MAX, PLAYERS_MIN, ROUNDS_MAX
from demo_game.table import turn_commands
from demo_game.table.commands import AddBot, Chat, Join, Kick, Option, Ready, RemoveBot, Reveal, SetOption
from demo_game.table.table import (
    BOT_NAMES,
    CHAT_LENGTH_MAX,
    MISSED_MAX,
    NAME_LENGTH_MAX,
    Clock,
    LineKind,
    Options,
    Phase,
    Refusal,
    Seat,
    Standing,
    Table,
    clean,
    with_input,
    with_line,
    with_seat,
)

CHAT_LINE_MS = 2_000
"""The chat rate limit: the minimum average interval between one seat's messages, in milliseconds."""
CHAT_BURST_MS = 8_000
"""The burst allowance of the chat rate limit, in milliseconds.

The first message is free, and each further message uses `CHAT_LINE_MS` of the allowance. A player can therefore
send five messages at once.
"""


def require_seat(table: Table, sender: bytes, number: int) -> int:
    """Return the index in `table.seats` of the sender's seat. Raises Refusal if there is no such seat.

    A member can play several seats, and `number` selects one of them.
    """
    place = table.seat_of(sender, number)
    if place < 0:
        raise Refusal("take a seat first")
    return place


def require_lobby(table: Table) -> None:
    """Raise `Refusal` unless the table is in the lobby phase."""
    if table.phase is not Phase.LOBBY:
        raise Refusal("that is only possible in the lobby")


def join(table: Table, command: Join, sender: bytes, number: int, now_ms: int) -> Table:
    """Give the sender a seat. If the sender already has a seat, mark the player as connected and active."""
    place = table.seat_of(sender, number)
    if place >= 0:
        seat = table.seats[place]
        standing = Standing.PLAYING if seat.standing is Standing.LEFT else seat.standing
        return with_input(with_seat(table, place, replace(seat, standing=standing)), place)
    if table.phase is not Phase.LOBBY:
        raise Refusal("a game is in progress; you can join the next one")
    colour = _free_colour(table)
    name = _unique_name(table, clean(command.name, NAME_LENGTH_MAX) or f"Player {colour + 1}")
    table = replace(table, seats=(*table.seats, Seat(sender, number, name, colour)))
    return with_line(table, now_ms, f"{name} takes a seat.")


def _free_colour(table: Table) -> int:
    if len(table.seats) >= table.options.players:
        raise Refusal("every seat is taken")
    return next(colour for colour in range(PLAYERS_MAX) if table.seat_of_colour(colour) < 0)


def _unique_name(table: Table, name: str) -> str:
    """Return a unique name, appending a number if another seat already uses `name`."""
    taken = [seat.name for seat in table.seats]
    count = 1
    candidate = name
    while candidate in taken:
        count += 1
        candidate = f"{name[: NAME_LENGTH_MAX - 2]} {count}"
    return candidate


def leave(table: Table, place: int, now_ms: int) -> Table:
    """Let a player leave the table.

    In the lobby, the player's seat becomes free. During a game, a bot takes over the seat.
    """
    return _vacate_seat(table, place, Standing.LEFT, f"{table.seats[place].name} leaves the table.", now_ms)


def kick(table: Table, command: Kick, now_ms: int) -> Table:
    """Remove a human player from their seat."""
    place = table.seat_of_colour(command.colour)
    if place < 0 or not table.seats[place].is_person:
        raise Refusal("that seat is empty")
    text = f"{table.seats[place].name} was asked to leave."
    return _vacate_seat(table, place, Standing.SURRENDERED, text, now_ms)


def surrender(table: Table, place: int, now_ms: int) -> Table:
    """Hand a seat to a bot for the rest of the game."""
    if table.phase is not Phase.PLAY:
        raise Refusal("no game is running")
    text = f"{table.seats[place].name} surrenders: a bot plays on."
    return _vacate_seat(table, place, Standing.SURRENDERED, text, now_ms)


def _vacate_seat(table: Table, place: int, standing: Standing, text: str, now_ms: int) -> Table:
    seat = table.seats[place]
    if table.phase is Phase.LOBBY:
        return with_line(_without(table, place), now_ms, text)
    if seat.standing is not Standing.PLAYING:
        raise Refusal("a bot already controls this seat")
    table = with_line(with_seat(table, place, replace(seat, standing=standing)), now_ms, text)
    return _deal_if_revealed(table, now_ms)


def _without(table: Table, place: int) -> Table:
    return replace(table, seats=table.seats[:place] + table.seats[place + 1 :])


def set_option(table: Table, command: SetOption) -> Table:
    """Change a game option, and mark all players as not ready because they had agreed to the old options."""
    require_lobby(table)
    return replace(table, options=_changed_options(table, command), seats=tuple(_unready(s) for s in table.seats))


def _changed_options(table: Table, command: SetOption) -> Options:
    options, value = table.options, command.value
    match command.option:
        case Option.PLAYERS if max(PLAYERS_MIN, len(table.seats)) <= value <= PLAYERS_MAX:
            return replace(options, players=value)
        case Option.MAP if value < len(SIZES):
            return replace(options, map=value)
        case Option.TURN if value == 0 or 10 <= value <= 600:
            return replace(options, turn_s=value)
        case Option.ROUNDS if 1 <= value <= ROUNDS_MAX:
            return replace(options, rounds=value)
    raise Refusal(f"{value} is out of range for {command.option.name.lower()}")


def _unready(seat: Seat) -> Seat:
    return replace(seat, nonce_hash=b"", nonce=b"")


def add_bot(table: Table, command: AddBot) -> Table:
    """Put a bot in an open seat."""
    require_lobby(table)
    colour = _free_colour(table)
    seat = Seat(b"", 0, _unique_name(table, f"bot {BOT_NAMES[colour]}"), colour, Skill(command.skill).value)
    return replace(table, seats=(*table.seats, seat))


def remove_bot(table: Table, command: RemoveBot) -> Table:
    """Remove a bot from its seat."""
    require_lobby(table)
    place = table.seat_of_colour(command.colour)
    if place < 0 or table.seats[place].is_person:
        raise Refusal("there is no bot in that seat")
    return _without(table, place)


def ready(table: Table, command: Ready, place: int) -> Table:
    """Mark a player as ready, or as not ready if `command.nonce_hash` is empty.

    The hash is stored in the seat, so that `reveal` can later check the player's nonce against it.
    """
    require_lobby(table)
    if len(command.nonce_hash) not in (0, luck.NONCE_HASH_SIZE):
        raise Refusal("the nonce commitment is not a valid hash")
    return with_seat(table, place, replace(table.seats[place], nonce_hash=command.nonce_hash, nonce=b""))


def start(table: Table, now_ms: int) -> Table:
    """Start a game by entering the `REVEAL` phase.

    In that phase, each player reveals a secret value, the nonce, and the nonces form the game's random seed. Every
    connected player must be ready. A disconnected player need not be ready, because a bot plays for them until
    they reconnect.
    """
    require_lobby(table)
    if len(table.seats) < PLAYERS_MIN:
        raise Refusal("a game needs at least two players; wait for another player or add a bot")
    late = [seat.name for seat in table.seats if seat.is_person and not seat.nonce_hash and not seat.away_ms]
    if late:
        raise Refusal(f"not ready yet: {', '.join(late)}")
    if not any(seat.nonce_hash for seat in table.seats):
        raise Refusal("at least one player must be ready")
    return replace(table, phase=Phase.REVEAL, clock=Clock(table.clock.epoch, 0, now_ms, now_ms, now_ms))


def reveal(table: Table, command: Reveal, place: int, now_ms: int) -> Table:
    """Record a player's nonce, which is their contribution to the random seed.

    Once every player has revealed a nonce, set up the game.
    """
    if table.phase is not Phase.REVEAL:
        raise Refusal("nonces can only be revealed while a game is starting")
    seat = table.seats[place]
    if seat.nonce:
        raise Refusal("this player has already revealed a nonce")
    fits = len(command.nonce) == luck.NONCE_SIZE
    if not fits or luck.nonce_hash(command.nonce, seat.member, seat.number) != seat.nonce_hash:
        raise Refusal("the nonce does not match the player's commitment")
    return _deal_if_revealed(with_seat(table, place, replace(seat, nonce=command.nonce)), now_ms)


def _unrevealed_seats(table: Table) -> list[Seat]:
    """Return the seats whose players have yet to reveal their contribution to the random seed."""
    return [s for s in table.seats if s.nonce_hash and not s.nonce and s.standing is Standing.PLAYING]


def _deal_if_revealed(table: Table, now_ms: int) -> Table:
    return table if table.phase is not Phase.REVEAL or _unrevealed_seats(table) else deal(table, now_ms)


def deal(table: Table, now_ms: int) -> Table:
    """Compute the random seed, shuffle the turn order and set up the starting position.

    The seed is derived from the secret values (nonces) that the players have revealed. The game starts even if
    some players have not revealed a nonce, and a chat announcement names those players. If no player has revealed
    a nonce, the seed would be predictable. In that case, the players return to the lobby.
    """
    silent = ", ".join(seat.name for seat in _unrevealed_seats(table))
    if silent:
        table = with_line(table, now_ms, f"The dice do without {silent}: no nonce shown in time.")
    nonces = [seat.nonce for seat in table.seats if seat.nonce]
    if not nonces:
        table = with_line(table, now_ms, "Nobody showed a nonce. Get ready again.")
        return replace(table, phase=Phase.LOBBY, seats=_seats_for_lobby(table))
    seed = luck.seed_of(nonces, table.game + 1)
    order = rules.seating(seed, len(table.seats))
    seats = tuple(_reset_for_new_game(table.seats[place]) for place in order)
    options = table.options
    position = rules.deal(seed, len(seats), options.size, options.rounds)
    return turn_commands.begin(replace(table, seats=seats), position, now_ms)


def _reset_for_new_game(seat: Seat) -> Seat:
    missed = MISSED_MAX if seat.is_person and not seat.nonce_hash else 0
    return replace(seat, missed=missed, acted=False, dice_thrown=0, pips=0)


def _seats_for_lobby(table: Table) -> tuple[Seat, ...]:
    """Return the seats reset for the lobby: players who left are removed, and no player is ready."""
    stay = [seat for seat in table.seats if seat.standing is not Standing.LEFT]
    return tuple(replace(_unready(seat), standing=Standing.PLAYING, missed=0, acted=False) for seat in stay)


def rematch(table: Table, now_ms: int) -> Table:
    """Return to the lobby after a game."""
    if table.phase is not Phase.OVER:
        raise Refusal("the game is not over")
    table = replace(
        table, phase=Phase.LOBBY, seats=_seats_for_lobby(table), position=None, battle=None, history=()
    )
    return with_line(table, now_ms, "Another game: get ready.")


def chat(table: Table, command: Chat, place: int, now_ms: int) -> Table:
    """Post a chat message.

    Messages are rate limited. A player can send five messages at once, and after that one message every 2 seconds.
    """
    text = clean(command.text, CHAT_LENGTH_MAX)
    if not text:
        raise Refusal("the chat message is empty")
    seat = table.seats[place]
    paid_ms = max(seat.chat_ms, now_ms) + CHAT_LINE_MS
    if paid_ms - now_ms > CHAT_BURST_MS + CHAT_LINE_MS:
        raise Refusal("wait a moment before sending another message")
    table = with_seat(table, place, replace(seat, chat_ms=paid_ms))
    return with_line(table, now_ms, text, LineKind.CHAT, seat.colour)
