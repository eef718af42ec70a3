"""A member process that is controlled with JSON lines: `python -m tests.tools.benchmarks.worker OPTIONS`.

The worker times its own commits and requests. All timestamps are seconds on CLOCK_MONOTONIC, which all processes
on a computer share.

With `--baseline`, this module imports another revision of the library, such as the previous release. It must
therefore use only names that both revisions have.
"""

import cProfile
import io
import json
import math
import os
import pstats
import resource
import sys
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import psutil
import trio

import failover
from failover.net.addresses import Address
from tests.support.instrumentation import known_commitment
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.machine import Store, command

CHUNK = 128
"""The most commands that `do_throughput` proposes before it yields to the event loop."""
ALLOCATION_STEP = 1 << 20


class CountingTransport(failover.UdpTransport):
    """A UDP transport that counts the payload bytes it sends."""

    sent = 0

    def send(self, data: bytes, address: Address) -> None:
        """See `Transport.send`."""
        self.sent += len(data)
        super().send(data, address)


class Worker:
    """Runs one member and executes the benchmark's requests, each with the `do_` method of the same name."""

    def __init__(self, options: dict[str, Any]) -> None:
        self.options = options
        self.machine = Store()
        self.transport = CountingTransport("127.0.0.1") if options.get("counting") else None
        self.member: failover.Member
        self.tenure: tuple[failover.Host, trio.Nursery] | None = None
        self.replies: list[tuple[float, float]] = []
        """The send time and reply time of each request that `do_watch` has completed."""
        self.watching = trio.CancelScope()
        self.allocated: list[bytes] = []
        self.profile = cProfile.Profile()
        self.heard: list[tuple[float, failover.Event]] = []

    async def run(self) -> None:
        """Open the member, and respond to requests until stdin closes."""
        settings = failover.Settings.from_toml(self.options.get("settings", ""))
        if link := self.options.get("link"):
            settings = replace(settings, net=failover.NetSettings.emulating(link, seed=os.getpid()))
        opening = failover.open_member(
            self.machine,
            storage=self.options.get("storage"),
            ticket=self.options.get("ticket"),
            create=self.options.get("create", False),
            name=self.options.get("name", "member"),
            bind=self.options.get("bind", "127.0.0.1"),
            serve=self.serve,
            settings=settings,
            transport=self.transport,
        )
        began = time.monotonic()
        async with opening as self.member, trio.open_nursery() as nursery:
            say(0, opened_s=time.monotonic() - began, id=self.member.id.hex())
            nursery.start_soon(self.hear)
            await self.listen(nursery)
            nursery.cancel_scope.cancel()

    async def serve(self, host: failover.Host) -> None:
        """Act as the server function: propose every request, and provide a nursery for jobs that need the host."""
        async with trio.open_nursery() as nursery:
            self.tenure = (host, nursery)
            try:
                async for request in host.requests():
                    await request.propose()
            finally:
                self.tenure = None

    async def hear(self) -> None:
        """Record the member's events and log them to stderr, which is shown if this worker fails."""
        async for event in self.member.events():
            moment = time.monotonic()
            self.heard.append((moment, event))
            print(f"{moment:.4f} {event}", file=sys.stderr, flush=True)

    async def listen(self, nursery: trio.Nursery) -> None:
        """Read requests from stdin, and execute each in its own task."""
        held = b""
        async with trio.lowlevel.FdStream(os.dup(sys.stdin.fileno())) as stream:
            async for data in stream:
                *lines, held = (held + data).split(b"\n")
                for line in lines:
                    nursery.start_soon(self.carry_out, json.loads(line))

    async def carry_out(self, question: dict[str, Any]) -> None:
        """Execute one request and send its response. An exception becomes an error response."""
        number, do = question.pop("number"), question.pop("do")
        try:
            answer = await getattr(self, f"do_{do}")(**question)
        except Exception as error:
            say(number, error=f"{do}: {type(error).__name__}: {error}")
        else:
            say(number, **answer)

    async def run_as_host(self, job: Callable[[failover.Host], Awaitable[dict[str, Any]]]) -> dict[str, Any]:
        """Run `job` inside the server function and return its result."""
        if self.tenure is None:
            raise failover.NotHost("this worker is not the host")
        host, nursery = self.tenure
        done, answer = trio.Event(), {"problem": "this worker lost the host role"}

        async def run() -> None:
            nonlocal answer
            try:
                answer = await job(host)
            except failover.FailoverError as error:
                answer = {"problem": str(error)}
            finally:
                done.set()

        nursery.start_soon(run)
        await done.wait()
        if "problem" in answer:
            raise RuntimeError(f"{answer['problem']}; last events: {self.heard[-3:]}")
        return answer

    # --- request handlers ---

    async def do_status(self) -> dict[str, Any]:
        """Return this member's status and its view of the membership."""
        status = self.member.status()
        return {
            "id": status.member.hex(),
            "is_host": self.member.is_host,
            "term": status.term,
            "host": status.host.hex() if status.host else None,
            "applied": status.applied_index,
            "snapshot": status.snapshot_index,
            "count": self.machine.count,
            "keys": len(self.machine.data),
            "dropped": dict(status.dropped),
            "commitment": known_commitment(self.member),
            "survives": status.failures_survived,
            "members": {m.member.hex(): [m.kind, m.is_connected] for m in status.members},
        }

    async def do_invite(self, uses: int) -> dict[str, Any]:
        """Create a ticket."""
        return {"ticket": await self.member.invite(uses=uses)}

    async def do_remove(self, member: str) -> dict[str, Any]:
        """Remove a member from the cluster."""
        await self.member.remove(failover.MemberId(bytes.fromhex(member)))
        return {}

    async def do_hand_over(self, to: str | None = None) -> dict[str, Any]:
        """Hand the host role to the member `to`, or to any suitable member."""
        moment = time.monotonic()
        await self.member.hand_over(failover.MemberId(bytes.fromhex(to)) if to else None)
        return {"moment": moment}

    async def do_usage(self) -> dict[str, Any]:
        """Return this process's total CPU seconds, total bytes sent and current resident memory."""
        usage = resource.getrusage(resource.RUSAGE_SELF)
        return {
            "moment": time.monotonic(),
            "cpu_s": usage.ru_utime + usage.ru_stime,
            "sent": self.transport.sent if self.transport else 0,
            "memory": psutil.Process().memory_info().rss,
        }

    async def do_commit_latency(
        self, count: int, size: int, every_s: float = 0.0, seconds: float = math.inf
    ) -> dict[str, Any]:
        """Time up to `count` sequential commits, one every `every_s` if it is set, and stop after `seconds`."""

        async def job(host: failover.Host) -> dict[str, Any]:
            moments, took, next_at = [], [], time.monotonic()
            until = next_at + seconds
            for number in range(count):
                if time.monotonic() > until:
                    break
                if every_s:
                    next_at += every_s
                    await trio.sleep(max(0.0, next_at - time.monotonic()))
                began = time.monotonic()
                await host.commit(command(number, size))
                moments.append(began)
                took.append(time.monotonic() - began)
            return {"took": took, "moments": moments}

        return await self.run_as_host(job)

    async def do_throughput(self, count: int, size: int, window: int) -> dict[str, Any]:
        """Propose `count` commands with up to `window` in flight, and time them until the last is applied
        locally.
        """

        async def job(host: failover.Host) -> dict[str, Any]:
            machine, first = self.machine, self.machine.count
            commands = [command(number, size) for number in range(100)]
            began, sent = time.monotonic(), 0
            while machine.count - first < count:
                room = min(window - (sent - (machine.count - first)), count - sent, CHUNK)
                for number in range(sent, sent + room):
                    host.propose(commands[number % 100])
                sent += room
                if room > 0:
                    await trio.lowlevel.checkpoint()
                else:
                    await machine.moved.wait()
            return {"seconds": time.monotonic() - began}

        return await self.run_as_host(job)

    async def do_ballast(self, count: int, size: int) -> dict[str, Any]:
        """Enlarge the state by committing `count` values of `size` bytes under distinct keys."""

        async def job(host: failover.Host) -> dict[str, Any]:
            for number in range(count):
                await host.commit((b"ballast %d=" % number).ljust(size, b"y"))
            return {}

        return await self.run_as_host(job)

    async def do_request_latency(self, count: int, size: int) -> dict[str, Any]:
        """Time `count` sequential requests from this member."""
        took = []
        for number in range(count):
            began = time.monotonic()
            await self.member.request(command(number, size))
            took.append(time.monotonic() - began)
        return {"took": took}

    async def do_watch(self, size: int, most_s: float) -> dict[str, Any]:
        """Send one request after another until `do_unwatch` is called or `most_s` has passed."""
        self.replies.clear()
        number = 0
        with trio.move_on_after(most_s) as self.watching:
            while True:
                began = time.monotonic()
                await self.member.request(command(number, size))
                self.replies.append((began, time.monotonic()))
                number += 1
        return {}

    async def do_watched(self, since: float) -> dict[str, Any]:
        """Return the times of the requests answered after `since`, and discard older ones. The loop keeps
        running.
        """
        found = [reply for reply in self.replies if reply[1] > since]
        self.replies = found
        return {"replies": found}

    async def do_taken_over(self, since: float) -> dict[str, Any]:
        """Return when this member campaigned, won and became host after `since`, or an empty dict if it has
        not.
        """
        heard = [(at, event) for at, event in self.heard if at > since]
        won = next(((at, event) for at, event in heard if isinstance(event, failover.HostChanged)), None)
        hosts = next((at for at, event in heard if isinstance(event, failover.BecomeHost)), None)
        if won is None or hosts is None:
            return {}
        stood = won[0] - won[1].election_ms / 1_000
        return {"stood": stood, "won": won[0], "hosts": hosts, "cause": won[1].cause}

    async def do_unwatch(self) -> dict[str, Any]:
        """Stop the request loop of `do_watch`."""
        self.watching.cancel()
        return {}

    async def do_profile(self, on: bool, lines: int = 25, order: str = "tottime") -> dict[str, Any]:
        """Start profiling this process, or stop and return the report."""
        if on:
            self.profile = cProfile.Profile()
            self.profile.enable()
            return {}
        self.profile.disable()
        text = io.StringIO()
        pstats.Stats(self.profile, stream=text).strip_dirs().sort_stats(order).print_stats(lines)
        return {"text": text.getvalue()}

    async def do_allocate(self, size: int) -> dict[str, Any]:
        """Allocate `size` bytes, in steps that are short enough for the host to keep its lease."""
        for _ in range(size // ALLOCATION_STEP):
            self.allocated.append(b"x" * ALLOCATION_STEP)
            await trio.lowlevel.checkpoint()
        return {}

    async def do_sleep(self, seconds: float) -> dict[str, Any]:
        """Sleep for `seconds`."""
        await trio.sleep(seconds)
        return {}


def say(number: int, **values: Any) -> None:
    """Write one response line to stdout."""
    sys.stdout.write(json.dumps({"number": number, **values}) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    die_with_parent()
    trio.run(Worker(json.loads(sys.argv[1])).run)
