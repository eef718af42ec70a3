"""Renders the board as text, for terminals, logs and computers without a display.

`render` is a pure function that turns a `Scene` into text of a given size. The standard map fits in 80 columns and
24 rows.

Each map cell is two characters wide. Borders are not drawn. Instead, adjacent territories of the same owner get
different shades of the owner's color. The center of each territory shows the owner's symbol and the number of
dice.
"""

from dataclasses import dataclass
from functools import lru_cache

from rich.cells import cell_len, set_cell_size
from rich.style import Style
from rich.text import Text

from demo_game.rules import palette, rules
from demo_game.rules.land import SEA, Land
from demo_game.rules.palette import (
    AMBER,
    BACKGROUND,
    GLYPHS,
    GREEN,
    QUIET,
    RED,
    SEATS,
    TEXT,
    Colour,
    hex_code,
    shaded,
)
from demo_game.rules.rules import Position
from demo_game.table.table import Line, LineKind, Phase, Seat, Standing, Table, away_note

_SHADES = (100, 80, 64, 90)
"""Brightness levels, in percent of the owner's color, that distinguish adjacent territories of one owner."""
_SIDE_MIN = 18
_TONES = {"silent": AMBER, "moved": GREEN, "alone": RED}


@dataclass(frozen=True, slots=True)
class NetworkRow:
    """One member's row in the network panel."""

    name: str
    role: str
    """The member's role, as one of these strings.

    - `host`: The member is the host.
    - `voter`: The member votes in host elections.
    - `warm`: The member keeps a copy of the game but does not vote.
    - `gone`: The member is disconnected.
    - `player`: The role is unknown.
    """
    rtt_ms: float | None = None


@dataclass(frozen=True, slots=True)
class Scene:
    """Everything needed to render one frame in the terminal."""

    table: Table
    now_ms: int = 0
    """The current time in milliseconds, on the clock that all members share."""
    me: bytes = b""
    """The local player's member ID, or empty for a spectator."""
    machines: tuple[NetworkRow, ...] = ()
    banner: str = ""
    tone: str = "moved"
    """The kind of event that the banner reports, which determines the banner's color.

    - `silent` (amber): The host is not responding.
    - `moved` (green): A host migration has completed.
    - `alone` (red): Too few members are connected for the game to continue.
    """
    digest: str = ""
    """A line for the side panel that shows how many members agree on the game state.

    For example, `9c1e77a0 on 3 of 3` means that all three members computed the state hash 9c1e77a0.
    """
    names: bool = False
    """Whether to label each territory with its name, such as B3. Players use the names to type moves."""
    story: tuple[str, ...] = ()
    """Extra lines to show in the event log, such as the duration of a host migration.

    These lines are local: they are not part of the replicated game state.
    """


