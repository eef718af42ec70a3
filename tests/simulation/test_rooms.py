"""Runs games through `simulate`, and audits what their code did on every host.

The simulator itself checks that the members' states agree. The audit below records the calls to the game that led
to each committed change, and compares them with what the players sent and with the timers that the game started.
"""

import functools
import importlib.util
import itertools
import os
import random
import sys
import time
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from failover import Settings, Timing, UsageError
from failover.rooms import EventsMissed, Game, GameEvent, InvalidMove, PlayerChanged, Room, lobby_move, move, timer
from failover.rooms.host.proposer import Proposer
from failover.rooms.host.referee import Referee
from failover.rooms.player.link import Link
from failover.rooms.player.outbox import Outbox
from failover.rooms.protocol.changes import NOT_APPLIED
from failover.rooms.protocol.commands import BATCH_MAX, Batch, Enter, Move, Tick
from failover.rooms.rules.calls import GameCaller
from failover.rooms.rules.context import CallContext
from failover.testing import Violation, simulate
from failover.testing.simulation.rooms.ledger import AuditedMachine
from tests.support.paths import ROOT
from tests.support.tiers import long, seeds_until
from tests.unit.rooms.support.games import Diary

# `Chaos` stores the system's time on purpose.
pytestmark = pytest.mark.filterwarnings(r"ignore:tests\.simulation\.test_rooms calls time")

EXAMPLES = ROOT / "docs" / "examples"


@functools.cache
def example(path):
    spec = importlib.util.spec_from_file_location(f"example_{Path(path).stem}", EXAMPLES / path)
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def tic_tac_toe(monkeypatch):
    game = example("tic_tac_toe.py").TicTacToe

    def check(board):
        assert board.count("X") - board.count("O") in (0, 1)

    return game, lambda room, rng: room.send(game.mark, rng.choice(room.view)), check


def eights(monkeypatch):
    module = example("cards/eights.py")
    monkeypatch.setattr(module, "TURN_SECONDS", 0.7)

    def play(room, rng):
        fitting = [card for card in room.view.hand if card.fits(room.view.top)]
        if room.view.turn == room.seat and fitting:
            room.send(module.Eights.play, rng.choice(fitting))
        elif rng.random() < 0.3:
            room.send(module.Eights.draw)

    def check(table):
        cards = [*table.deck, *table.pile, *itertools.chain(*table.hands)]
        assert len(cards) == len(set(cards)) == 52

    return module.Eights, play, check


def quiz(monkeypatch):
    module = example("quiz.py")
    monkeypatch.setattr(module, "SECONDS_PER_QUESTION", 1.5)

    def play(room, rng):
        question = room.view.question
        room.send(module.Quiz.answer, question, module.QUESTIONS[question][1] if rng.random() < 0.05 else "no")

    def check(board):
        assert sum(board.points.values()) <= board.question + 1

    return module.Quiz, play, check


class Chaos(Game[dict]):
    """Uses everything that differs between computers. Each call appends a line that no other call can produce."""

    id = "org.example.chaos"

    def setup(self, ctx):
        ctx.start_timer(self.ring, 0.5)
        return {"lines": [os.urandom(8)], "words": {"ant", "bee", "cow", "doe"}}

    @move
    def act(self, state, ctx) -> bytes:
        state["words"].add(f"word {random.randrange(20)}")
        # A simulation is one process, so a new salt for each call stands in for another PYTHONHASHSEED.
        salted = {f"{os.urandom(2).hex()}{word}" for word in state["words"]}
        state["order"], state["at"] = [word[4:] for word in salted], time.time()
        state["lines"].append(os.urandom(8))
        return state["lines"][-1]

    @timer
    def ring(self, state, ctx):
        state["lines"].append(os.urandom(8))
        ctx.start_timer(self.ring, random.uniform(0.2, 1.0))


def chaos(monkeypatch):
    """Every view is a prefix of one history, which holds the value that each confirmed move returned."""
    histories, replies = defaultdict(list), []

    def check(state):
        lines, longest = state["lines"], histories[state["lines"][0]]
        assert lines[: len(longest)] == longest[: len(lines)], "a view showed a change that was later undone"
        longest.extend(lines[len(longest) :])

    def play(room, rng):
        check(room.view)
        for reply in [reply for sender, reply in replies if sender is room and reply.done()]:
            replies.remove((room, reply))
            if reply.exception() is None:
                returned = reply.result()
                assert room.view["lines"].count(returned) == 1
        replies.append((room, room.send(Chaos.act)))

    return Chaos, play, check


