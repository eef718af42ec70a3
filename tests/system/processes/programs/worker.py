"""Runs one member in its own process, for tests that kill, pause or partition it.

The test sends commands on standard input and reads replies from standard output, one JSON object per line. The
worker appends each acknowledged request to a journal before reporting it. It timestamps events in the `wake`
callback with CLOCK_BOOTTIME, which includes suspended time and is shared by all processes on the computer.
"""

import hashlib
import json
import os
import signal
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import trio

import failover
from failover.ids import MemberId
from failover.raft.core import Core
from failover.raft.messages import Heartbeat, Message
from tests.support.instrumentation import known_commitment
from tests.system.support.parentage import die_with_parent


class Ledger:
    """A state machine that counts how often each command was applied, and hashes the commands in order."""

    def __init__(self, poison: bool = False) -> None:
        self.counts: dict[str, int] = {}
        self.order = hashlib.sha256()
        self._poison = poison

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply a command, and reply with the number of times that it has been applied."""
        if self._poison and command == b"poison":
            raise ValueError("poisoned")
        text = command.decode()
        self.counts[text] = self.counts.get(text, 0) + 1
        self.order = hashlib.sha256(self.order.digest() + command)
        return b"%d" % self.counts[text]

    def view(self) -> int:
        """Return the number of distinct commands."""
        return len(self.counts)

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the counts and the digest, from which a restored copy continues the hash chain."""
        return iter([json.dumps([self.counts, self.digest().hex()]).encode()])

    def restore(self, chunks: Iterable[bytes]) -> None:
        self.counts, digest = json.loads(b"".join(chunks))
        self.order = _Resumed(bytes.fromhex(digest))

    def digest(self) -> bytes:
        """Return a hash that matches only after the same commands in the same order."""
        return self.order.digest()


class _Resumed:
    """Stands in for a hash object after a restore, when only its digest is known."""

    def __init__(self, digest: bytes) -> None:
        self._digest = digest

    def digest(self) -> bytes:
        return self._digest


