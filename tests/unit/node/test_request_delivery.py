"""Tests the client and host sides of requests while messages are delayed, lost, duplicated and reordered.

The test runs the real `RequestClient`, `ServerRunner` and `Replica` under a series of hosts. Each host inherits a
random prefix of its predecessor's uncommitted entries. Random fakes replace the network, the Raft core and the
server function. Each caller's outcome is then compared with what was actually applied.
"""

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
import trio
from trio.testing import MockClock

import failover
from failover.ids import LogIndex, MemberId, Term
from failover.messages import Answer
from failover.node.hosting.server_runner import ServerRunner
from failover.node.requests import client
from failover.node.requests.client import RequestClient
from failover.node.requests.host_session import HostSession, Request
from failover.raft.effects import StopReason
from failover.raft.messages import Entry
from failover.raft.status import Role
from failover.state.deduplication import OUTSTANDING_MAX, IdempotencyTable
from failover.state.log_records import RECORDS
from failover.state.replica import Replica
from failover.testing.simulation.trio_runs import deterministic_runs
from tests.support.tally import A, context_of, new_replica
from tests.support.tiers import long_after

TERMS = 12
CALLS = 150
SEEDS = 12


class OneHost:
    """The host side of one member during one term."""

    def __init__(self, world: Edges, term: int) -> None:
        self.world = world
        self.replica, self.machine = world.replica_of_committed()
        self.uncommitted: list[Entry] = []
        view = SimpleNamespace(term=Term(term), role=Role.LEADER, fitness_handover=None)
        engine = SimpleNamespace(view=view, lease=(Term(term), float("inf")))
        loop = SimpleNamespace(engine=engine, clock=trio.current_time, propose=self.append)
        loop.send = lambda _, answer: world.later(lambda: world.requests.on_answer(self.me, answer))
        self.me = MemberId(bytes([term]) * 32)
        context: Any = context_of(me=self.me, loop=loop, replica=self.replica)
        context.lifecycle = Mock()
        self.hosting = ServerRunner(context, Mock(), Mock(), Mock(), None, Mock())
        self.hosting.begin(Term(term))
        assert self.hosting.session is not None
        self.session = self.hosting.session
        self.taken: list[Request] = []

    def append(self, command: bytes, *_: object) -> LogIndex | None:
        """Append a proposal as the Raft core would, but occasionally reject it as if the backlog were full."""
        if self.world.dice.random() < 0.05:
            return None
        entry = Entry(LogIndex(len(self.world.committed) + 2 + len(self.uncommitted)), self.term, command)
        self.uncommitted.append(entry)
        return entry.index

    @property
    def term(self) -> Term:
        return self.session.epoch.term

    def serve(self) -> None:
        """Take the queued requests, and randomly propose, refuse, defer or drop each one."""
        dice = self.world.dice
        while self.session.queue:
            self.taken.append(self.session.queue.popleft())
        for request in list(self.taken):
            what = dice.choice(("propose", "propose", "propose", "refuse", "later", "forget"))
            if what == "propose" and self.session.propose(request.body, request) is None:
                continue
            if what == "refuse":
                request.refuse("no")
            if what != "later":
                self.taken.remove(request)

    def commit_some(self, upto: int) -> None:
        """Commit the first `upto` uncommitted entries, and apply them on the host and later on the client."""
        for entry in self.uncommitted[:upto]:
            self.world.committed.append(entry)
            reply = self.replica.apply(entry)
            if self.hosting.session is not None:
                self.session.answer(RECORDS.decode_untrusted(entry.command).caller, reply)
            self.world.later(lambda entry=entry: self.world.asker_applies(entry))
        del self.uncommitted[:upto]

    def end(self) -> None:
        """Stop hosting. A random prefix of the uncommitted entries reaches the next host, and the rest is lost."""
        self.hosting.stop(StopReason.LEASE_LOST)
        self.commit_some(self.world.dice.randint(0, len(self.uncommitted)))
        self.uncommitted.clear()


