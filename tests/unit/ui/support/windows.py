"""Drives the views of `failover.ui` without a window."""

from failover.ui.layout import Text


class FakeToolkit:
    """Every character is 0.6 of the font size wide."""

    def __init__(self):
        self.clipboard = ""
        self.has_quit = False

    def measure(self, text, size, is_bold):
        return 0.6 * size * len(text)

    def copy(self, text):
        self.clipboard = text

    def paste(self):
        return self.clipboard

    def quit(self):
        self.has_quit = True


def text_of(view):
    """Return everything that a view shows, with a space between the lines."""
    return " ".join(item.text for card in view.cards for item in card.items if isinstance(item, Text))


def center_of(view, name):
    """Return the middle of the button with this name."""
    ((card, rect),) = [(card, rect) for card in view.cards for rect, button in card.targets if button.name == name]
    return card.rect.x + rect.x + rect.width / 2, card.rect.y + rect.y + rect.height / 2


def click(view, name):
    """Click a button, and return whether the view took both the press and the release."""
    position = center_of(view, name)
    return [view.on_press(*position, 1), view.on_release(*position, 1)] == [True, True]


def check_fits(view, size):
    """Check that every card is inside the window, and every line inside its card."""
    for card in view.cards:
        assert 0 <= card.rect.x <= size[0] - card.rect.width
        assert 0 <= card.rect.y <= size[1] - card.rect.height
        for line in card.items:
            if isinstance(line, Text):
                assert 0 <= line.x <= card.rect.width - 0.6 * line.size * len(line.text), line
                assert line.size <= line.baseline <= card.rect.height, line
