"""The chat box: recent messages and game events, and an input field."""

from demo_game.rules.palette import AMBER, QUIET, SEATS, TEXT, Colour
from demo_game.table.commands import Chat, Refused, Reply
from demo_game.table.table import LineKind, Table
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import mixed
from demo_game.window.screens.screen import ScreenContext

SIZE = 14.0
LINE = 19.0


class ChatBox:
    """Shows the latest chat lines above an input field."""

    def __init__(self, context: ScreenContext) -> None:
        self._context = context

    def draw(self, page: Page, box: Box, typed: Field, *, card: bool = True) -> None:
        client = self._context.client
        if client is None:
            return
        if card:
            page.card(box)
            box = box.inset(24, 20)
            page.write("Chat", box.x, box.y + 12, 20.0, room=120, bold=True)
            box = Box(box.x, box.y + 32, box.width, box.height - 32)
        field = Box(box.x, box.bottom - 38, box.width, 38)
        placeholder = "Press T to chat" if client.place >= 0 else "Take a seat to chat"
        page.field("chat", field, typed, placeholder, size=15.0)
        rows = int((field.y - 6 - box.y) // LINE)
        lines: list[tuple[str, Colour]] = []
        for line in client.table.lines[-rows:]:
            formatted = self._format_line(client.table, line.kind, line.colour, line.shown) or (
                client.host_changes.format_line(line),
                AMBER,
            )
            lines += [(part, formatted[1]) for part in page.wrapped(formatted[0], SIZE, box.width)]
        y = field.y - 8 - LINE * min(rows, len(lines))
        for text, colour in lines[max(0, len(lines) - rows) :]:
            page.write(text, box.x, y + LINE / 2, SIZE, colour, room=box.width + 1)
            y += LINE

    def _format_line(self, table: Table, kind: LineKind, colour: int, text: str) -> tuple[str, Colour] | None:
        """Return the text and color for a line in the chat box.

        Returns None if the line announces a host migration. The caller formats such a line itself, because it may
        name a member without a seat.
        """
        if kind is LineKind.HOST:
            return None
        if kind is LineKind.STORY:
            return text, QUIET
        place = table.seat_of_colour(colour)
        name = table.seats[place].name if place >= 0 else "Player"
        return f"{name}: {text}", mixed(SEATS[colour], TEXT, 55)

    def act(self, name: str, typed: Field) -> None:
        """Handle a UI action: if `name` is `send chat`, send the message that the player has typed."""
        client = self._context.client
        if name == "send chat" and client is not None:
            text = typed.clear().strip()
            if text:
                client.ask(Chat(text), lambda reply: _put_back(reply, typed, text))
            self._context.focus = ""


def _put_back(reply: Reply, typed: Field, text: str) -> None:
    """Put a refused chat message back into the input field, unless the player has started a new message."""
    if isinstance(reply, Refused) and not typed.text:
        typed.put(text)