@dataclass
class Edges:
    """The whole simulation, which runs in one trio event loop with a virtual clock."""

    dice: random.Random
    nursery: trio.Nursery
    committed: list[Entry] = field(default_factory=list)
    asked: set[bytes] = field(default_factory=set)
    """The request bodies that were sent to a host at least once."""
    calling: Counter[bytes] = field(default_factory=Counter)
    """The number of calls in flight for each body."""
    begun: Counter[bytes] = field(default_factory=Counter)
    """The number of calls started so far for each body."""
    last_word: dict[bytes, object] = field(default_factory=dict)
    """The outcome of the latest call for each body, unless it overlapped another call for that body."""
    heard: dict[bytes, list[object]] = field(default_factory=dict)
    session: int = 0

    def __post_init__(self) -> None:
        self.asker, _ = new_replica()
        self.hosts: list[OneHost] = []
        self.next_life()

    def next_life(self) -> None:
        """Start or restart the client with a new session."""
        self.session += 1
        context: Any = context_of(me=A, loop=SimpleNamespace(send=self.send))
        self.requests = RequestClient(context, self.session)

    def replica_of_committed(self) -> tuple[Replica, Any]:
        replica, machine = new_replica()
        for entry in self.committed:
            replica.apply(entry)
        return replica, machine

    def later(self, action: Any, longest_s: float = 1.0) -> None:
        """Run `action` after a random and sometimes very long delay. It may also run twice or not at all."""

        async def wait_and_act(seconds: float) -> None:
            await trio.sleep(seconds)
            action()

        for _ in range(self.dice.choice((0, 1, 1, 1, 1, 1, 2))):
            seconds = self.dice.choice((0.0, 0.01, 0.1, longest_s)) * self.dice.random()
            self.nursery.start_soon(wait_and_act, seconds)

    def send(self, host: MemberId, ask: Any) -> None:
        self.asked.add(ask.body)
        self.later(lambda: [each.hosting.on_request(A, ask) for each in self.hosts if each.me == host], 20.0)

    def asker_applies(self, entry: Entry) -> None:
        """Apply the committed entries up to `entry` on the client, in log order even if notifications are
        reordered.
        """
        while self.asker.applied_index < entry.index:
            next_entry = self.committed[self.asker.applied_index - 1]
            if (reply := self.asker.apply(next_entry)) is not None:
                self.requests.on_applied(RECORDS.decode_untrusted(next_entry.command).caller, reply)

    async def call(self, body: bytes, key: bytes | None) -> None:
        """Make one application call, which may be cancelled or time out."""
        await trio.sleep(
            self.dice.choice((10.0, self.dice.uniform(0, 60)))
        )  # half of the calls start together, which exceeds the concurrency limit
        timeout_s = self.dice.choice((0.05, 1.0, 30.0))
        self.begun[body] += 1
        is_alone, number = not self.calling[body], self.begun[body]
        self.calling[body] += 1
        self.last_word.pop(body, None)
        outcome: object = "cancelled"
        with trio.move_on_after(self.dice.choice((0.02, 0.5, 5.0, 1e9, 1e9, 1e9))):
            outcome = await self.outcome(body, key, timeout_s)
        self.heard.setdefault(body, []).append(outcome)
        self.calling[body] -= 1
        if is_alone and number == self.begun[body]:
            self.last_word[body] = outcome

    async def outcome(self, body: bytes, key: bytes | None, timeout_s: float) -> object:
        try:
            return await self.requests.request(body, timeout_s=timeout_s, key=key)
        except failover.FailoverError as error:
            return type(error)

    async def change_hosts(self) -> None:
        """Run one host per term, sometimes with a gap without a host in between."""
        for term in range(1, TERMS + 1):
            self.requests.set_host(None, Term(term))
            await trio.sleep(self.dice.choice((0.0, 0.2, 3.0)))
            host = OneHost(self, term)
            self.hosts.append(host)
            self.later(lambda host=host: self.know(host))
            ends = trio.current_time() + self.dice.uniform(0.1, 12.0)
            while trio.current_time() < ends:
                await trio.sleep(self.dice.uniform(0, 0.05))
                self.know(host) if self.dice.random() < 0.05 else None
                host.serve()
                host.commit_some(self.dice.randint(0, len(host.uncommitted)))
            host.end()

    def know(self, host: OneHost) -> None:
        """Notify the client of `host`, unless it has stopped hosting."""
        if host is self.hosts[-1] and host.hosting.session is not None:
            self.requests.set_host(host.me, host.term)