def render(scene: Scene, width: int = 80, height: int = 24) -> Text:
    """Render a scene in exactly `width` columns and `height` - 1 rows, leaving the last row for the cursor."""
    rows = height - 1
    board = _board(scene)
    board_width = cell_len(board[0].plain) if board else 0
    side_width = max(_SIDE_MIN, width - board_width - 2)
    side = _side(scene, side_width, rows - 1)
    is_cut = board_width > width - _SIDE_MIN - 1 or len(board) > rows - 2
    if is_cut and scene.table.position is not None:
        needed = f"This map needs a {board_width + _SIDE_MIN + 1} x {len(board) + 3} terminal."
        board[0] = Text(set_cell_size(needed, board_width), _style(AMBER, bold=True))
    above = max(0, (rows - 2 - len(board)) // 2)
    left = [Text()] * above + board
    lines = [top_line(scene, width)]
    for row in range(rows - 2):
        line = left[row].copy() if row < len(left) else Text()
        lines.append(_joined(line, side[row] if row < len(side) else Text(), width - side_width))
    last = _dice(scene.table)
    lines.append(_joined(last, side[rows - 2] if rows - 2 < len(side) else Text(), width - side_width))
    text = Text("\n", no_wrap=True, overflow="crop").join(lines)
    text.stylize_before(Style(bgcolor=hex_code(BACKGROUND), color=hex_code(TEXT)))
    return text


def _joined(left: Text, right: Text, column: int) -> Text:
    """Join two lines side by side, with `right` starting at `column`."""
    line = left.copy()
    line.truncate(column - 1, overflow="ellipsis")
    line.append(" " * (column - cell_len(line.plain)))
    return line.append_text(right)


def _style(colour: Colour, *, bold: bool = False) -> Style:
    return Style(color=hex_code(colour), bold=bold)


# --- map -----------------------------------------------------------------------------


def _board(scene: Scene) -> list[Text]:
    """Return the rows of the map, or the rows of the lobby if no game has started."""
    table = scene.table
    position = table.position
    if position is None:
        return _lobby(table)
    land, size = position.land, position.size
    shades = _shades(land, position.owners)
    rows = []
    for row in range(size.height):
        line = Text(" " if row % 2 else "")
        for cell in range(row * size.width, (row + 1) * size.width):
            _put(line, scene, position, shades, cell)
        if not row % 2:
            line.append(" ")
        rows.append(line)
    return rows


def _put(line: Text, scene: Scene, position: Position, shades: tuple[int, ...], cell: int) -> None:
    """Append one map cell to `line`."""
    territory = position.land.cells[cell]
    if territory == SEA:
        on_bridge = any(cell in bridge for bridge in position.land.bridges)
        line.append("==" if on_bridge else "  ", _style(QUIET))
        return
    colour = scene.table.seats[position.owners[territory]].colour
    if position.land.centres[territory] == cell:
        label = f"{GLYPHS[colour]}{position.dice[territory]}"
        line.append(label, Style(color="#ffffff", bgcolor=hex_code(BACKGROUND), bold=True))
        return
    ground = shaded(SEATS[colour], shades[territory])
    name = _named_here(position.land, cell) if scene.names else ""
    # If the cell does not show the territory's name, fill the cell with a letter that identifies the owner. The
    # letter is meant for terminals without color. On a color terminal it is invisible, because it is drawn in the
    # background color.
    ink = shaded(ground, 40) if name else ground
    line.append(
        name or "abcdefgh"[colour] * 2, Style(color=hex_code(ink), bgcolor=hex_code(ground), bold=bool(name))
    )


def _named_here(land: Land, cell: int) -> str:
    """Return the name of the cell's territory if the name is drawn in this cell, and otherwise "".

    The name is drawn to the right of the territory's dice count, or to the left if it does not fit there.
    """
    territory, width = land.cells[cell], land.size.width
    centre = land.centres[territory]
    right = centre + 1 if (centre + 1) % width and land.cells[centre + 1] == territory else centre - 1
    return rules.territory_name(territory) if cell == right else ""


@lru_cache(maxsize=16)
def _shades(land: Land, owners: bytes) -> tuple[int, ...]:
    """Return a shade for each territory, so that adjacent territories of one owner look different.

    The shades are assigned by greedy graph coloring.
    """
    shades: list[int] = []
    for territory, owner in enumerate(owners):
        near = {shades[n] for n in land.neighbours[territory] if n < territory and owners[n] == owner}
        shades.append(next((shade for shade in _SHADES if shade not in near), _SHADES[-1]))
    return tuple(shades)


def _lobby(table: Table) -> list[Text]:
    """Return the rows of the lobby: the game settings, the seats and their ready state."""
    options = table.options
    clock = f"{options.turn_s} s per turn" if options.turn_s else "No turn timer"
    lines = [
        Text("HEXHOLD", _style(TEXT, bold=True)),
        Text("A game of dice and conquest that outlives its host", _style(QUIET)),
        Text(f"{options.size.name.capitalize()} map · {clock} · {options.rounds} rounds", _style(QUIET)),
        Text(),
    ]
    for number in range(options.players):
        if number < len(table.seats):
            seat = table.seats[number]
            line = Text(f" {GLYPHS[seat.colour]} ", _style(SEATS[seat.colour], bold=True))
            line.append(set_cell_size(seat.name, 34), _style(TEXT))
            done = not seat.is_person or seat.nonce_hash
            line.append("Ready" if done else "Not ready", _style(GREEN if done else QUIET))
        else:
            line = Text(" · Open seat", _style(QUIET))
        lines.append(line)
    return [_joined(line, Text(), 61) for line in lines]


# --- header and side panel -----------------------------------------------------------


def top_line(scene: Scene, width: int) -> Text:
    """Return the top line: the banner if there is one, otherwise the current player and the turn timer bar."""
    if scene.banner:
        style = Style(color=hex_code(BACKGROUND), bgcolor=hex_code(_TONES[scene.tone]), bold=True)
        return Text(set_cell_size(f"  {scene.banner}", width), style)
    table = scene.table
    seat = table.on_turn
    line = Text(" HEXHOLD ", _style(TEXT, bold=True))
    if seat is None or table.position is None:
        phase_names = {Phase.LOBBY: "Lobby", Phase.REVEAL: "Starting the game", Phase.OVER: "Game over"}
        return line.append(phase_names.get(table.phase, ""), _style(QUIET))
    line.append(f"Round {table.position.round}/{table.position.rounds}  ", _style(QUIET))
    whose = "Your turn" if scene.me and seat.member == scene.me else f"{seat.name}'s turn"
    line.append(f"{GLYPHS[seat.colour]} ", _style(SEATS[seat.colour], bold=True)).append(
        whose, _style(TEXT, bold=True)
    )
    if table.enforced_limit_ms:
        left_ms = max(0, table.enforced_limit_ms - table.used_ms(scene.now_ms))
        room = max(10, width - cell_len(line.plain) - 10)
        full = room * left_ms // table.enforced_limit_ms
        line.append(f"  {left_ms // 1000:>3} s ", _style(QUIET))
        line.append("━" * full, _style(SEATS[seat.colour])).append("━" * (room - full), _style(shaded(QUIET, 40)))
    return line


def _dice(table: Table) -> Text:
    """Return a line that shows both rolls of the last battle."""
    battle = table.battle
    if battle is None:
        return Text()
    line = Text(" ")
    for place, dice in ((battle.seat, battle.attack), (battle.foe, battle.defence)):
        colour = table.seats[place].colour
        line.append(f"{GLYPHS[colour]} ", _style(SEATS[colour], bold=True))
        line.append(" ".join(map(str, dice)), _style(QUIET)).append(f" = {sum(dice)}", _style(TEXT, bold=True))
        if place == battle.seat and dice is battle.attack:
            line.append(" beats " if battle.captured else " loses to ", _style(QUIET))
    return line


def _side(scene: Scene, width: int, rows: int) -> list[Text]:
    """Return the rows of the side panel: the players, the network, the event log and a footer.

    The footer shows two hashes. "State" is the hash of the game state, and "Seal" is the hash of the next attack's
    dice roll. The event log takes up whatever rows remain.
    """
    table = scene.table
    lines = [_player(scene, place, width) for place in range(len(table.seats))]
    if scene.machines and rows >= len(lines) + len(scene.machines) + 6:
        lines += [Text(), _title("NETWORK", width)]
        lines += [_network_row(machine, width) for machine in scene.machines]
    foot = []
    if scene.digest:
        digest_line = scene.digest if width < 24 else f"State {scene.digest}"
        foot.append(Text(set_cell_size(digest_line, width), _style(QUIET)))
    if table.seal:
        foot.append(Text(set_cell_size(f"Seal {table.seal.hex()}", width), _style(QUIET)))
    room = rows - len(lines) - len(foot) - 2
    if room > 0:
        lines += [Text(), _title("EVENTS", width), *_event_log(scene, width, room)]
    lines += [Text()] * (rows - len(lines) - len(foot))
    return lines + foot


def _title(text: str, width: int) -> Text:
    return Text(set_cell_size(text, width), _style(QUIET, bold=True))


def _player(scene: Scene, seat_index: int, width: int) -> Text:
    """Return the side panel's row for one player.

    The row starts with a marker if it is the player's turn. The player's symbol and name follow, then a crown if
    the player is the host, and a status note. The row ends with three numbers: territories owned, dice earned per
    turn and dice in reserve.
    """
    table = scene.table
    seat = table.seats[seat_index]
    numbers = ""
    if table.position is not None:
        count, stock = table.position.owners.count(seat_index), table.position.stock[seat_index]
        numbers = f"{count:>3} +{rules.income(table.position, seat_index):<2}" + (
            f" {stock:>2}" if width >= 30 else ""
        )
    turn = table.on_turn is seat
    line = Text("▶" if turn else " ", _style(AMBER))
    line.append(f"{GLYPHS[seat.colour]} ", _style(SEATS[seat.colour], bold=True))
    crown = " ♛" if seat.is_person and seat.member == table.host else ""
    note = _note(table, seat, scene.now_ms, wide=width >= 44)
    out = table.position is not None and not table.position.owners.count(seat_index)
    name = seat.name + crown + (f" · {note}" if note and width >= 30 else "")
    line.append(_fitted(name, width - 3 - len(numbers)), _style(QUIET if note or out else TEXT, bold=turn))
    return line.append(numbers, _style(TEXT, bold=turn))


def _note(table: Table, seat: Seat, now_ms: int, *, wide: bool) -> str:
    """Return a short status for a player's row, such as "bot playing" or "away 0:12".

    Returns "" unless the player has surrendered, left or disconnected.
    """
    if seat.standing is not Standing.PLAYING:
        return "bot playing"
    if seat.away_ms:
        away_s = max(0, now_ms - seat.away_ms) // 1000
        since = f"away {away_s // 60}:{away_s % 60:02}"
        note = away_note(table, seat, now_ms)
        return f"{since}, {note}" if wide and note else since
    return ""


def _fitted(text: str, width: int) -> str:
    """Pad or truncate text to exactly `width` columns, ending with an ellipsis if it was truncated."""
    if cell_len(text) <= width:
        return set_cell_size(text, width)
    return set_cell_size(set_cell_size(text, max(0, width - 1)).rstrip() + "…", width)


def _network_row(row: NetworkRow, width: int) -> Text:
    colour = {"host": AMBER, "gone": RED}.get(row.role, GREEN)
    rtt = f"{row.rtt_ms:>4.0f} ms" if row.rtt_ms is not None and width >= 30 else ""
    room = width - 9 - (8 if width >= 30 else 0)
    line = Text("• ", _style(colour)).append(_fitted(row.name, room), _style(TEXT))
    return line.append(f" {row.role:<6}", _style(colour)).append(rtt, _style(QUIET))


def _event_log(scene: Scene, width: int, room: int) -> list[Text]:
    """Return the most recent event log lines, word-wrapped, with the newest last."""
    lines: list[Text] = []
    table_lines = [_format_line(scene.table, line) for line in scene.table.lines[-room:]]
    for message, colour in table_lines + [(text, GREEN) for text in scene.story]:
        lines += [Text(part, _style(colour)) for part in _wrapped(message, width)]
    return lines[-room:]


def _format_line(table: Table, line: Line) -> tuple[str, Colour]:
    if line.kind is LineKind.CHAT:
        place = table.seat_of_colour(line.colour)
        name = table.seats[place].name if place >= 0 else "Former player"
        return f"{name}: {line.text}", palette.TEXT
    return line.shown, AMBER if line.kind is LineKind.HOST else QUIET


def _wrapped(text: str, width: int) -> list[str]:
    """Word-wrap text to `width` columns, truncating any word that is longer than a line."""
    lines = [""]
    for word in text.split(" "):
        longer = f"{lines[-1]} {word}".strip()
        if cell_len(longer) <= width:
            lines[-1] = longer
        else:
            lines.append(_fitted(word, width).rstrip())
    return [line for line in lines if line]
