"""The address that a computer shows to guests."""

from failover.rooms.player.notifier import Notifier


class GuestUrl:
    """Combines the gateway's address with the room's guest code. Any thread may read it."""

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier
        self._origin = ""
        self._code = ""
        self.problem = ""
        """See `Room.url_problem`."""
        self.has_failed = False
        """Whether the gateway is unable to open a port."""
        self.is_shown = False
        """Whether the program has asked for the URL, so that the library need not print it."""
        self.is_problem_shown = False
        """The same for `problem`."""

    @property
    def text(self) -> str:
        origin = self._origin
        if not origin or not self._code or self._notifier.is_closed:
            return ""
        return f"{origin}/{self._code}"

    def show(self) -> str:
        """Return `text`, and record that the program shows it."""
        self.is_shown = True
        return self.text

    def show_problem(self) -> str:
        """Return `problem`, and record that the program shows it."""
        self.is_problem_shown = True
        return self.problem

    def on_listening(self, origin: str, problem: str) -> None:
        """Record the start of the URL, and why phones may be unable to reach it."""
        self._origin = origin
        self.problem = problem
        self.has_failed = False

    def on_listen_failed(self, problem: str) -> None:
        """Record that the gateway has no port."""
        self._origin = ""
        self.problem = problem
        self.has_failed = True

    def on_code(self, code: str) -> None:
        """Record the room's code. After a kick, the old one is shown for the moment that the room has none."""
        if code:
            self._code = code
