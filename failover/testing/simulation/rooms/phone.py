"""A simulated guest, who follows docs/rooms/guest-protocol.md as the JavaScript client does.

A phone polls and calls through one gateway, and moves on to the next when a request fails. While faults are being
injected, it also goes dark, and loses connections while a request is in flight.
"""

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any
from urllib.parse import urlsplit

from failover.rooms.rules.actions import random_value
from failover.testing.checkers import Violation
from failover.testing.simulation.rooms.party import Party
from failover.testing.simulation.rooms.player import ACT_EVERY_S
from failover.testing.simulation.rooms.ports import ApiRequest

TIMEOUT_S = 4.0
RETRY_S = 0.2
DARK_PROBABILITY = 0.03
"""The probability that the screen goes dark right after the guest has had a chance to act."""
DARK_S = (0.5, 3.0, 8.0, 20.0)
"""Some of these are long enough for the room to count the guest as disconnected."""
RESET_PROBABILITY = 0.1
"""The probability that a request's connection breaks at once, although the request still arrives."""
LATE_S = (0.0, 0.0, 2.0)
"""How much later such a request arrives. It either races with its retry, or follows later calls."""

Json = dict[str, Any]
_FAILED: Json = {"status": 0}


class Phone:
    """Runs on the simulation's timers, outside any process."""

    def __init__(self, party: Party, number: int) -> None:
        self._party = party
        self._world = party.world
        self._rng = Random(party.world.rng.random())
        self.name = f"phone {number}"
        self._ip = f"10.2.0.{number + 1}"
        self._token = self._rng.randbytes(16).hex()
        self.addresses: list[str] = []
        """The gateways that this phone knows. It uses the first."""
        self.update: Json | None = None
        """The latest response that had a state, or None while the guest is not in the room."""
        self.call: Json | None = None
        """The call that has not been answered yet."""
        self._number = 0
        self._dark_until = 0.0

    def start(self) -> None:
        """Join the room, and keep playing."""
        self._join()
        self._tick()

    @property
    def _is_dark(self) -> bool:
        return self._party.has_faults and self._world.time.now < self._dark_until

    # --- joining and polling ---

    def _join(self) -> None:
        """Scan the QR code on any screen."""
        urls = [each.url for each in self._party.rooms if each.url]
        if not urls:
            self._world.time.after(RETRY_S, self._join)
            return
        url = urlsplit(self._rng.choice(urls))
        self.addresses = [url.netloc]
        self._post("join", {"name": self.name, "code": url.path[1:]}, self._on_joined)

    def _on_joined(self, response: Json) -> None:
        if response["status"] == 200:
            self._world.trace(f"{self.name} has joined")
            self._poll(wait=False)
        else:
            self._world.time.after(TIMEOUT_S, self._join)

    def _poll(self, *, wait: bool) -> None:
        known = self.update or {}
        body = {"revision": known.get("revision"), "event": known.get("event"), "wait": wait}
        self._post("poll", body, self._on_polled)

    def _on_polled(self, response: Json) -> None:
        if response["status"] == 410:
            self._world.trace(f"{self.name} is no longer in the room")
            self.update = None
            self._join()
            return
        if "state" in response:
            self.update = response
            self.addresses += [each for each in response["state"]["members"] if each not in self.addresses]
        if response["status"] == 200 and not response["is_paused"]:
            self._poll(wait=True)
        else:
            self._world.time.after(RETRY_S, partial(self._poll, wait=False))

    # --- playing ---

    def _tick(self) -> None:
        rng = self._rng
        self._world.time.after(rng.uniform(*ACT_EVERY_S), self._tick)
        if self._is_dark or not self._party.has_gathered:
            return
        if self.update is not None and self.call is None:
            self._act(self.update)
        if self._party.has_faults and rng.random() < DARK_PROBABILITY:
            seconds = rng.choice(DARK_S)
            self._dark_until = self._world.time.now + seconds
            self._world.trace(f"{self.name} goes dark for {seconds:g} s")
            self._world.happened["phone went dark"] += 1

    def _act(self, update: Json) -> None:
        """Tap Ready, or one of the buttons of the built-in page."""
        state = update["state"]
        actions = state["actions"]
        if state["phase"] != "playing":
            if state["player"]["is_ready"] and not state["notice"]:
                return
            if not actions or self._rng.random() < 0.5:
                self._start_call({"type": "ready"}, update)
                return
        if actions:
            action = self._rng.choice(actions)
            inputs = {each["name"]: self._fill_in(each) for each in action["inputs"]}
            self._world.trace(f"{self.name} taps {action['label']!r} with {inputs}")
            move = {"move": action["move"], "preset": action["preset"], "arguments": inputs}
            self._start_call({"type": "move", "match": state["match"], **move}, update)

    def _fill_in(self, field: Json) -> object:
        values = field.get("choices", ())
        if "min" in field:
            values = range(field["min"], field["max"] + 1)
        return random_value(field["kind"], values, self._rng)

    def _start_call(self, fields: Json, update: Json) -> None:
        self._number += 1
        call_id = f"call {self._number} of {self.name}"
        self.call = fields | {"number": self._number, "id": call_id, "basis": update["basis"]}
        self._post("call", self.call, self._on_answered)

    def _on_answered(self, response: Json) -> None:
        call = self.call
        assert call is not None
        if response["status"] == 409:  # only a second tab could cause this
            raise Violation(f"{call['id']} was refused: {response['error']}")
        if response["status"] not in (200, 410):
            self._post("call", call, self._on_answered)
            return
        self.call = None
        if call["type"] == "move" and response["status"] == 200 and response["rejected"] is None:
            self._party.ledger.confirmed.add(call["id"])
            self._world.happened["guest's move confirmed"] += 1

    # --- the network ---

    def _post(self, path: str, body: Json, on_response: Callable[[Json], None]) -> None:
        """Send a request once the screen is on. `on_response` is called once, with status 0 after a failure."""
        time = self._world.time
        if self._is_dark:
            time.after(RETRY_S, partial(self._post, path, body, on_response))
            return
        address = self.addresses[0]
        is_finished = False

        def finish(response: Json) -> None:
            nonlocal is_finished
            if not is_finished:
                is_finished = True
                on_response(self._received(address, response))

        def respond(response: Json) -> None:
            time.after(self._latency(), partial(finish, response))

        def arrive() -> None:
            if gateway := self._party.ports.gateways.get(address):
                gateway(ApiRequest(self._ip, path, body | {"token": self._token}, respond))
            else:
                time.after(RETRY_S, partial(finish, _FAILED))

        if self._party.has_faults and self._rng.random() < RESET_PROBABILITY:
            time.after(self._latency() + self._rng.choice(LATE_S), arrive)
            time.after(0.0, partial(finish, _FAILED))
        else:
            time.after(self._latency(), arrive)
            time.after(TIMEOUT_S, partial(finish, _FAILED))

    def _received(self, address: str, response: Json) -> Json:
        """Return what the page gets of a response, and move on from a gateway that is of no use."""
        if response["status"] == 400:
            raise Violation(f"a request of {self.name} was refused: {response['error']}")
        if self._is_dark:
            response = _FAILED
        is_useless = response["status"] in (0, 503) or response.get("is_paused")
        if is_useless and self.addresses[0] == address:
            self.addresses.append(self.addresses.pop(0))
        return response

    def _latency(self) -> float:
        return self._rng.uniform(*self._world.network.link.delay_s)