class Audit:
    """Records one run: what each host did for each of its proposals, and which of those were applied."""

    def __init__(self, monkeypatch):
        self.totals = Counter()
        self.reset()
        for kind, name, wrapper in (
            (AuditedMachine, "apply", self._apply),  # a plain `RoomMachine` also previews uncommitted entries
            (Proposer, "_append", self._append),
            (Referee, "run", self._run),
            (GameCaller, "call", self._call),
            (CallContext, "start_timer", self._start_timer),
            (Outbox, "send", self._send),
            (Link, "attach", self._attach),
        ):
            monkeypatch.setattr(kind, name, functools.partialmethod(_intercept, wrapper, getattr(kind, name)))

    def reset(self):
        self.runs, self.proposed, self.applied = {}, {}, {}
        self.senders = {}
        self.sent = defaultdict(list)
        self.seen = defaultdict(list)

    def _apply(self, original, machine, command, context):
        reply = original(machine, command, context)
        if reply != NOT_APPLIED:
            entry = context.epoch, context.sender, command
            assert self.applied.setdefault(context.index, entry) == entry, "an applied entry was replaced"
        return reply

    def _append(self, original, proposer, commands, request):
        """Record the run first, because the process can crash between storing an entry and returning its index."""
        if run := self.runs.pop(proposer._referee, None):
            sender = request and request.sender
            self.proposed[proposer._host.epoch, sender, commands[-1]] = sender, *run
        return original(proposer, commands, request)

    def _run(self, original, referee, room, command, sender, now, *options):
        self._calls = []
        room, answer = original(referee, room, command, sender, now, *options)
        match command:
            case Enter():  # the host runs this in place of a process's first tick
                commands = [Tick()]
            case Batch():
                commands = command.moves[: len(answer.outcome.value)]
                self.totals["batches"] += 1
            case _:
                commands = [command]
        self.runs[referee] = now, commands, self._calls
        return room, answer

    def _call(self, original, caller, room, time, name, player, *arguments, **options):
        self._started = []
        room, value = original(caller, room, time, name, player, *arguments, **options)
        self._calls.append((name, player and player.id, time, self._started, room.phase))
        return room, value

    def _start_timer(self, original, context, method, seconds):
        self._started.append(context.time + seconds)
        original(context, method, seconds)

    def _attach(self, original, link, member):
        self.senders[link.outbox] = member.id
        original(link, member)

    def _send(self, original, outbox, call):
        self.sent[outbox].append(call)
        original(outbox, call)

    def watch(self, room: Room):
        self.seen[room] += [event for event in room.poll() if isinstance(event, PlayerChanged)]

    def verify(self):
        entries = [self.proposed[key] for _, key in sorted(self.applied.items()) if key in self.proposed]
        self._verify_moves(entries)
        self._verify_timers(entries)
        self._verify_presence(entries)

    def _verify_moves(self, entries):
        """A process first sends a tick. Then come its answered calls, and perhaps one request in flight."""
        applied = defaultdict(list)
        for sender, _, commands, _ in entries:
            if sender is not None and commands == [Tick()]:
                applied[sender].append([])
            elif sender is not None:
                applied[sender][-1] += map(_without_match, commands)
        for outbox, calls in self.sent.items():
            commands = [_without_match(call.command) for call in calls]
            answered = sum(call.reply.done() and _was_answered(call.reply) for call in calls)
            runs = (run for run in applied[self.senders[outbox]] if answered <= len(run) <= answered + BATCH_MAX)
            assert any(run == commands[: len(run)] for run in runs), "a move was lost, repeated or reordered"
            self.totals["moves"] += answered

    def _verify_timers(self, entries):
        """Each example has one timer. It fires at its deadline, in the first entry that reaches the deadline."""
        deadline = None
        for _, now, _, calls in entries:
            for name, player, at, started, phase in calls:
                if player is None and name != "setup":
                    assert at == deadline <= now, "a timer fired early, twice, or after it was restarted"
                    deadline = None
                    self.totals["timers"] += 1
                deadline = None if phase == "over" else started[-1] if started else deadline
            assert deadline is None or deadline > now, "a timer did not fire"

    def _verify_presence(self, entries):
        away = set()
        for name, player, *_ in itertools.chain.from_iterable(entry[3] for entry in entries):
            if name == "setup":
                away.clear()
            elif name in ("on_disconnect", "on_reconnect"):
                assert (player in away) == (name == "on_reconnect"), "presence hooks did not alternate"
                away ^= {player}
                self.totals[name] += 1
        for events in self.seen.values():
            for name in {event.name for event in events}:
                changes = [event.change for event in events if event.name == name and "connected" in event.change]
                assert changes == [("disconnected", "reconnected")[at % 2] for at in range(len(changes))]


def _intercept(target, wrapper, original, *args, **kwargs):
    return wrapper(original, target, *args, **kwargs)


def _without_match(command):
    return (command.name, command.arguments) if isinstance(command, Move) else command


def _was_answered(reply):
    return reply.exception() is None or type(reply.exception()).__name__ == "InvalidMove"


MORE_SEEDS = [range(n, n + 12) for n in range(4, 100, 12)]
LONG_CASES = [
    (tic_tac_toe, range(4)),
    (quiz, range(4)),
    *itertools.product([eights, quiz, tic_tac_toe], MORE_SEEDS),
    *((chaos, range(n, n + 11)) for n in range(2, 200, 11)),
]


