"""Runs a real `failover relay` and a cluster whose members join by internet code, each in its own namespace."""

import http.client
import sys
from collections.abc import Sequence
from contextlib import closing
from itertools import combinations_with_replacement
from pathlib import Path
from typing import Any

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.homes import Home, Place, Router
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster
from tests.system.support.program import Program

KINDS = {
    "cone": lambda: Home(Router.CONE),
    "symmetric": lambda: Home(Router.RANDOM),
    "double": lambda: Home(Router.CONE, carrier=Router.CONE),
    "cone*2": lambda: Home(Router.CONE, members=2),
    "symmetric*2": lambda: Home(Router.RANDOM, members=2),
    "double*2": lambda: Home(Router.CONE, members=2, carrier=Router.CONE),
}
_SINGLE = ("cone", "symmetric", "double")
MIXES = [*combinations_with_replacement(_SINGLE, 3), *((f"{a}*2", b) for a in _SINGLE for b in _SINGLE)]
"""Every mix of three homes with one player each, and of one home with two players and one with a third."""


class RelayProcess:
    """A `failover relay` process. Leaving the `with` block kills it."""

    def __init__(self, prefix: Sequence[str] = (), *arguments: str) -> None:
        self._command = [*prefix, sys.executable, "-c", "from failover.cli.main import main; main()", "relay"]
        self._command += arguments
        self.start()

    def start(self) -> None:
        """Start the process and wait until it is listening."""
        process = self.process = Program(*self._command, cwd=ROOT)
        wait_for(lambda: process.poll_line("listening on UDP") or process.poll() is not None, "the relay")
        if process.returncode is not None:
            self.kill()
            raise RuntimeError(f"the relay did not start: {process.output.splitlines()}")
        self.port = int(process.expect(r"listening on UDP[^;]*:(\d+);")[1])

    def kill(self) -> None:
        self.process.kill()

    def __enter__(self) -> RelayProcess:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()


def read_metrics(address: str) -> dict[str, float]:
    """Fetch a relay's Prometheus metrics from IP:PORT."""
    with closing(http.client.HTTPConnection(address, timeout=DEADLINE_S)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    samples = (line.rpartition(" ") for line in lines if not line.startswith("#"))
    return {name: float(value) for name, _, value in samples}


class CodeCluster(Cluster):
    """A cluster with one member in each of `places`. All but the first join with the same internet code."""

    def __init__(self, places: Sequence[Place], relay: str, folder: Path, **options: Any) -> None:
        self.place_of: dict[Child, Place] = {}
        self._next_place = places[0]
        options |= {"worker": "tests.system.processes.programs.worker", "folder_": str(folder), "relay": relay}
        next_place = iter(lambda: {"prefix": self._next_place.prefix, "bind": "::"}, None)
        super().__init__(1, folder, places=next_place, **options)
        try:
            self.place_of[self.members[0]] = places[0]
            self.code = self.members[0].ask("short_code", uses=16)["code"]
            for place in places[1:]:
                self.join_at(place)
            self.wait_until_complete()
        except BaseException:
            self.close()
            raise

    def join_at(self, place: Place) -> Child:
        """Start a new member that joins with the code."""
        self._next_place = place
        member = self._start(ticket=self.code)
        self.place_of[member] = place
        return member

    def bring_back(self, dead: Child) -> Child:
        """Restart an exited member in its namespace, with neither the code nor the relay's name."""
        self.forget_member(dead)
        self._next_place = self.place_of.pop(dead)
        member = self._start(storage=self._storages[dead], relay=None)
        self.place_of[member] = self._next_place
        return member

    def paths(self) -> dict[tuple[Place, Place], str]:
        """Return the kind of path from each member's place to each other member's place."""
        reports = {member: member.ask("status")["paths"] for member in self.members}
        return {
            (self.place_of[one], self.place_of[other]): reports[one].get(self.ids[other], "")
            for one in self.members
            for other in self.members
            if one is not other
        }

    def wait_for_best_paths(self) -> None:
        """Wait until every path is direct if hole punching can work, and relayed otherwise."""
        self.wait_for(
            lambda: all(kind == best_path(*pair) for pair, kind in self.paths().items()),
            "some members do not have the best possible path",
        )


def best_path(one: Place, other: Place) -> str:
    """Return the best kind of path that is possible between two places behind NATs."""
    if one.home is other.home:
        return "lan"
    return "relayed" if one.home.is_symmetric or other.home.is_symmetric else "direct"
