"""Finding members on the LAN that moved while they were apart: two laptops that both came back with new addresses.

Costs nothing while everybody is heard: a member posts a note on the LAN's board, and reads it, only while somebody
has been missing for a while. So does the one that is missed, for it misses others too. Notes are announcements of
`net/lan/announcements.py`; what they say of a member is tried by a handshake, and by nothing else.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from typing import NoReturn

import trio

from failover.ids import MemberId
from failover.net.addresses import Address
from failover.net.lan.announcements import RANDOM_SIZE, AnnouncementListener, announcement, is_near
from failover.net.lan.zeroconf_board import Board
from failover.net.sockets import Transport, UdpTransport
from failover.node.runtime.context import NodeContext
from failover.node.runtime.opened_transport import OpenedTransport
from failover.node.runtime.surroundings import OpenBoard
from failover.node.runtime.trio_tools import unbroken

KEY = "f"
"""Under which an announcement stands in a note."""
LOOK_S = 1.0
READ_S = 0.25
"""How often the board is read while it is open."""
MISSING_S = 4.0
"""A member that is not heard for this long may be elsewhere: by then the known addresses have been tried, and what
its leaving set off is over. Opening the board makes the loop some 10 ms late on a busy machine; a lease has 50."""
CALM_S = 30.0
"""The board is left when nobody has been missing for this long: others may still look for somebody."""
TRY_EVERY_S = 2.0
"""A member's new addresses are tried at once, but no more often than this, whatever is claimed."""
FRESH_S = 10.0
"""Own addresses and the entry key are looked at this often while a note is up."""


@unbroken
class LanSearch:
    """One member's search.

    Args:
        context: the member's.
        transport: the member's own.
        open_board: goes to the LAN's board.
        members: returns the members to search for.
        on_found: called with a member that has new addresses.
    """

    def __init__(
        self,
        context: NodeContext,
        transport: OpenedTransport,
        open_board: OpenBoard,
        members: Callable[[], Sequence[MemberId]],
        on_found: Callable[[MemberId], None],
    ) -> None:
        self._me = me = context.me
        self._entropy = context.surroundings.entropy
        self._clock = context.loop.clock
        self._engine = context.loop.engine
        self._members, self._on_found = members, on_found
        self._transport = transport.real
        self._open_board = open_board
        self._is_loopback = is_loopback = transport.is_on_loopback
        self._announcements = AnnouncementListener(me, self._entry_keys, members, allow_loopback=is_loopback)
        self._tried: dict[MemberId, float] = {}
        self._due: set[MemberId] = set()

    def _entry_keys(self) -> tuple[bytes, ...]:
        return tuple(each.entry_key for each in self._engine.with_peers(lambda peers, _: peers.secrets))

    def addresses_of(self, member: MemberId) -> tuple[Address, ...]:
        """Where the LAN says that a member is."""
        return self._announcements.addresses_of(member)

    async def run(self) -> NoReturn:
        """Look, for as long as the member lives."""
        while True:
            await self._until_missing()
            board = self._open_board(lan_side(self._transport), self._entropy)
            try:
                await self._look(board)
            finally:
                await board.aclose()
                self._announcements.counters.update(board.counters)

    async def _until_missing(self) -> None:
        since = self._clock()
        while self._clock() - since < MISSING_S:
            await trio.sleep(LOOK_S)
            if not self._is_somebody_missing():
                since = self._clock()

    def _is_somebody_missing(self) -> bool:
        return not all(self._engine.is_connected(member) for member in self._members())

    async def _look(self, board: Board) -> None:
        posted: tuple[object, ...] = ()
        looked_at = -math.inf
        calm_since = self._clock()
        while self._clock() - calm_since < CALM_S:
            now = self._clock()
            if now - looked_at >= FRESH_S:
                looked_at = now
                posted = self._post(board, posted)
            for note in board.take():
                self._take(note.get(KEY, b""), now)
            self._try(now)
            if self._is_somebody_missing():
                calm_since = now
            await trio.sleep(READ_S)

    def _post(self, board: Board, posted: tuple[object, ...]) -> tuple[object, ...]:
        near = [
            each for each in self._transport.local_addresses if is_near(each, allow_loopback=self._is_loopback)
        ]
        entry_key = self._entry_keys()[0]
        if near and posted != (entry_key, near):
            random = self._entropy(RANDOM_SIZE)
            board.post({KEY: announcement(entry_key, self._me, near, random)})
        return entry_key, near

    def _take(self, said: bytes, now: float) -> None:
        self._announcements.forget_others()
        member = self._announcements.heard(said, now)
        if member is not None and not self._engine.is_connected(member):
            self._due.add(member)

    def _try(self, now: float) -> None:
        """Shake hands where the news says; news that comes too fast waits."""
        ready = {member for member in self._due if now - self._tried.get(member, -math.inf) >= TRY_EVERY_S}
        self._due -= ready
        for member in sorted(ready):
            self._tried[member] = now
            self._on_found(member)

    @property
    def dropped(self) -> Counter[str]:
        """Announcements that were not taken, by reason."""
        return self._announcements.counters


def lan_side(transport: Transport) -> str:
    """The IPv4 address that is used on the LAN: the member's own, or "0.0.0.0" for all."""
    bound = transport.address.ip if isinstance(transport, UdpTransport) else ""
    if bound in ("::1", "127.0.0.1"):
        return "127.0.0.1"
    return "0.0.0.0" if not bound or ":" in bound else bound  # noqa: S104  # the word for "all"
