"""The transition function of the model checker: applies one action to a cluster state to produce the next state.

A cluster state is a single integer, packed from the IDs of interned parts that many states share: each member's
state (`freezing.py`), the messages in flight to each member, and the history that the checks need. The real core
therefore computes each step from each member state only once, however many cluster states contain it.

A sent message stays in the network, and can be delivered at any later time, any number of times, or never. This
one rule models loss, delay, reordering and duplication. A message is discarded once it can have no effect: a
response when its receiver has durably moved to a later term, and any other message when its sender has as well.
"""

from dataclasses import replace
from typing import NamedTuple

from failover.ids import MemberId, Term
from failover.raft.effects import HardState
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Entry,
    HeartbeatResponse,
    Message,
    PeerCommitment,
    PreVoteResponse,
    VoteResponse,
)
from tests.simulation.model_checker.support.checks import History, MemberView, check
from tests.simulation.model_checker.support.freezing import Freezer
from tests.simulation.model_checker.support.member import Do, ExitNotice, Member, Receive, Sent
from tests.simulation.model_checker.support.model import TICK_S, Model

WIDTH = 24
"""Number of bits that each part occupies in a packed state."""
MASK = (1 << WIDTH) - 1

StateParts = list[int]
"""An unpacked state, as IDs of interned parts: [member 0, inbox 0, member 1, inbox 1, ..., history]."""

ANSWERS = (HeartbeatResponse, AppendResponse)
VOTE_ANSWERS = (PreVoteResponse, VoteResponse)


class Step(NamedTuple):
    """The effect of one action on one member, which does not depend on the state of the other members."""

    after: int
    sent: tuple[tuple[int, int], ...]
    """(index of the receiving member, ID of the `Receive` action) for each datagram sent."""
    began: Term | None
    broken: str | None


