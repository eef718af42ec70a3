"""Lists the open games on the LAN by broadcasting a query and collecting the replies. Sans-IO.

The replies are not authenticated. A reply must echo the query's nonce, so only a computer that received the query
can answer, but that computer can claim any title and code.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from failover.encoding.displayed_text import displayed_title
from failover.errors import MalformedBytes
from failover.net.addresses import Address
from failover.net.lan.short_code_exchange import (
    INFINITE,
    LIST,
    LISTED,
    MATCHED,
    Entropy,
    datagram,
    list_nonce,
    split_listing_untrusted,
    split_untrusted,
)

QUERY_SCHEDULE = (0.0, 0.2, 0.5)
"""The times at which the query for open games is broadcast, as fractions of the search's duration.

The query is sent several times because broadcasts are often lost.
"""
ANSWERS_MAX = 32


@dataclass(frozen=True, slots=True, order=True)
class ListedGame:
    """A game that advertises itself as open on the LAN. The listing is not authenticated."""

    title: str
    """The title that the game advertises: 1 to 96 bytes of UTF-8, without control or invisible characters."""
    code: str
    """The game's short code, to pass to `open_member(ticket=...)`."""
    address: str
    """The address that the listing came from, such as "192.168.1.7:50123".

    Use it only to distinguish games with the same title.
    """


class CodeLister:
    """Runs one search for listed games on the LAN.

    Args:
        within_s: The duration of the search, in seconds.
        entropy: Returns the given number of random bytes.
        call: Broadcasts a datagram to the LAN.
        now: The start time of the search.
        application_id: The application whose games to list, or "" for the games that have no id.
    """

    def __init__(
        self,
        *,
        within_s: float,
        entropy: Entropy,
        call: Callable[[bytes], None],
        now: float,
        application_id: str = "",
    ) -> None:
        self.counters: Counter[str] = Counter()
        """The number of dropped datagrams, by reason."""
        self.over_at = now + within_s
        """The time at which the search ends. `games` does not change after that."""
        self._broadcast = call
        self._nonce = list_nonce(entropy, application_id)
        self._kind = MATCHED if application_id else LISTED
        self._query_times = [now + part * within_s for part in QUERY_SCHEDULE]
        self._games: dict[Address, ListedGame] = {}

    def __repr__(self) -> str:
        return f"CodeLister(answers={len(self._games)})"

    @property
    def games(self) -> tuple[ListedGame, ...]:
        """The games found so far, sorted by title and code.

        A game that replied from two addresses is listed once.
        """
        found: dict[tuple[str, str], ListedGame] = {}
        for game in sorted(self._games.values()):
            found.setdefault((game.title, game.code), game)
        return tuple(found.values())

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called."""
        return min(self._query_times[0] if self._query_times else INFINITE, self.over_at)

    def tick(self, now: float) -> None:
        """Broadcast the query if it is due."""
        if self._query_times and now >= self._query_times[0]:
            self._query_times = [at for at in self._query_times if at > now]
            self._broadcast(datagram(LIST, self._nonce, b""))

    def datagram_received(self, data: bytes, source: Address, now: float) -> None:
        """Record the game in a LISTED or MATCHED reply. Any other datagram is counted and dropped."""
        try:
            if now >= self.over_at:
                raise MalformedBytes("listed: too late")
            kind, nonce, body = split_untrusted(data)
            if kind != self._kind or nonce != self._nonce:
                raise MalformedBytes("listed: not asked for")
            code, title = split_listing_untrusted(body)
            shown = displayed_title(title)
            if not shown:
                raise MalformedBytes("listed: no title")
            if source not in self._games and len(self._games) >= ANSWERS_MAX:
                raise MalformedBytes("listed: too many")
            # The latest reply wins, because the title may have changed.
            self._games[source] = ListedGame(shown, code, str(source))
        except MalformedBytes as error:
            self.counters[f"code: {error}"] += 1
