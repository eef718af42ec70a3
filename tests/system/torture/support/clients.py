"""Clients that perform random register operations, one at a time, and record each call and its result.

Each client has its own seeded RNG. An operation that gets no definite response is recorded as unknown.
"""

import json
import random
from collections.abc import Awaitable, Callable
from typing import Any

import trio

import failover
from tests.system.torture.support.clocks import true_ns
from tests.system.torture.support.records import Notes
from tests.system.torture.support.registers import View

KEYS = 5
KEYS_CHANGE_NS = 20_000_000_000
"""How often clients move to a fresh set of keys. An unknown outcome then slows the checker only for that set."""
REST_MAX_S = 0.15
TIMEOUT_S = (0.3, 1.0, 4.0)

Way = Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]
"""Performs an operation and returns its result (`out`) and log position (`place`). Library errors propagate."""


class Client:
    """Performs operations, recording each call before it starts and its result after it returns."""

    def __init__(self, name: str, notes: Notes, dice: random.Random) -> None:
        self._name, self._notes, self._dice = name, notes, dice
        self._number = 0
        self._seen: dict[str, str | None] = {}
        """The latest value that this client has seen for each key."""
        self._newest = ""
        """The key of this client's last successful operation."""

    async def play(self, change: Way, look: Way, until: Callable[[], bool]) -> None:
        """Perform operations until `until()` is true. `change` goes through the log; `look` reads local state."""
        while not until():
            await trio.sleep(self._dice.random() * REST_MAX_S)
            asked = self.draw()
            is_look = asked["op"] == "r" and self._dice.random() < 0.7
            await self.ask(asked, "local" if is_look else "log", look if is_look else change)

    def draw(self) -> dict[str, Any]:
        """Generate a random operation."""
        key = f"{true_ns() // KEYS_CHANGE_NS}.{self._dice.randrange(KEYS)}"
        mine = f"{self._name}.{self._number}"
        match self._dice.choice(["r", "r", "w", "cas"]):
            case "r":
                return {"op": "r", "key": key}
            case "w":
                return {"op": "w", "key": key, "arg": mine}
        # Usually compare against the value seen last, so that some compare-and-sets succeed.
        key = self._newest if self._newest and self._dice.random() < 0.8 else key
        return {"op": "cas", "key": key, "arg": self._seen.get(key), "arg2": mine}

    async def ask(self, asked: dict[str, Any], via: str, way: Way) -> bool:
        """Perform one operation, and return True if it definitely succeeded.

        If this is canceled, the history contains a call without a return.
        """
        me = {"client": self._name, "number": self._number}
        self._number += 1
        self._notes.add(**me, **asked, via=via, call=true_ns())
        try:
            heard = await way(me | asked)
        except (failover.NotHost, failover.Refused, failover.Closed) as error:
            self._notes.add(**me, ok=False, ret=true_ns())
            if isinstance(error, failover.Closed):
                raise  # the test never closes members, so this one failed and its process must report it
            return False
        except failover.OutcomeUnknown:
            self._notes.add(**me, ok=False, unknown=True, ret=true_ns())
            return False
        self._notes.add(**me, ok=True, out=heard["out"], place=heard["place"], ret=true_ns())
        self._remember(asked, heard["out"])
        return True

    def _remember(self, asked: dict[str, Any], out: str | bool | None) -> None:
        self._newest = asked["key"]
        if asked["op"] == "cas":
            self._seen[asked["key"]] = asked["arg2"] if out else None
        else:
            self._seen[asked["key"]] = asked.get("arg", out)

    def timeout_s(self) -> float:
        """Return a random timeout for the next operation."""
        return self._dice.choice(TIMEOUT_S)


def changes_of(member: failover.Member, client: Client) -> Way:
    """Return a function that performs operations as requests to the current host."""

    async def change(asked: dict[str, Any]) -> dict[str, Any]:
        heard: dict[str, Any] = json.loads(await member.request(json.dumps(asked).encode(), client.timeout_s()))
        if "refused" in heard:
            raise failover.Refused(heard["refused"])
        return heard

    return change


def looks_of(member: failover.Member, client: Client) -> Way:
    """Return a function that reads the local state after a read barrier."""

    async def look(asked: dict[str, Any]) -> dict[str, Any]:
        with trio.move_on_after(client.timeout_s()):
            await member.read_barrier()
            return seen(member.state, asked)
        raise failover.OutcomeUnknown("no answer in time")

    return look


def commits_of(host: failover.Host) -> Way:
    """Return a function that commits operations directly on the host."""

    async def change(asked: dict[str, Any]) -> dict[str, Any]:
        command = json.dumps(asked | {"term": host.epoch.term}).encode()
        heard: dict[str, Any] = json.loads(await host.commit(command))
        if "refused" in heard:
            raise failover.Refused(heard["refused"])
        return heard

    return change


def lease_looks_of(host: failover.Host) -> Way:
    """Return a function that reads the host's state under its lease, without a round trip."""

    async def look(asked: dict[str, Any]) -> dict[str, Any]:
        return seen(host.state, asked)

    return look


def seen(state: object, asked: dict[str, Any]) -> dict[str, Any]:
    """Read a key from a view. The read is ordered between the view's last entry and the next one."""
    assert isinstance(state, View)
    return {"out": state.values.get(asked["key"]), "place": state.index + 0.5}
