"""The part of the settings dialog that holds the relay."""

import os
from dataclasses import replace

from demo_game.play.network_text import IN_WINDOW
from demo_game.play.relay_setting import HIDDEN, hide_key, relay_error
from demo_game.rules.palette import AMBER, QUIET, RED
from demo_game.window.data.saved import Saved
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.page import Box, Page

RELAY_LENGTH_MAX = 400


class InternetSettings:
    """Edits the relay and its access key. The key is never drawn, even if it is pasted as part of `KEY@HOST`."""

    def __init__(self, saved: Saved) -> None:
        self._saved = saved
        self.fields = {"relay": Field(length_max=RELAY_LENGTH_MAX), "key": Field(length_max=RELAY_LENGTH_MAX)}
        self.fields["relay"].put(saved.settings.relay)
        self.fields["key"].put(saved.settings.relay_key)
        self._checked = self._typed
        self._error = relay_error(*self._checked)

    @property
    def _typed(self) -> tuple[str, str]:
        return self.fields["relay"].text.strip(), self.fields["key"].text.strip()

    def save(self) -> bool:
        """Validate and save the fields if they have changed. Return False if the change is invalid."""
        typed = self._typed
        if typed != self._checked:
            self._checked = typed
            self._error = relay_error(*typed)
            if self._error:
                return False
            self._saved.change(relay=typed[0], relay_key=typed[1])
        return True

    def draw(self, page: Page, box: Box) -> None:
        """Add the fields and an explanation or an error to `page`."""
        relay, key = self.fields["relay"], self.fields["key"]
        rows = (
            ("relay", "Relay", replace(relay, text=hide_key(relay.text)), "None, for play on this network"),
            ("key", "Access key", replace(key, text=HIDDEN * len(key.text)), "Only if the relay needs one"),
        )
        for number, (name, label, shown, placeholder) in enumerate(rows):
            row = Box(box.x, box.y + 48 * number, box.width, 40)
            page.write(label, row.x, row.middle[1], 16.0, QUIET, room=130)
            page.field(name, Box(row.x + 140, row.y, row.width - 140, row.height), shown, placeholder, size=16.0)
        below = Box(box.x, box.y + 98, box.width, box.height - 98)
        if self._error and self._typed == self._checked:
            page.paragraph(f"{self._error[:1].upper()}{self._error[1:]}.", below, 15.0, RED)
            return
        hint = (
            f"A relay makes your code work over the internet. Without one, {IN_WINDOW.map_port}, and send your "
            "friends the ticket. Changes apply to the next game."
        )
        y = page.paragraph(hint, below, 15.0, QUIET)
        if self._saved.given_relay is not None:
            note = "Overridden for now by --relay."
            page.write(note, box.x, y + 12, 15.0, AMBER, room=box.width)
        elif not relay.text and os.environ.get("FAILOVER_RELAY"):
            note = "While the relay is empty, the game uses FAILOVER_RELAY."
            page.write(note, box.x, y + 12, 15.0, AMBER, room=box.width)
