"""The network dialog: cluster members, the relay, the likely next host and recent host migrations."""

from typing import TYPE_CHECKING

from demo_game.play.network_text import IN_WINDOW, ONLY_LINK, tolerance
from demo_game.rules.palette import AMBER, GREEN, QUIET, RED, TEXT
from demo_game.window.data import texts
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink, rounded
from demo_game.window.screens.cards import Card
from demo_game.window.screens.overlays import Remove

if TYPE_CHECKING:
    import failover


class Network(Card):
    """A dialog with the cluster's status and recent host migrations."""

    name = "network"
    heading = "Network"
    size = (1100.0, 670.0)

    def fill(self, page: Page, box: Box) -> None:
        client = self.context.client
        status = client.status if client is not None else None
        if client is None or status is None:
            page.write("Not connected to a table.", box.x, box.y + 20, 16.0, QUIET, room=box.width, layer=2)
            return
        self._members(page, Box(box.x, box.y, box.width, 250), status)
        y = box.y + 262
        facts = (
            f"Term {status.term} · log {status.last_log_index} · applied {status.applied_index} · on disk "
            f"{status.durable_index}",
            f"State {client.agreement.summary_text(page.frame_context.now) or '…'} · "
            f"dice seal {client.table.seal.hex() or '–'}",
        )
        for number, line in enumerate(facts):
            page.write(line, box.x, y + 22 * number, 15.0, QUIET, room=500, layer=2)
        following = texts.next_host(status)
        text = f"Next host: {following[0]} ({following[1]})" if following else "No other player can host."
        colour = GREEN if following else AMBER
        page.write(text, box.right, y, 15.0, colour, room=box.width - 520, anchor="right", layer=2)
        page.write(tolerance(status), box.right, y + 22, 15.0, QUIET, room=500, anchor="right", layer=2)
        is_down = status.relay is not None and not status.relay.is_connected
        page.write(
            texts.relay_state(status.relay),
            box.x,
            y + 44,
            15.0,
            AMBER if is_down else QUIET,
            room=box.width,
            layer=2,
        )
        if client.crash_warning == ONLY_LINK:
            text = f"{ONLY_LINK} Or the others can {IN_WINDOW.map_port}, and rejoin."
            page.paragraph(text, Box(box.x, y + 56, box.width, 40), 15.0, AMBER, gap=1.3, layer=2)
            y += 12
        elif client.crash_warning:
            page.write(client.crash_warning, box.x, y + 66, 15.0, AMBER, room=box.width, layer=2)
        elif client.crash_note:
            page.paragraph(client.crash_note, Box(box.x, y + 56, box.width, 40), 15.0, QUIET, gap=1.3, layer=2)
            y += 12
        self._migrations(page, Box(box.x, y + 96, box.width, box.bottom - y - 96))

    def _members(self, page: Page, box: Box, status: failover.Status) -> None:
        columns = (0, 250, 330, 450, 560, 650, 740)
        heads = ("Computer", "Role", "Fitness", "Ping", "Loss", "Route", "Address")
        for x, head in zip(columns, heads, strict=True):
            page.write(head, box.x + x, box.y + 6, 14.0, QUIET, room=120, layer=2)
        may_remove = self.context.client is not None and self.context.client.table.moderator == status.member
        for number, member in enumerate(status.members[:9]):
            y = box.y + 34 + 25 * number
            role = texts.role_of(member)
            colour = {"Host": AMBER, "Offline": RED}.get(role, GREEN)
            link = member.link
            page.draw(rounded(box.x, y - 5, 10, 10, 5, ink(colour)), 2)
            mine = " (you)" if member.member == status.member else ""
            page.write(f"{member.name}{mine}", box.x + 18, y, 15.0, room=222, layer=2)
            page.write(role, box.x + columns[1], y, 15.0, colour, room=74, layer=2)
            fitness = str(member.hint) if member.hint else "–"
            trip = f"{member.round_trip_ms:.1f} ms" if member.round_trip_ms is not None else "–"
            loss = f"{100 * link.loss:.0f}%" if link is not None and link.loss is not None else "–"
            cells = (fitness, trip, loss, link.path if link else "", link.address if link else "")
            for x, cell, room in zip(columns[2:], cells, (110, 100, 80, 84, box.width - 832), strict=True):
                page.write(cell, box.x + x, y, 15.0, TEXT, room=room, layer=2)
            if may_remove and not mine:
                spot = Box(box.right - 82, y - 11, 82, 22)
                page.button(f"remove {member.member.hex()}", spot, "Remove", size=13.0)

    def _migrations(self, page: Page, box: Box) -> None:
        client = self.context.client
        assert client is not None
        columns = (0, 330, 450, 570, 690, 830)
        heads = ("Recent host migrations", "Detection", "Election", "Total", "First commit", "Seal before, after")
        for x, head in zip(columns, heads, strict=True):
            page.write(head, box.x + x, box.y + 6, 14.0, QUIET, room=200, layer=2)
        moves = list(client.host_changes.recent)[::-1]
        if not moves:
            words_ = "None since you joined."
            page.write(words_, box.x, box.y + 34, 15.0, QUIET, room=600, layer=2)
        for number, move in enumerate(moves):
            y = box.y + 32 + 22 * number
            if y + 11 > box.bottom + 12:
                break
            page.write(f"{move.source} → {move.target} ({move.cause})", box.x, y, 15.0, room=322, layer=2)
            first = f"{move.first_commit_ms:.0f} ms" if move.first_commit_ms is not None else "…"
            seals = f"{move.seal_before.hex()} {move.seal_after.hex()}".strip() or "No game"
            ms = (f"{move.silence_ms:.0f} ms", f"{move.election_ms:.0f} ms", f"{move.gap_ms:.0f} ms", first)
            if move.was_away:
                ms = ("Away", "", "", "")
            for x, cell in zip(columns[1:5], ms, strict=True):
                page.write(cell, box.x + x, y, 15.0, room=110, layer=2)
            colour = GREEN if move.same_dice else QUIET
            page.write(seals, box.x + columns[5], y, 15.0, colour, room=box.width - columns[5], layer=2)

    def act(self, name: str) -> None:
        client = self.context.client
        match name.split(" "):
            case ["remove", text] if client is not None and client.status is not None:
                for each in client.status.members:
                    if each.member.hex() == text:
                        self.context.open_overlay(Remove(self.context, each.member, each.name))
            case _:
                super().act(name)

    def key(self, key: str) -> bool:
        if key == "f2":
            self.context.back()
            return True
        return False

    def step(self, now: float) -> bool:
        """Always return True, which requests a redraw, because the dialog shows live timings."""
        del now
        return True