class Worker:
    """Runs a member and executes the test's commands. The method `do_NAME` handles the command `NAME`."""

    clock: trio.abc.Clock | None = None
    """The trio clock for the whole process, or None for the default."""
    surroundings: failover.Surroundings | None = None
    """The environment to inject into the member, or None for the real one."""

    def __init__(self, options: dict[str, Any]) -> None:
        self.options = options
        self.machine: failover.StateMachine = Ledger(options.get("poison", False))
        self.member: failover.Member | None = None
        self.host: failover.Host | None = None
        """The most recent `Host`, kept even after this member has stopped hosting."""
        self.fault: str | None = None
        self.fault_called = trio.Event()
        self.events: list[dict[str, Any]] = []
        self.load = trio.CancelScope()
        self.load_accepted, self.loaded = trio.Event(), trio.Event()
        self.heartbeats: list[float] = []
        if options.get("hearing"):
            self.hear_heartbeats()
        self.journal = Path(options["folder_"]) / f"{options['name'].replace(' ', '-')}.journal"

    async def run(self) -> None:
        """Open the member, and handle commands until standard input closes or SIGTERM arrives."""
        opening = failover.open_member(
            self.machine,
            storage=self.storage(),
            ticket=self.options.get("ticket"),
            create=self.options.get("create", False),
            name=self.options["name"],
            bind=self.options.get("bind", "127.0.0.1"),
            port=self.options.get("port", 0),
            addresses=self.options.get("addresses", ()),
            relay=self.options.get("relay"),
            serve=self.serve,
            settings=failover.Settings.from_toml(self.options.get("settings", "")),
            wake=self.hear,
            surroundings=self.surroundings,
        )
        began = time.monotonic()
        async with opening as self.member, trio.open_nursery() as nursery:
            self.hear()
            say(0, opened_s=time.monotonic() - began, id=self.member.id.hex(), port=self.member.address.port)
            if threading.current_thread() is threading.main_thread():
                nursery.start_soon(self.obey_signals, nursery.cancel_scope)
            nursery.start_soon(self.live)
            await self.listen(nursery)
            nursery.cancel_scope.cancel()

    async def live(self) -> None:
        """Run background work while the member is open. Subclasses override this."""

    def storage(self) -> failover.Storage | str | None:
        """Return the storage path, or with `dies_at`, an open file that crashes before that SQL
        statement.
        """
        path, dies_at = self.options.get("storage"), self.options.get("dies_at")
        if path is None or dies_at is None:
            return path
        count = 0

        def about_to(statement: str) -> None:
            nonlocal count
            count += 1
            if count == dies_at:
                os.kill(os.getpid(), signal.SIGKILL)

        storage = failover.SqliteStorage(path)
        storage._connection().set_trace_callback(about_to)
        return storage

    async def obey_signals(self, scope: trio.CancelScope) -> None:
        """Close the member on SIGTERM. SIGINT keeps Python's default handler, which raises KeyboardInterrupt."""
        with trio.open_signal_receiver(signal.SIGTERM) as signals:
            async for _ in signals:
                scope.cancel()

    def hear_heartbeats(self) -> None:
        """Patch the Raft core to record the arrival time of every heartbeat."""
        receive = Core.receive

        def noting(core: Core, sender: MemberId, message: Message, now: float) -> None:
            if isinstance(message, Heartbeat):
                self.heartbeats.append(time.monotonic())
            receive(core, sender, message, now)

        Core.receive = noting  # type: ignore[method-assign]

    def hear(self) -> None:
        """Record the member's pending events with a timestamp."""
        now = time.clock_gettime(time.CLOCK_BOOTTIME)
        for event in self.member.poll() if self.member is not None else ():
            told: dict[str, Any] = {"at": now, "kind": type(event).__name__}
            for name in event.__slots__:
                value = getattr(event, name)
                told[name] = value.hex() if isinstance(value, bytes) else repr(value)
            self.events.append(told)

    async def serve(self, host: failover.Host) -> None:
        """Propose every request, until the test injects a fault."""
        self.host = host
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.go_wrong)
            if self.options.get("alive"):
                nursery.start_soon(self.say_that_it_lives, host)
            async for request in host.requests():
                if self.fault == "hang":
                    await trio.sleep_forever()
                await request.propose()

    async def say_that_it_lives(self, host: failover.Host) -> None:
        """Call `host.alive()` regularly, as a game loop would, until the test injects a hang."""
        while self.fault != "hang":
            host.alive()
            await trio.sleep(0.1)

    async def go_wrong(self) -> None:
        """Raise inside the server function when the test injects the fault `raise`."""
        await self.fault_called.wait()
        if self.fault == "raise":
            self.fault, self.fault_called = None, trio.Event()
            raise RuntimeError("the server function has had enough")

    async def listen(self, nursery: trio.Nursery) -> None:
        """Read commands from standard input, and run each one in its own task."""
        held = b""
        async with trio.lowlevel.FdStream(os.dup(sys.stdin.fileno())) as stream:
            async for data in stream:
                *lines, held = (held + data).split(b"\n")
                for line in lines:
                    nursery.start_soon(self.carry_out, json.loads(line))

    async def carry_out(self, question: dict[str, Any]) -> None:
        """Execute a command, and reply with its result or its error."""
        number, do = question.pop("number"), question.pop("do")
        try:
            answer = await getattr(self, f"do_{do}")(**question)
        except failover.FailoverError as error:
            say(number, refused=type(error).__name__, text=str(error))
        except Exception as error:
            say(number, error=f"{do}: {type(error).__name__}: {error}")
        else:
            say(number, **answer)

    # --- commands ---

    async def do_status(self) -> dict[str, Any]:
        """Return this member's view of the cluster."""
        assert self.member is not None
        status = self.member.status()
        return {
            "id": status.member.hex(),
            "is_host": self.member.is_host,
            "host": status.host.hex() if status.host else None,
            "term": status.term,
            "applied": status.applied_index,
            "digest": status.digest.hex(),
            "commitment": known_commitment(self.member),
            "survives": status.failures_survived,
            "public_address": status.relay and status.relay.public_address,
            "has_relay": status.relay is not None and status.relay.is_connected,
            "port": self.member.address.port,
            "dropped": dict(status.dropped),
            "members": {m.member.hex(): [m.kind, m.is_connected] for m in status.members},
            "paths": {m.member.hex(): m.link.path for m in status.members if m.link is not None},
        }

    async def do_invite(self, uses: int) -> dict[str, Any]:
        """Create a ticket."""
        assert self.member is not None
        return {"ticket": await self.member.invite(uses=uses)}

    async def do_short_code(self, uses: int) -> dict[str, Any]:
        """Open a short code."""
        assert self.member is not None
        return {"code": await self.member.short_code(uses=uses)}

    async def do_invitation(self) -> dict[str, Any]:
        """Return the cluster's newest open code, or None."""
        assert self.member is not None
        return {"code": self.member.invitation and self.member.invitation.code}

    async def do_hand_over(self, to: str | None = None) -> dict[str, Any]:
        """Transfer leadership, to the member `to` if it is given."""
        assert self.member is not None
        await self.member.hand_over(failover.MemberId(bytes.fromhex(to)) if to else None)
        return {}

    async def do_request(self, body: str, within_s: float = 20.0) -> dict[str, Any]:
        """Send a request, and append it to the journal once it is acknowledged."""
        assert self.member is not None
        reply = await self.member.request(body.encode(), within_s)
        with self.journal.open("a") as journal:
            journal.write(f"{body}\n")
        return {"reply": reply.decode(), "at": time.monotonic()}

    async def do_request_with_key(self, body: str, key: str) -> dict[str, Any]:
        """Send a request with an idempotency key, retrying until its outcome is known."""
        assert self.member is not None
        while True:
            try:
                return {"reply": (await self.member.request(body.encode(), 2.0, key=key.encode())).decode()}
            except failover.OutcomeUnknown:
                pass  # the key makes a retry safe

    async def do_load(self, prefix: str) -> dict[str, Any]:
        """Send distinct requests one at a time until `unload`. Return the send and reply time of each."""
        done, unknown, number = [], 0, 0
        self.load_accepted, self.loaded = trio.Event(), trio.Event()
        with trio.CancelScope() as self.load:
            while True:
                sent = time.monotonic()
                try:
                    answer = await self.do_request(f"{prefix} {number}")
                except failover.OutcomeUnknown, failover.NotHost:
                    unknown += 1
                else:
                    done.append((sent, answer["at"]))
                    self.load_accepted.set()
                number += 1
        self.loaded.set()
        return {"done": done, "unknown": unknown}

    async def do_unload(self) -> dict[str, Any]:
        """Stop the load, but not before one request has succeeded: an election can take a second on a busy
        computer.
        """
        await self.load_accepted.wait()
        self.load.cancel()
        await self.loaded.wait()
        return {}

    async def do_commit(self, body: str) -> dict[str, Any]:
        """Commit a command through the most recent `Host`, even if that is stale."""
        assert self.host is not None
        return {"reply": (await self.host.commit(body.encode())).decode()}

    async def do_continue_alone(self, accept_loss: bool = False) -> dict[str, Any]:
        """Continue without a quorum, and report the possible loss."""
        assert self.member is not None
        loss = await self.member.continue_alone(accept_loss=accept_loss)
        return {"entries": loss.entries, "left_behind": [member.hex() for member in loss.left_behind]}

    async def do_rejoin(self, generation: str) -> dict[str, Any]:
        """Abandon this member's generation and rejoin the given one."""
        assert self.member is not None
        self.member.rejoin(failover.Generation(bytes.fromhex(generation)))
        return {}

    async def do_look(self) -> dict[str, Any]:
        """Return all events so far, and whether this member is the host."""
        assert self.member is not None
        self.hear()
        return {"events": self.events, "is_host": self.member.is_host}

    async def do_heartbeats(self) -> dict[str, Any]:
        """Return the arrival times of heartbeats. They are recorded only with the option `hearing`."""
        return {"moments": self.heartbeats}

    async def do_counts(self) -> dict[str, Any]:
        """Return how often each command was applied."""
        assert isinstance(self.machine, Ledger)
        return {"counts": self.machine.counts}

    async def do_fault(self, kind: str) -> dict[str, Any]:
        """Inject a fault into the server function: `raise` or `hang`."""
        self.fault = kind
        self.fault_called.set()
        return {}


def say(number: int, **values: Any) -> None:
    """Send the test a reply to the command with this number. Number 0 announces that the member is open."""
    sys.stdout.write(json.dumps({"number": number, **values}) + "\n")
    sys.stdout.flush()


def main(kind: type[Worker] = Worker) -> int:
    """Run a worker. Like a real game, print a library error as one line and exit with status 1."""
    die_with_parent()
    status = 0  # `return` is not allowed inside `except*`
    try:
        worker = kind(json.loads(sys.argv[1]))
        trio.run(worker.run, clock=worker.clock)
    except* failover.FailoverError as group:
        errors: BaseException = group
        while isinstance(errors, BaseExceptionGroup):
            errors = errors.exceptions[0]
        print(f"{type(errors).__name__}: {errors}", file=sys.stderr)
        status = 1
    except* KeyboardInterrupt:
        status = 130
    return status


if __name__ == "__main__":
    sys.exit(main())
