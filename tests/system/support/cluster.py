"""Starts and controls a cluster of worker processes for benchmarks and tests."""

from collections.abc import Callable, Iterator
from itertools import count, repeat
from pathlib import Path
from types import TracebackType
from typing import Any

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, TimedOut, wait_for
from tests.system.support.children import Child, ChildFailed

WORKER = "tests.tools.benchmarks.worker"
VOTERS_MAX = 5


def voters_among(members: int) -> int:
    """Return the number of voters in a healthy cluster of this size. It is odd for three or more members."""
    return members if members < 3 else min(members, VOTERS_MAX) - 1 | 1


class Cluster:
    """A cluster with one process per member. Leaving the `with` block kills all of them."""

    def __init__(
        self,
        size: int,
        folder: Path | None,
        *,
        worker: str = WORKER,
        root: Path = ROOT,
        places: Iterator[dict[str, Any]] | None = None,
        **options: Any,
    ) -> None:
        """Start the members and wait until the cluster has the expected number of voters.

        Args:
            size: The number of members.
            folder: The directory for the storage files, or None for in-memory storage.
            worker: The module that each member process runs.
            root: The source tree whose library the members import.
            places: The command `prefix`, `bind` address and any further `options` of each member, or None to run
                all on loopback.
            options: Options that are passed to every worker.
        """
        self.size = size
        self.ready_s = DEADLINE_S
        """The timeout for opening a member. Raise it to transfer a large state over a slow link."""
        self.members: list[Child] = []
        self.ids: dict[Child, str] = {}
        self.opened_s: dict[Child, float] = {}
        """The seconds that `open_member` took for each member. For a joiner, this includes receiving the state."""
        self._folder, self._worker, self._root = folder, worker, root
        self._options = options
        self._places = places or repeat({"prefix": (), "bind": "127.0.0.1"})
        self._storages: dict[Child, str | None] = {}
        self._names = count(1)
        try:
            founder = self._start(create=True)
            self.wait_for(lambda: founder.ask("status")["is_host"], "the first member is not the host")
            if size > 1:
                ticket = founder.ask("invite", uses=size)["ticket"]
                for _ in range(size - 1):
                    self._start(ticket=ticket)
            self.wait_until_complete()
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Cluster:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Kill all member processes."""
        for member in self.members:
            member.__exit__(None, None, None)
        self.members.clear()

    @property
    def host(self) -> Child:
        """The current host. Waits until exactly one member reports that it is the host."""
        found: list[Child] = []

        def look() -> bool:
            found[:] = [member for member in self.members if member.ask("status")["is_host"]]
            return len(found) == 1

        self.wait_for(look, "there is no single host")
        return found[0]

    @property
    def others(self) -> list[Child]:
        """All members except the host."""
        host = self.host
        return [member for member in self.members if member is not host]

    def join(self, **options: Any) -> Child:
        """Start a new member that joins with a fresh ticket, and return it."""
        return self._start(ticket=self.members[0].ask("invite", uses=1)["ticket"], **options)

    def forget_member(self, dead: Child) -> None:
        """Stop tracking a member whose process has exited."""
        self.members.remove(dead)

    def bring_back(self, dead: Child) -> Child:
        """Restart an exited member from its storage file. With in-memory storage, replace it with a new member."""
        self.forget_member(dead)
        storage = self._storages[dead]
        if storage is not None:
            return self._start(storage=storage)
        new = self.join()
        self.members[0].ask("remove", member=self.ids[dead])
        return new

    def make_host(self, member: Child) -> None:
        """Hand over to `member` unless it is the host. On a busy computer, the host may have changed since
        startup.
        """

        def look() -> bool:
            host = self.host
            if host is not member:
                host.ask("hand_over", to=self.ids[member])
            return host is member

        self.wait_for(look, f"{member.name} is not the host")

    def wait_until_complete(self) -> None:
        """Wait until all members are connected and agree on the host and the applied index, and enough of them
        vote.

        A change of voters must also have finished, because the old voters are still needed during joint consensus.
        """
        ids = {self.ids[member] for member in self.members}

        def look() -> bool:
            status = self.host.ask("status")
            others = [member.ask("status") for member in self.members]
            voters = [kind for kind, connected in status["members"].values() if kind == "voter" and connected]
            return (
                set(status["members"]) == ids
                and len(voters) == voters_among(len(ids))
                and status["survives"] == (len(voters) - 1) // 2
                and all(connected for _, connected in status["members"].values())
                and len({other["applied"] for other in others}) == 1
                and len({other["host"] for other in others}) == 1
            )

        self.wait_for(look, "the cluster has not converged")

    def wait_until_watched(self) -> Child:
        """Wait until every member could verify the host's exit notice, and return the host."""

        def is_watched() -> bool:
            commitments = {member.ask("status")["commitment"] for member in self.members}
            return len(commitments) == 1 and None not in commitments

        self.wait_for(is_watched, "not every member knows the host's exit commitment")
        return self.host

    def wait_for(self, condition: Callable[[], bool], complaint: str, seconds: float = DEADLINE_S) -> None:
        """Poll `condition` until it is true. Raises ChildFailed with `complaint` if `seconds` pass first."""
        try:
            wait_for(condition, seconds=seconds)
        except TimedOut:
            raise ChildFailed(f"{complaint} after {seconds:g} s") from None

    def _start(self, *, storage: str | None = None, **options: Any) -> Child:
        name = f"member {next(self._names)}"
        if storage is None and self._folder is not None:
            storage = str(self._folder / f"{name.replace(' ', '-')}.db")
        place = next(self._places)
        options = self._options | {"bind": place["bind"]} | place.get("options", {}) | options
        options |= {"name": name, "storage": storage}
        member = Child(self._worker, options, place["prefix"], self._root)
        self.members.append(member)
        self._storages[member] = storage
        opened = member.wait(0, self.ready_s)
        self.ids[member] = opened["id"]
        self.opened_s[member] = opened["opened_s"]
        return member