@pytest.mark.parametrize(
    ("prepare", "seeds"),
    [
        (eights, range(4)),
        (chaos, range(2)),
        (quiz, range(15, 16)),  # a member previews an entry that is never committed
        *(pytest.param(*case, marks=pytest.mark.long) for case in LONG_CASES),
    ],
    ids=lambda value: getattr(value, "__name__", str(value)),
)
def test_a_game_survives_crashes_partitions_and_restarts(prepare, seeds, monkeypatch):
    game, act, check = prepare(monkeypatch)
    audit = Audit(monkeypatch)

    def play(room, rng):
        act(room, rng)
        audit.watch(room)

    traced = []

    def is_covered():
        return all(audit.totals[name] for name in ("moves", "batches", "on_disconnect", "on_reconnect"))

    reports = []
    for seed in seeds_until(is_covered, range(seeds.start, seeds.stop + 10), at_least=len(seeds)):
        reports.append(simulate(game, play=play, check=check, seeds=[seed], seconds=20, trace=traced.append))
        audit.verify()
        audit.reset()
    print(len(reports), audit.totals)
    text = "\n".join(traced)
    assert " sends " in text and " injected FaultKind." in text and "Raft" not in text
    assert sum(report.host_sessions for report in reports) > len(reports)
    assert is_covered()
    assert audit.totals["timers"] > 0 or prepare is tic_tac_toe


@dataclass
class Minutes:
    lines: list[tuple[bytes, bytes | None]] = field(default_factory=list)
    """Each event that was emitted, with the id of its only recipient if it is private."""


class Gossip(Game[list[int]]):
    """Emits from every kind of method, and records the events in the lobby. Each has a value of its own."""

    id, max_players, max_spectators = "org.example.gossip", 3, 2
    lobby_type, event_type, live_type = Minutes, bytes, int

    def tell(self, ctx):
        recipient = ctx.random.choice([None, *ctx.players])
        ctx.lobby.lines.append((os.urandom(4), recipient and recipient.id))
        ctx.emit(ctx.lobby.lines[-1][0], to=recipient)

    def setup(self, ctx):
        self.tell(ctx)
        ctx.start_timer(self.finish, 4)
        return []

    @move
    def whisper(self, state, ctx):
        self.tell(ctx)
        if ctx.random.random() < 0.2:
            raise InvalidMove("Forget that.")

    @lobby_move(during_match=True)
    def chat(self, minutes, ctx):
        self.tell(ctx)

    @timer
    def finish(self, state, ctx):
        self.tell(ctx)
        ctx.end()

    def on_disconnect(self, state, ctx):
        self.tell(ctx)

    on_reconnect = on_disconnect


@pytest.mark.parametrize(
    "seeds",
    [range(5, 6), *long(range(3, 5), *(range(n, n + 20) for n in range(5, 200, 20)))],
    ids=str,
)
def test_each_player_gets_each_of_their_events_once_and_in_order(seeds):
    """After every poll, a player's events are exactly the recorded ones for them since their process started."""
    received, first_seen, totals = defaultdict(list), {}, Counter()

    def check_events(room):
        events = room.poll()
        assert EventsMissed() not in events
        received[room] += [event.value for event in events if isinstance(event, GameEvent)]
        mine = [value for value, recipient in room.lobby.lines if recipient in (None, room.player.id)]
        assert received[room] == mine[len(mine) - len(received[room]) :], "an event is wrong, or one is missing"
        history = len(mine) - len(received[room])
        assert first_seen.setdefault(room, history) == history, "a change arrived without its events"
        totals["events"] += sum(isinstance(event, GameEvent) for event in events)

    def play(room, rng):
        check_events(room)
        room.publish(room.seat or 0)
        totals["live values"] += len(room.live.keys() - {room.seat})
        for _ in range(rng.randint(1, 3)):
            room.send(Gossip.whisper)

    def lobby(room, rng):
        check_events(room)
        totals["in the lobby"] += 1
        room.send(Gossip.chat)
        if rng.random() < 0.2:
            room.take_seat() if room.player.is_spectator else room.watch()

    often = Settings(timing=Timing(snapshot_entries=40, kept_entries=10))
    report = simulate(Gossip, play=play, lobby=lobby, members=4, seeds=seeds, seconds=15, settings=often)
    print(report, totals)
    assert report.host_sessions > len(seeds)
    assert report.matches >= len(seeds)
    assert min(totals[name] for name in ("events", "live values", "in the lobby")) > 0


class Buggy(Diary):
    @move
    def divide(self, journal, ctx):
        return 1 / 0


def test_a_bug_in_a_move_fails_the_simulation_with_its_seed():
    with pytest.raises(Violation, match=r"seed 0: .*Buggy\.divide raised ZeroDivisionError"):
        simulate(Buggy, play=lambda room, rng: room.send(Buggy.divide), seeds=[0])


class Refusing(Diary):
    def setup(self, ctx):
        raise InvalidMove("The teams are uneven.")


def test_a_simulation_without_a_match_does_not_pass_silently():
    with pytest.warns(UserWarning, match="no match started"):
        assert simulate(Refusing, seeds=[0], seconds=3).matches == 0


def test_an_async_player_is_refused_because_it_would_never_run():
    async def play(room, rng): ...

    with pytest.raises(UsageError, match="plain function"):
        simulate(Diary, play=play)
