"""In the server's process: converts between the world and its sealed form, and paces the saves."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, NoReturn

from failover import WrongVersion
from failover.hosting.game import game_class
from failover.hosting.period import INTERVAL_S
from failover.hosting.replies import Batch, SaveReply
from failover.hosting.script.messages import Save
from failover.logs import player_logger
from failover.rooms import Reply, tryout
from failover.rooms.rules.model import model_of
from failover.rooms.threads.worker import Worker
from failover.worlds import LiveWorld, SavedWorld, new_codec, new_observer, seal, unseal_untrusted
from failover.worlds.annotated.conversion import Mismatch
from failover.worlds.failures import describe

log = player_logger()

Migrate = Callable[[Any, int], Any]


class Converter:
    """Holds the game's classes. In the player's process, a world is only bytes."""

    def __init__(self, state_types: Sequence[object], version: int, migrate: Migrate | None) -> None:
        game = game_class("server", state_types=state_types, version=version)
        self.codec = new_codec(replace(model_of(game, is_live=True), name="attach"))
        self.live = LiveWorld(self.codec, new_observer(self.codec, samples=tryout.is_tryout()))
        self._version = version
        self._migrate = migrate

    def seal(self, data: bytes) -> bytes:
        """Return the sealed form of what `live` has captured."""
        return seal(SavedWorld(data, self.codec.shape, self.codec.record_constants(data), self._version))

    def fit(self, sealed: bytes, *, is_from_peer: bool, on_drop: Callable[[str], None]) -> bytes | None:
        """Return a world that `live` can restore, or None in a new game. Raises WrongVersion."""
        saved = None
        try:
            saved = unseal_untrusted(sealed, is_from_peer=is_from_peer)
            if saved is None:
                return None
            if saved.version < self._version and self._migrate is not None:
                return self.codec.capture(self.codec.migrate(saved, self._converting(saved.version), on_drop))
            if saved.shape == self.codec.shape:
                return saved.data
            return self.codec.capture(self.codec.restore(saved, on_drop))
        except Mismatch as error:
            raise self._misfit(saved.version if saved else self._version, error) from None

    def _converting(self, version: int) -> Callable[[Any], Any]:
        def convert(world: Any) -> Any:
            assert self._migrate is not None
            try:
                converted = self._migrate(world, version)
            except Exception as error:
                log.exception("migrate raised an exception")
                raise self._misfit(version, f"migrate raised {describe(error)}") from error
            return world if converted is None else converted

        return convert

    def _misfit(self, version: int, problem: object) -> WrongVersion:
        if version == self._version:
            remedy = (
                "Install the release that the other players have, or if you have edited the game, pass "
                f"version={version + 1} to share_hosting and migrate to attach."
            )
        elif self._migrate is None:
            remedy = "Pass migrate to attach, to convert it."
        else:
            remedy = "Correct migrate."
        return WrongVersion(
            f"The saved world, from version {version} of the game, does not fit version {self._version}: "
            f"{problem}. {remedy} The saved game is unchanged."
        )


class SaveQueue:
    """Sends one save at a time, and lets each newer one replace the one that waits. It is thread-safe."""

    def __init__(self, send: Callable[[Save], None], seal: Callable[[bytes], bytes], callbacks: Worker) -> None:
        self._send = send
        self._seal = seal
        self._callbacks = callbacks
        self._changed = threading.Condition()
        self._sending = threading.Lock()
        """Keeps the saves in order, without making `add` wait for a large one to be sent."""
        self._latest = b""
        self._waiting: Batch | None = None
        self._in_flight: dict[int, Batch] = {}
        """By `Save.number`. There are several only after `flush`."""
        self._number = 0
        self._is_urgent = False

    def add(self, data: bytes) -> Reply[None]:
        """Queue a captured world."""
        with self._changed:
            if data != self._latest:
                self._latest = data
                if self._waiting is None:
                    self._waiting = Batch()
                    self._changed.notify()
            pending = self._waiting or self._in_flight.get(self._number)
            batch = pending or Batch()
            reply = SaveReply(batch, self._hurry, 0, self._callbacks)
            batch.add(reply)
        if pending is None:
            reply.set_result(None)
        return reply

    def confirm(self, number: int) -> None:
        """Complete the replies up to a `Save.number`."""
        with self._changed:
            batches = [self._in_flight.pop(each) for each in list(self._in_flight) if each <= number]
            self._changed.notify()
        for batch in batches:
            for reply in batch.take_replies():
                reply.set_result(None)

    def flush(self) -> None:
        """Send the waiting save, if there is one."""
        with self._sending:
            with self._changed:
                if self._waiting is None:
                    return
                self._number += 1
                self._in_flight[self._number] = self._waiting
                self._waiting = None
                self._is_urgent = False
                data = self._latest
            self._send(Save(self._number, self._seal(data)))

    def run(self) -> NoReturn:
        """Send each save when it is due."""
        due_at = 0.0
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._waiting and not self._in_flight)
                self._changed.wait_for(lambda: self._is_urgent, due_at - time.monotonic())
            due_at = time.monotonic() + INTERVAL_S
            self.flush()

    def _hurry(self, batch: Batch) -> None:
        with self._changed:
            if batch is self._waiting and not self._is_urgent:
                self._is_urgent = True
                self._changed.notify()