def play(seed: int, *, closes: bool) -> Edges:
    """Run the simulation to completion and return it. The same seed reproduces the same run."""
    dice = random.Random(seed)
    with deterministic_runs(dice):
        return trio.run(partial(live, dice, closes), clock=MockClock(autojump_threshold=0))


async def live(dice: random.Random, closes: bool) -> Edges:
    async with trio.open_nursery() as nursery:
        world = Edges(dice, nursery)
        nursery.start_soon(world.change_hosts)
        keys = {b"%d" % number: b"%04d" % number for number in range(CALLS) if number % 3 == 0}
        for number in range(CALLS):
            body = b"%d" % number
            for _ in range(1 + 2 * (number % 6 == 0)):  # some keys are used by several calls, which may overlap
                nursery.start_soon(world.call, body, keys.get(body))
        if closes:
            await trio.sleep(dice.uniform(5, 40))
            world.requests.close()
            world.next_life()
            for body, key in keys.items():
                nursery.start_soon(world.call, body, key)
    return world


def check(world: Edges) -> Counter[str]:
    """Check each caller's outcome against what was applied, and return the count of each kind of outcome."""
    _, machine = world.replica_of_committed()
    done, seen = Counter(machine.items), Counter[str]()
    assert set(done.values()) <= {1}, "a request was applied twice"
    for body, outcomes in world.heard.items():
        replies = {outcome for outcome in outcomes if isinstance(outcome, bytes)}
        assert len(replies) <= 1, "a request got two different replies"
        if world.last_word.get(body) is failover.Refused:  # regardless of earlier calls with the same key
            assert done[body.decode()] == 0, "a request was applied although its last call was refused"
        for outcome in outcomes:
            what = "reply" if isinstance(outcome, bytes) else getattr(outcome, "__name__", str(outcome))
            seen[what] += 1
            if what == "reply":
                assert machine.items[int(outcome) - 1] == body.decode()  # type: ignore[call-overload]
            elif what == "OutcomeUnknown":
                assert body in world.asked, "a request that was never sent must not have an unknown outcome"
            elif len(outcomes) == 1 and what in ("Refused", "NotHost", "Closed"):
                assert done[body.decode()] == 0, f"a request was applied although it raised {what}"
            else:
                assert what in ("cancelled", "Refused", "NotHost", "Closed")
    assert not world.requests._pending
    assert world.requests._slots.value == OUTSTANDING_MAX
    return seen


@pytest.mark.slow
@pytest.mark.parametrize("closes", [False, True])
@pytest.mark.parametrize("seed", long_after(2, range(SEEDS)))
def test_each_callers_outcome_matches_what_was_applied(seed, closes):
    seen = check(play(seed, closes=closes))
    assert seen["reply"] > 20
    assert seen["OutcomeUnknown"]
    assert seen["Refused"]
    assert seen["cancelled"]


def keys_are_forgotten(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(IdempotencyTable, "add", lambda self, member, mark, reply: None)


def refusals_are_forgotten(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(HostSession, "refuse", forgetful(HostSession.refuse))


def an_earlier_host_may_refuse(patch: pytest.MonkeyPatch) -> None:
    answered = RequestClient.on_answer

    def believing(self: RequestClient, sender: MemberId, answer: Answer) -> None:
        for pending in self._pending.values():
            pending.asked_term = Term(0)
        answered(self, sender, answer)

    patch.setattr(RequestClient, "on_answer", believing)


def giving_up_always_means_unknown(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(client, "NotHost", failover.OutcomeUnknown)


BUGS = (
    keys_are_forgotten,
    refusals_are_forgotten,
    an_earlier_host_may_refuse,
    giving_up_always_means_unknown,
)


@pytest.mark.slow
@pytest.mark.parametrize("plant", BUGS, ids=lambda plant: plant.__name__)
def test_an_injected_bug_is_detected(plant: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch):
    plant(monkeypatch)
    with pytest.raises(AssertionError):
        for seed in range(SEEDS):
            check(play(seed, closes=True))


def forgetful(refuse: Any) -> Any:
    """Wrap `HostSession.refuse` so that the host forgets its refusals."""

    def refuse_and_forget(self: HostSession, caller: Any, reason: str) -> None:
        refuse(self, caller, reason)
        self._refused.clear()

    return refuse_and_forget
