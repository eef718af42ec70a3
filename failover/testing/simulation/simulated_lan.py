"""Simulated mDNS discovery.

Each published record reaches every process, except where the network link from the publisher is cut.
"""

from collections import Counter
from collections.abc import Callable

import trio

from failover.net.lan.mdns import DISCOVERED_MAX, TxtRecord
from failover.testing.simulation.simulated_network import Network


class SimulatedLan:
    """A simulated LAN that delivers mDNS records between all computers."""

    def __init__(self, network: Network) -> None:
        self.posted = 0
        """Number of mDNS records that have been published."""
        self.boards: list[SimulatedBoard] = []
        self._network = network

    def open_for(self, computer: int) -> Callable[[str, Callable[[int], bytes]], SimulatedBoard]:
        """Return a function that opens a simulated mDNS endpoint on `computer`.

        A simulated member calls that function instead of opening real mDNS sockets (see
        `Surroundings.open_mdns`).
        """

        def open_mdns(bind: str, entropy: Callable[[int], bytes]) -> SimulatedBoard:
            board = SimulatedBoard(self, computer)
            self.boards.append(board)
            for other in self.boards:
                if other.note:
                    self.carry(other, board)
            return board

        return open_mdns

    def carry(self, sender: SimulatedBoard, reader: SimulatedBoard) -> None:
        """Deliver the sender's current record to the reader, unless their link is cut."""
        if (sender.computer, reader.computer) not in self._network.cut:
            reader.received = [*reader.received, sender.note][-DISCOVERED_MAX:]


class SimulatedBoard:
    """One process's simulated mDNS endpoint."""

    def __init__(self, lan: SimulatedLan, computer: int) -> None:
        self.computer = computer
        self.note: TxtRecord = {}
        self.received: list[TxtRecord] = []
        self.counters: Counter[str] = Counter()
        self._lan = lan

    def post(self, note: TxtRecord) -> None:
        """Publish an mDNS TXT record to all processes on the simulated LAN."""
        self.note = note
        self._lan.posted += 1
        for reader in self._lan.boards:
            self._lan.carry(self, reader)

    def take(self) -> list[TxtRecord]:
        """Return the records received since the last call."""
        taken, self.received = self.received, []
        return taken

    async def aclose(self) -> None:
        """Remove this endpoint from the LAN."""
        if self in self._lan.boards:
            self._lan.boards.remove(self)
        with trio.CancelScope(shield=True):
            await trio.lowlevel.checkpoint()
