"""`failover.testing.simulate` from a game developer's perspective, including the docs example and Hexhold."""

import random
import re
from collections import Counter
from contextlib import suppress

import pytest
import trio

import failover
import failover.testing
from demo_game.play.host_function import Pace, server
from demo_game.play.player import Player, next_request
from demo_game.table.commands import Accepted, Option, Order, SetOption, decode_reply_untrusted, encode_order
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase
from failover.testing import FaultKind, Faults, Violation
from tests.support.paths import ROOT

GUIDE = ROOT / "docs" / "low-level" / "testing.md"


def test_the_example_in_the_docs_runs_unmodified(capsys):
    example, checked, _ = re.findall(r"```python\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    exec(example + checked, {})
    printed = capsys.readouterr().out
    assert printed.startswith("3 runs passed, ") and printed.endswith("a coin\n")


class Sum:
    """A state machine that sums the lengths of its commands."""

    def __init__(self):
        self.number = 0

    def apply(self, command, context):
        self.number += len(command)
        return b"%d" % self.number

    def view(self):
        return self.number

    def snapshot(self):
        return iter([b"%d" % self.number])

    def restore(self, chunks):
        self.number = int(b"".join(chunks))

    def digest(self):
        return b"%16d" % self.number


async def add(member, rng):
    while True:
        await trio.sleep(rng.uniform(0.05, 0.5))
        with suppress(failover.OutcomeUnknown, failover.NotHost):
            await member.request(b"." * rng.randrange(1, 9), timeout=5.0)


class Forgetful(Sum):
    """A state machine that loses its state when it restores a snapshot."""

    def restore(self, chunks):
        self.number = 0


class Moody(Sum):
    """A nondeterministic state machine."""

    def apply(self, command, context):
        self.number += random.choice((1, 2))
        return b""


def test_a_broken_restore_is_detected_and_reported_with_a_replay_line():
    timing = failover.Timing(snapshot_entries=20, kept_entries=0)
    faults = Faults(every_s=0.5).without(FaultKind.LEAVE, FaultKind.REMOVE)
    with pytest.raises(Violation) as raised:
        failover.testing.simulate(
            Forgetful, play=add, settings=failover.Settings(timing=timing), faults=faults, seconds=20
        )
    assert re.search("differs from that of the other members|produced different replies", str(raised.value))
    *_, line = str(raised.value).splitlines()
    assert line.startswith("failover.testing.simulate(Forgetful, play=add, ") and line.endswith(", trace=print)")
    given = {"failover": failover, "Forgetful": Forgetful, "add": add, "print": lambda line: None}
    with pytest.raises(Violation) as again:
        eval(line, given)
    assert str(again.value) == str(raised.value)


@pytest.mark.parametrize("settings", [None, failover.Settings.wired(), failover.Settings.steady()])
def test_the_replay_code_works_with_lambdas_settings_and_faults(settings):
    def check(machine):
        raise AssertionError

    with pytest.raises(Violation, match=r"check raised AssertionError at test_simulate.py:\d+: raise") as raised:
        failover.testing.simulate(
            lambda: Sum(),  # noqa: PLW0108
            play=lambda member, rng: add(member, rng),  # noqa: PLW0108
            check=check,
            settings=settings,
            faults=Faults.draw(3).without(FaultKind.JOIN),
            seconds=4 / 3,
            seeds=[3],
        )
    explanation, _, code = str(raised.value).partition("replace your call with:\n")
    with pytest.raises(Violation) as again:
        exec(code, {"Sum": Sum, "add": add, "check": check, "print": lambda line: None})
    assert str(again.value).startswith(explanation)


def test_a_stall_reports_the_exception_that_caused_it():
    async def serve(host):
        raise KeyError("typo")

    with pytest.raises(Violation, match=r"(?s)did not start hosting.*latest error was KeyError on member 0"):
        failover.testing.simulate(Sum, serve=serve, seeds=[0])


def test_a_state_machine_that_is_not_deterministic_is_found():
    with pytest.raises(Violation, match=r"the state of .* differs from that of the other members"):
        failover.testing.simulate(Moody, play=add, seconds=10)


def test_two_runs_that_differ_are_a_violation():
    async def play(member, rng):
        await trio.sleep(random.random())
        await member.request(b".")

    with pytest.raises(Violation, match="two runs of seed 0 differ"):
        failover.testing.simulate(Sum, play=play, faults=Faults.none(), seconds=2, seeds=[0])


def test_an_exception_in_the_play_function_is_a_violation():
    async def play(member, rng):
        await member.request(b"")

    with pytest.raises(Violation, match="UsageError: a request must be 1 to"):
        failover.testing.simulate(Sum, play=play, faults=Faults.none(), seconds=2, seeds=[0])


def test_the_check_function_receives_the_final_state_machines():
    def fails(machine):
        assert machine.number > 10_000, "too little was added"

    with pytest.raises(Violation, match="too little was added"):
        failover.testing.simulate(Sum, play=add, check=fails, faults=Faults.none(), seconds=2, seeds=[0])


def test_without_faults_the_host_never_changes():
    report = failover.testing.simulate(Sum, play=add, members=3, faults=Faults.none(), seconds=5, seeds=range(2))
    assert (report.runs, report.host_sessions) == (2, 2)
    assert report.committed > 2 * 3 * 5
    assert "QuorumLost" not in report.counts


# --- the demo game ---


SEATS, TURN_S = 3, 10


class Evening:
    """A Hexhold workload that records which orders were accepted, and the log indexes that applied them."""

    def __init__(self) -> None:
        self.accepted: Counter[bytes] = Counter()
        self.carried_out: dict[bytes, set[int]] = {}
        self.furthest = 0
        self._serial = 0

    def machine(self) -> Hexhold:
        machine = Hexhold()
        apply = machine.apply

        def noted(command: bytes, context: failover.Context) -> bytes:
            reply = apply(command, context)
            if context.sender is not None and isinstance(decode_reply_untrusted(reply), Accepted):
                self.carried_out.setdefault(command, set()).add(context.index)
            return reply

        machine.apply = noted
        return machine

    async def play(self, member: failover.Member, rng: random.Random) -> None:
        """Play one seat, as the demo game's own player does."""
        player = Player(member.id, member.status().name, secret=rng.randbytes(32))
        while True:
            await trio.sleep(rng.uniform(0.02, 0.1))
            table = member.state
            self.furthest = max(self.furthest, table.turn + (table.phase is Phase.PLAY))
            command = next_request(table, player)
            options = table.options
            if table.phase is Phase.LOBBY and table.seats and (options.turn_s, options.players) != (TURN_S, SEATS):
                # The player in the first seat sets the options. The others wait, because the number of seats could
                # not be reduced once all of them had joined.
                is_first = table.seat_of(member.id, 0) >= 0
                turn, seats = SetOption(Option.TURN, TURN_S), SetOption(Option.PLAYERS, SEATS)
                command = (turn if options.turn_s != TURN_S else seats) if is_first else None
            if command is None:
                continue
            self._serial += 1
            order = encode_order(Order(command, 0, self._serial))
            try:
                reply = await member.request(order)
            except failover.OutcomeUnknown, failover.NotHost, failover.Refused:
                continue
            if isinstance(decode_reply_untrusted(reply), Accepted):
                self.accepted[order] += 1


@pytest.mark.parametrize(("seconds", "seeds"), [(15, 1), pytest.param(30, 2, marks=pytest.mark.long)])
def test_no_accepted_hexhold_move_is_lost_or_duplicated(seconds, seeds):
    evening = Evening()
    report = failover.testing.simulate(
        evening.machine,
        serve=server(Pace(bot_delay_ms=50), lambda: None),
        play=evening.play,
        members=4,
        faults=Faults(every_s=1.0),
        seconds=seconds,
        seeds=range(seeds),
    )
    assert report.counts["crash host"] + report.counts["cut host"] > 0
    assert report.host_sessions > 2 * seeds
    assert evening.furthest > 3, "the game must have progressed"
    assert len(evening.accepted) > 1.66 * seconds * seeds
    for order in evening.accepted:
        assert len(evening.carried_out.get(order, ())) == 1
