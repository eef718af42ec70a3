"""The settings dialog, the pause menu and four confirmation dialogs.

A confirmation dialog appears before the player gives up, continues without a quorum, joins the other side of a
split, or removes a member.
"""

from concurrent.futures import Future
from typing import TYPE_CHECKING

from demo_game.play.host_change_text import OTHER_IS_PAUSED, list_names, undone_removals
from demo_game.rules.palette import AMBER, QUIET
from demo_game.table.commands import Surrender
from demo_game.table.table import Phase, playing
from demo_game.window.data.saved import ANIMATIONS
from demo_game.window.drawing.page import Box, Page
from demo_game.window.screens.cards import Card
from demo_game.window.screens.internet_settings import InternetSettings
from demo_game.window.screens.rules_card import Rules
from demo_game.window.screens.screen import ScreenContext

if TYPE_CHECKING:
    import failover

VOLUME_MAX = 10


class SettingsCard(Card):
    """The dialog for sound, animation, display and internet settings."""

    name = "settings"
    heading = "Settings"
    size = (700.0, 600.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self._internet = InternetSettings(context.saved)
        self.fields = self._internet.fields

    def fill(self, page: Page, box: Box) -> None:
        settings = self.context.saved.settings
        speeds = {"slow": "Slow · 0.45 s", "fast": "Fast · 0.18 s", "off": "Off"}
        rows = (
            ("volume", "Volume", f"{10 * settings.volume}%" if settings.sound else "Off"),
            ("animation", "Animations", speeds[settings.animation]),
            ("low_motion", "Reduced motion", "On" if settings.low_motion else "Off"),
            ("fullscreen", "Full screen", "On" if settings.fullscreen else "Off"),
        )
        for number, (name, label, value) in enumerate(rows):
            page.choice(name, Box(box.x, box.y + 48 * number, box.width, 40), label, value)
        hint = "Reduced motion turns off dice rolling and pulsing. Every color also has its own symbol."
        page.paragraph(hint, Box(box.x, box.y + 192, box.width, 44), 15.0, QUIET)
        page.write("Internet play", box.x, box.y + 260, 20.0, room=300, bold=True)
        self._internet.draw(page, Box(box.x, box.y + 286, box.width, box.height - 286))

    def act(self, name: str) -> None:
        saved, settings = self.context.saved, self.context.saved.settings
        what, _, sign = name.partition(" ")
        if not self._internet.save() and name == "close":
            return  # stay open to show the error; a second press discards the invalid relay
        if what == "volume":
            self._step_volume(1 if sign == "+" else -1)
        elif what in ("low_motion", "fullscreen"):
            saved.change(**{what: not getattr(settings, what)})
        elif what == "animation":
            step = 1 if sign == "+" else -1
            saved.change(animation=ANIMATIONS[(ANIMATIONS.index(settings.animation) + step) % len(ANIMATIONS)])
        else:
            super().act(name)

    def enter(self, name: str) -> None:
        del name
        if self._internet.save():
            self.context.focus = ""

    def key(self, key: str) -> bool:
        """Save the relay before Esc closes the dialog, and stay open once if the relay is invalid."""
        return key == "escape" and not self._internet.save()

    def step(self, now: float) -> bool:
        """Save the relay once the player has left its fields."""
        del now
        return self.context.focus not in self.fields and not self._internet.save()

    def _step_volume(self, by: int) -> None:
        """Raise or lower the volume by one 10% step, where 0% turns sound off, and play a sample sound."""
        saved, settings = self.context.saved, self.context.saved.settings
        volume = (settings.volume if settings.sound else 0) + by
        if 0 <= volume <= VOLUME_MAX:
            saved.change(sound=volume > 0, volume=max(1, volume))
            self.context.sound("turn")


class Pause(Card):
    """The pause menu, from which the player can open settings or help, copy a ticket, give up or leave."""

    name = "pause"
    heading = "Hexhold"
    size = (460.0, 590.0)
    first_focus = "resume"

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self.first_focus = "resume"
        table = context.client.table if context.client is not None else None
        if table is not None and table.phase is Phase.PLAY and table.is_alone:
            self.heading = "Paused"
        self._ticket: Future[str] | None = None

    def fill(self, page: Page, box: Box) -> None:
        client = self.context.client
        plays = client is not None and client.table.phase is Phase.PLAY and client.place >= 0
        sits = client is not None and client.place >= 0
        after = "A bot takes your seat" if plays else "Frees up your seat" if sits else ""
        if client is not None and client.config.solo:
            after = "This game will be deleted"
        rows = [
            ("resume", "Resume", "", "main"),
            ("settings", "Settings", "", "quiet"),
            ("rules", "How to play", "", "quiet"),
            ("ticket", "Copy a ticket", "Admits one player, valid for 1 hour", "quiet"),
            ("surrender", "Give up", "A bot finishes the game for you", "quiet"),
            ("later", "Leave and rejoin later", "Your seat is reserved" if sits else "", "quiet"),
            ("leave", "Leave permanently", after, "danger"),
        ]
        able = {"surrender": plays, "ticket": client is not None and not client.config.solo}
        for number, (name, label, under, kind) in enumerate(rows):
            spot = Box(box.x, box.y + 4 + 70 * number, box.width, 58)
            page.button(name, spot, label, under, kind=kind, enabled=able.get(name, True))

    def act(self, name: str) -> None:
        context = self.context
        match name:
            case "resume":
                context.back()
            case "settings":
                context.open_overlay(SettingsCard(context))
            case "rules":
                context.open_overlay(Rules(context))
            case "ticket" if context.client is not None:
                self._ticket = context.client.late_ticket()
            case "surrender":
                context.back()
                context.open_overlay(GiveUpCard(context))
            case "later" | "leave":
                context.leave_table(for_good=name == "leave")
            case _:
                super().act(name)

    def step(self, now: float) -> bool:
        """If the player has asked for a ticket and the ticket is ready, copy it to the clipboard."""
        del now
        if self._ticket is None or not self._ticket.done():
            return False
        done, self._ticket = self._ticket, None
        if done.exception() is None:
            self.context.copy(done.result())
            self.context.toast("Ticket copied to the clipboard.")
        else:
            self.context.toast("Could not create a ticket: the game has no host right now. Try again.")
        return True


class GiveUpCard(Card):
    """Asks the player to confirm giving up."""

    name = "give up"
    heading = "Give up?"
    size = (600.0, 300.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self.first_focus = "play on"

    def fill(self, page: Page, box: Box) -> None:
        client = self.context.client
        alone = client is not None and len(playing(client.table)) <= 1
        text = "A bot will finish the game for you while you watch."
        if alone:
            text = "The bots will quickly finish the game. You can then view the results and play again."
        page.paragraph(text, Box(box.x, box.y, box.width, 90))
        middle = box.bottom - 52
        page.button("play on", Box(box.x, middle, 250, 54), "Keep playing", kind="main")
        page.button("surrender", Box(box.right - 250, middle, 250, 54), "Give up")

    def act(self, name: str) -> None:
        if name == "surrender" and self.context.client is not None:
            self.context.client.ask(Surrender())
        self.context.back()


class ContinueAloneCard(Card):
    """Asks the player to confirm continuing without a quorum, and shows how many moves would be lost."""

    name = "alone"
    heading = "Continue alone?"
    size = (600.0, 350.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self.first_focus = "keep waiting"
        self._loss: Future[failover.Loss] | None = context.client.loss() if context.client is not None else None

    def fill(self, page: Page, box: Box) -> None:
        client = self.context.client
        if client is not None and not client.host_changes.interruption.is_paused:
            page.paragraph("The game is no longer paused.", Box(box.x, box.y, box.width, 90))
            page.button("keep waiting", Box(box.x, box.bottom - 52, 250, 54), "Back to the game", kind="main")
            return
        y = page.paragraph(
            "You will become the host and continue from this computer's copy of the game. Other players "
            "can rejoin. If they also continue and both sides make moves, the game will split.",
            Box(box.x, box.y, box.width, 90),
        )
        lost = self._lost()
        text = "Checking for missing moves…" if lost is None else "The others may have newer moves."
        if lost:
            text = (
                f"This computer is missing {lost} confirmed {'move' if lost == 1 else 'moves'}, which will be "
                "lost."
            )
        advice = client.host_changes.interruption.outage.advice if client is not None else ""
        page.paragraph(advice or text, Box(box.x, y + 12, box.width, 60), 16.0, AMBER)
        middle = box.bottom - 52
        wait, alone = ("quiet", "main") if lost == 0 else ("main", "quiet")
        page.button("keep waiting", Box(box.x, middle, 250, 54), "Keep waiting", kind=wait)
        page.button(
            "continue", Box(box.right - 250, middle, 250, 54), "Continue alone", kind=alone, enabled=not advice
        )

    def _lost(self) -> int | None:
        """Return how many committed log entries would be lost if this member continued alone.

        Only entries that this member knows about are counted. The number is computed in the background. Returns
        None if the computation is still running or has failed.
        """
        if self._loss is None or not self._loss.done() or self._loss.exception() is not None:
            return None
        entries = self._loss.result().entries
        if (client := self.context.client) is not None:  # the loss can grow while the card is open
            entries = max(entries, client.host_changes.interruption.outage.lost_entries)
        return entries

    def act(self, name: str) -> None:
        client = self.context.client
        if name == "continue" and client is not None:
            client.continue_alone()
        if name == "keep waiting" and client is not None and client.host_changes.interruption.is_paused:
            client.keep_waiting()
        self.context.back()


class SplitCard(Card):
    """Lets the player choose between this copy of a split game and the other one."""

    name = "split"
    heading = "Join the other game?"
    size = (600.0, 350.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self.first_focus = "play on"

    def fill(self, page: Page, box: Box) -> None:
        client = self.context.client
        is_split = client is not None and bool(client.host_changes.interruption.split)
        can_rejoin = client is not None and "rejoin" in client.host_changes.interruption.offers
        if client is not None and is_split:
            names = page.truncated(list_names(client.host_changes.interruption.others), 16.0, 330)
            text = f"{names} continued separately. To play together again, one side must give up its game."
            y = page.paragraph(text, Box(box.x, box.y, box.width, 72))
            text = (
                "If you join them, the moves made here since the split are discarded and saved in a file. "
                "If you keep playing, you can still join them later."
            )
            if removals := undone_removals(client.host_changes.interruption.split[0].kicked):
                text = f"{page.truncated(removals, 16.0, 520)} The moves made here since the split are discarded."
            if client.host_changes.interruption.outage.is_disk_failing:
                text = "You cannot join them while this computer's disk is full or failing."
            elif not can_rejoin:
                text = OTHER_IS_PAUSED
            page.paragraph(text, Box(box.x, y + 12, box.width, 72), 16.0, AMBER)
        else:
            page.paragraph("There is no other game to join at the moment.", Box(box.x, box.y, box.width, 72))
        middle = box.bottom - 52
        page.button("play on", Box(box.x, middle, 250, 54), "Keep playing", kind="main")
        page.button("rejoin", Box(box.right - 250, middle, 250, 54), "Join their game", enabled=can_rejoin)

    def act(self, name: str) -> None:
        if name == "rejoin" and self.context.client is not None:
            self.context.client.rejoin()
        self.context.back()


class Remove(Card):
    """Asks the player to confirm permanently removing another member."""

    name = "remove"
    heading = "Remove from the table?"
    size = (600.0, 300.0)
    first_focus = "keep"

    def __init__(self, context: ScreenContext, member: failover.MemberId, name: str) -> None:
        super().__init__(context)
        self.first_focus = "keep"
        self._member, self._called = member, name

    def fill(self, page: Page, box: Box) -> None:
        called = page.truncated(self._called, 17.0, 330)
        text = f"{called} can return only as a newcomer. All existing tickets will stop working."
        page.paragraph(text, Box(box.x, box.y, box.width, 90))
        middle = box.bottom - 52
        page.button("keep", Box(box.x, middle, 250, 54), "Cancel")
        page.button("remove", Box(box.right - 250, middle, 250, 54), "Remove", kind="danger")

    def act(self, name: str) -> None:
        if name == "remove" and self.context.client is not None:
            self.context.client.remove(self._member)
        self.context.back()