class Cluster:
    """The state space of one model, computed lazily and cached."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.names = model.members
        self.freezer = Freezer()
        self.seen: list[MemberView] = []
        """The view that the checks use, indexed by member state ID."""
        self._states: list[bytes] = []
        self._state_numbers: dict[bytes, int] = {}
        self._steps: list[dict[int, Step | None]] = []
        self.actions: list[Receive | Do] = []
        self._action_numbers: dict[Receive | Do, int] = {}
        self.inboxes: list[tuple[int, ...]] = []
        self._inbox_numbers: dict[tuple[int, ...], int] = {}
        self._living: dict[tuple[int, int, tuple[int, ...]], int] = {}
        self.histories: list[History] = []
        self._history_numbers: dict[History, int] = {}
        self.kinds = tuple(model.budget)
        self.by_itself = {what: self.action(Do(what)) for what in ("time", "tick", "write", "unwind")}
        self._rationed = self._rationed_actions()
        self._time = self.by_itself["time"]
        self.rounds_before: tuple[Term, int] | None = None
        """The first host's term, and the number of heartbeat rounds that it had sent before the search began."""

    # --- states and their parts ---

    def first(self, rates: tuple[float, ...]) -> int:
        """Return the state of a newly created cluster without a leader, whose clocks run at the given rates."""
        voters = frozenset(self.model.voters)
        founding = Entry(1, Term(1), b"", Membership(voters=voters, witnesses=frozenset(self.model.witnesses)))  # type: ignore[arg-type]
        hard_state = HardState(Term(1), None, self.model.timing.promise_ceiling_first_s)
        parts: StateParts = []
        for me, rate in zip(self.names, rates, strict=True):
            member = Member(me, rate * TICK_S, hard_state, (founding,))
            member.start(self.model)
            if self.model.asks_long:
                member.act(Do("ask", (1.0,)), self.model)
            member.core.take_effects(0.0)
            parts += [self._state_number(member), self.inbox(())]
        budget = tuple(self.model.budget.values())
        return self.together([*parts, self.history(History((), (), ((founding, Term(1)),), budget, 0))])

    def together(self, parts: StateParts) -> int:
        """Pack the parts into a single integer."""
        number = 0
        for part in reversed(parts):
            number = number << WIDTH | part
        return number

    def apart(self, state: int) -> StateParts:
        """Unpack a state into its parts."""
        return [state >> WIDTH * place & MASK for place in range(2 * len(self.names) + 1)]

    def member(self, number: int, after_s: float = 0.0) -> Member:
        """Rebuild a live member from a member state ID, with its clock advanced by `after_s`."""
        member: Member = self.freezer.thaw(self._states[number], after_s)
        return member

    def action(self, action: Receive | Do) -> int:
        """Intern an action and return its ID."""
        number = self._action_numbers.setdefault(action, len(self.actions))
        if number == len(self.actions):
            self.actions.append(action)
        return number

    def _rationed_actions(self) -> dict[str, tuple[int, ...]]:
        model = self.model
        choices: dict[str, list[tuple[object, ...]]] = {
            "hand over": [(to,) for to in model.hand_over_to],
            "change": list(model.changes),
            "ask": [(0.0,), (1.0,)],
        }
        return {
            kind: tuple(self.action(Do(kind, arguments)) for arguments in choices.get(kind, [()]))
            for kind in self.kinds
        }

    def _state_number(self, member: Member) -> int:
        frozen = self.freezer.freeze(member)
        number = self._state_numbers.setdefault(frozen, len(self._states))
        if number == len(self._states):
            self._states.append(frozen)
            self._steps.append({})
            self.seen.append(MemberView.of(member))
            assert number < MASK
        return number

    def inbox(self, messages: tuple[int, ...]) -> int:
        """Intern the messages in flight to one member, and return the inbox's ID."""
        number = self._inbox_numbers.setdefault(messages, len(self.inboxes))
        if number == len(self.inboxes):
            self.inboxes.append(messages)
            assert number < MASK
        return number

    def history(self, history: History) -> int:
        """Intern a history and return its ID."""
        number = self._history_numbers.setdefault(history, len(self.histories))
        if number == len(self.histories):
            self.histories.append(history)
        return number

    # --- enabled actions and their results ---

    def possible(self, parts: StateParts) -> list[tuple[int, int]]:
        """Return every enabled action as (member index, action ID). The index is -1 for the passage of time."""
        found = [(-1, self._time)]
        budget = self.histories[parts[-1]].budget
        for place in range(len(self.names)):
            seen = self.seen[parts[2 * place]]
            found += [(place, message) for message in self.inboxes[parts[2 * place + 1]]]
            if seen.leads or self.names[place] not in self.model.passive:
                found += [(place, self.by_itself[what]) for what in seen.own]
            elif "write" in seen.own:
                found.append((place, self.by_itself["write"]))
            for kind, left in zip(self.kinds, budget, strict=True):
                if left and self._may(kind, seen, self.names[place], left):
                    found += [(place, action) for action in self._rationed[kind]]
        return found

    def _may(self, kind: str, seen: MemberView, name: MemberId, left: int) -> bool:
        if kind == "crash":
            order = self.model.crash_order
            return name == order[-left] if order else name in self.model.crashing
        if kind == "forge":
            return True
        return seen.is_host if kind == "propose" else seen.leads is not None

    def after(self, parts: StateParts, place: int, action: int) -> tuple[StateParts, str | None] | None:
        """Apply an action, and return the next state's parts and the violated guarantee, if any.

        Returns None if the action changes nothing or leads outside the model's bounds.
        """
        if place < 0:
            return self._time_passes(parts)
        before = parts[2 * place]
        steps = self._steps[before]
        step = steps[action] if action in steps else self._first_time(before, action)
        if step is None:
            return None
        result = parts.copy()
        result[2 * place] = step.after
        for to, message in step.sent:
            inbox = self.inboxes[result[2 * to + 1]]
            if message not in inbox:
                result[2 * to + 1] = self.inbox(tuple(sorted((*inbox, message))))
        was, now = self.seen[before], self.seen[step.after]
        if step.sent or was.durable_term != now.durable_term:
            self._forget_messages(result)
        history = self.histories[parts[-1]]
        new, broken = check(self, result, place, was, step.began, history)
        if type(done := self.actions[action]) is Do and done.what in self._rationed:
            new = new.spent(self.kinds.index(done.what))
        if new is not history:
            result[-1] = self.history(new)
        if result == parts:
            return None
        return result, step.broken or broken

    def _first_time(self, before: int, action: int) -> Step | None:
        """Compute a step by running the real core, and cache the result."""
        member, done = self.member(before), self.actions[action]
        try:
            outcome = member.act(done, self.model)
        except AssertionError as error:
            step: Step | None = Step(before, (), None, f"an assertion in the core failed: {error!r}")
        else:
            sent = self._datagrams(member.me, outcome.sent)
            after = self._state_number(member)
            seen = self.seen[after]
            is_outside = seen.term > self.model.term_max or seen.rounds > self._rounds_max(seen.term)
            is_nothing = after == before and not sent and outcome.began is None and outcome.broken is None
            step = None if is_outside or is_nothing else Step(after, sent, outcome.began, outcome.broken)
        self._steps[before][action] = step
        return step

    def _rounds_max(self, term: Term) -> int:
        if self.rounds_before is None or self.rounds_before[0] != term:
            return self.model.rounds_max
        return self.rounds_before[1] + self.model.rounds_more

    def _datagrams(self, sender: MemberId, sent: list[Sent]) -> tuple[tuple[int, int], ...]:
        """Group the sent messages into datagrams, and return (receiver index, `Receive` ID) for each."""
        for_each: dict[int, list[Message]] = {}
        for to, message in sent:
            if to in self.names:
                for_each.setdefault(self.names.index(to), []).append(_rounded(message))
        return tuple(
            (to, self.action(Receive(sender, tuple(datagram))))
            for to, messages in for_each.items()
            for datagram in ([messages] if self.model.bundled else dict.fromkeys((each,) for each in messages))
        )

    def _time_passes(self, parts: StateParts) -> tuple[StateParts, str | None] | None:
        history = self.histories[parts[-1]]
        if self.model.ticks_max is not None and history.ticks >= self.model.ticks_max:
            return None
        result = parts.copy()
        for place in range(0, len(parts) - 1, 2):
            before = parts[place]
            steps = self._steps[before]
            step = steps.get(self._time)
            if step is None:
                member = self.member(before, self.member(before).tick_s)
                member.forget()
                step = steps[self._time] = Step(self._state_number(member), (), None, None)
            result[place] = step.after
        if result == parts:
            return None
        if self.model.ticks_max is not None:
            result[-1] = self.history(history._replace(ticks=history.ticks + 1))
        return result, None

    def _forget_messages(self, parts: StateParts) -> None:
        terms = tuple(self.seen[parts[2 * place]].durable_term for place in range(len(self.names)))
        for place in range(len(self.names)):
            key = (parts[2 * place + 1], place, terms)
            living = self._living.get(key)
            if living is None:
                kept = tuple(m for m in self.inboxes[key[0]] if self._matters(m, place, terms))
                living = self._living[key] = self.inbox(kept)
            parts[2 * place + 1] = living

    def _matters(self, number: int, place: int, terms: tuple[int, ...]) -> bool:
        action = self.actions[number]
        assert isinstance(action, Receive)
        sender = self.names.index(action.sender)
        return any(_matters(message, terms[place], terms[sender]) for message in action.messages)


def _matters(message: Message | ExitNotice, receivers_term: int, senders_term: int) -> bool:
    if isinstance(message, ExitNotice):
        return True  # it is sent in the clear, so it can be replayed forever
    if isinstance(message, PeerCommitment):
        return True  # it is valid in every term
    if isinstance(message, ANSWERS):
        return message.term >= receivers_term
    if isinstance(message, VOTE_ANSWERS):
        return max(message.term, message.request_term) >= receivers_term
    return message.term >= min(receivers_term, senders_term)


def _rounded(message: Message) -> Message:
    """Round the message's durations, so that floating-point error does not create distinct states."""
    if isinstance(message, PeerCommitment):
        return replace(message, term=Term(0))  # the receiver ignores the term
    if isinstance(message, VOTE_ANSWERS):
        return replace(message, retry_after_s=round(message.retry_after_s, 6))
    if isinstance(message, HeartbeatResponse):
        return replace(message, promise_s=round(message.promise_s, 6))
    return message
