"""The base class for modal dialogs, which the game calls cards."""

from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Box, Page
from demo_game.window.screens.screen import Screen, ScreenContext


class Card(Screen):
    """A centered modal dialog with a heading. Esc closes it."""

    size = (760.0, 560.0)
    heading = ""

    def __init__(self, context: ScreenContext) -> None:
        super().__init__()
        self.context = context

    def page(self, frame_context: FrameContext) -> Page:
        page = Page(frame_context)
        page.dim()
        width, height = self.size
        box = Box((frame_context.width - width) / 2, (frame_context.height - height) / 2, width, height)
        page.card(box)
        page.write(self.heading, box.x + 34, box.y + 42, 26.0, room=width - 150, bold=True, layer=2)
        page.button("close", Box(box.right - 112, box.y + 22, 84, 38), "Esc", size=14.0)
        self.fill(page, Box(box.x + 34, box.y + 80, width - 68, height - 110))
        return page

    def fill(self, page: Page, box: Box) -> None:
        """Add the dialog's content to `page` within `box`."""
        raise NotImplementedError

    def act(self, name: str) -> None:
        if name == "close":
            self.context.back()
