"""Simulates players who continue alone, rejoin, lose their network and restart, in any order.

The checks know nothing of the rule for meeting generations. They state what a player expects:

- A confirmed move that I had is still in my game after I have joined another, unless I gave it up with `rejoin`.
- Every confirmed move is in the game that remains, unless a player who had it gave it up. Archives do not count.
- Once the network has healed, we are in one game, or have been offered a choice that leads to one.
"""

import hashlib
import itertools
import logging
import random
import re
import zlib
from collections import defaultdict

import trio

import failover
from failover.testing.checkers import NoProgress, Violation
from failover.testing.simulation.computer import Computer, MemberProcess, core_of
from failover.testing.simulation.process import PlannedPause
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.trial import TrialResult
from failover.testing.simulation.trio_runs import deterministic_runs
from failover.testing.simulation.world import Program, World

FAULT_PHASE_S = 60.0
WEIGHTS = {
    "move": 8,
    "continue alone": 7,
    "rejoin": 2,
    "all rejoin": 1,
    "partition": 4,
    "heal": 4,
    "crash": 1,
    "crash in a step": 1,
    "close": 1,
    "restart": 3,
    "freeze": 1,
}
OFFER_S = 90.0
"""How long players may wait for a choice. A member that finds no host to rejoin tries for up to a minute."""
CHOICES_MAX = 20
MOVE = re.compile(rb"<move \d+>")


# The members warn about every fork. Without a handler, Python would print those warnings between the results.
_DISCARD = logging.NullHandler()


def member_count(seed):
    return random.Random(f"fork members {seed}").choice((2, 2, 3, 3, 3, 3, 4, 5))


class Moves:
    """A state machine that lists the players' moves, and ignores the host's ticks."""

    def __init__(self):
        self.moves = ()

    def apply(self, command, context):
        if self.is_move(command, context.sender):
            self.moves += (command,)
        return b""

    def is_move(self, command, sender):
        return sender is not None

    def view(self):
        return self.moves

    def snapshot(self):
        yield b"".join(self.moves)

    def restore(self, chunks):
        self.moves = tuple(MOVE.findall(b"".join(chunks)))

    def digest(self):
        return hashlib.sha256(b"".join(self.moves)).digest()


async def serve(host):
    async def tick():
        while True:
            await trio.sleep(1)
            await host.commit(b"tick")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(tick)
        async for request in host.requests():
            await request.propose()


class GameProcess(MemberProcess):
    """A player's program, which exits when its member is superseded. It tracks the choices on its screen."""

    def __init__(self, computer):
        self.is_paused = False
        self.splits = {}
        self.shown = ()
        super().__init__(computer)

    def stepped(self):
        if self.node is not None and isinstance(self.node.lifecycle.error, failover.Superseded):
            self.computer.watcher.stepped(self)
        else:
            super().stepped()

    async def _play(self, play, member):
        async for event in member.events():
            self.world.trace(f"{self} gets {event}")
            self.world.happened[type(event).__name__] += 1
            match event:
                case failover.QuorumLost():
                    self.is_paused = True
                case failover.QuorumRegained() | failover.HostChanged():
                    self.is_paused = False
                case failover.GenerationMet(is_split=True, has_host=True):
                    self.splits[event.member] = event.generation
                    self.world.happened["split while paused" if self.is_paused else "split"] += 1
                case failover.GenerationMet():
                    self.splits.pop(event.member, None)

    def moves_in_copy(self):
        log = core_of(self.node).log
        commands = b"".join(entry.command for entry in log.between(log.base_index, log.last_index))
        return {*self.machine.moves, *MOVE.findall(commands)}


class Laptop(Computer):
    def start(self):
        self.lives += 1
        self.world.trace(f"{self} starts")
        self.process = GameProcess(self)
        return self.process


class ForkTrial:
    """One seeded run. It is also the `Watcher` of its computers."""

    def __init__(self, seed, *, seconds=FAULT_PHASE_S, members=None, without=(), trace=None):
        self.rng = rng = random.Random(f"forks {seed}")
        timing = rng.choice((failover.Timing(), failover.Timing(snapshot_entries=12, kept_entries=4)))
        settings = failover.Settings(timing=timing, survivor_continues=rng.random() < 0.5)
        program = Program(machine=Moves, serve=serve, play=trio.sleep_forever, settings=settings)
        link = rng.choice((Link(), Link(delay_s=(0.002, 0.02), loss=0.02, duplication=0.02, reordering=0.02)))
        self.simulation = world = World(seed, program, link=link, trace=trace)
        self.laptops = [
            Laptop(world, self, number=number, program=program, directory=None, disk_s=(0.0002, 0.02))
            for number in range(members or member_count(seed))
        ]
        self.seconds = seconds
        self.weights = {kind: weight for kind, weight in WEIGHTS.items() if kind not in without}
        self.numbers = itertools.count()
        self.games = defaultdict(set)
        """The moves that have been confirmed in each generation."""
        self.held = defaultdict(set)
        """The confirmed moves in each laptop's copy."""
        self.consented = defaultdict(set)
        """The moves in each laptop's copy when its player last called `rejoin`, until the copy is reopened."""
        self.given_up = set()

    def run(self):
        world = self.simulation
        with deterministic_runs(world.rng) as world.is_interrupted:
            logging.getLogger("failover").addHandler(_DISCARD)
            try:
                self.gather()
                while world.time.now < self.seconds:
                    [kind] = self.rng.choices(list(self.weights), list(self.weights.values()))
                    self.inject(kind)
                    world.time.run(self.rng.choice((0.001, 0.01, 0.1, 0.5, 2.0, 3.0)))
                healed_at = world.time.now
                moves = self.reunite()
            finally:
                for laptop in self.laptops:
                    laptop.crash()
                logging.getLogger("failover").removeHandler(_DISCARD)
        if lost := set().union(*self.games.values()) - set(moves) - self.given_up:
            raise Violation(f"the remaining game lacks the confirmed moves {sorted(lost)}")
        agreed_s = world.time.now - healed_at
        digest = zlib.crc32(repr((moves, world.time.now)).encode())
        hosts = world.happened["BecomeHost"]
        return TrialResult(digest, world.time.now, hosts, len(moves), agreed_s, agreed_s, world.happened)

    def gather(self):
        first, *others = self.laptops
        first.is_founder = True
        first.start()
        self.simulation.time.run_until(lambda: first.is_open and first.process.member.is_host, 60)
        tickets = []
        first.process.run_task(lambda member: member.invite(uses=8), tickets.append)
        self.simulation.time.run_until(lambda: tickets, 60)
        for laptop in others:
            laptop.ticket = tickets[0]
            laptop.start()
        self.simulation.time.run_until(lambda: all(each.is_open for each in others), 60)
        for laptop in self.laptops:
            laptop.is_kept_running = True
        self.simulation.time.run(2)

    # --- the checks ---

    def begins(self, process, node):
        laptop = process.computer
        consented = self.consented[laptop]
        if core_of(node).log.last_index == 0:
            self.given_up |= consented
            if lost := self.held.pop(laptop, set()) - self.games[node.engine.generation] - consented:
                self.simulation.defer_violation(
                    Violation(f"{laptop} lost the confirmed moves {sorted(lost)} unasked")
                )
        consented.clear()

    def stepped(self, process):
        moves = process.machine.moves
        generation = process.node.engine.generation
        if (generation, moves) == process.shown:
            return
        process.shown = generation, moves
        if len(set(moves)) != len(moves):
            raise Violation(f"{process} applied a move twice")
        self.games[generation].update(moves)
        self.held[process.computer].update(moves)
        for other in self.programs():  # a follower may never learn that the entry which it stored was committed
            if other.node.engine.generation == generation:
                stored = b"".join(entry.command for entry in other.computer.disk.durable.entries.values())
                self.held[other.computer] |= set(MOVE.findall(stored)) & set(moves)

    def ends(self, process):
        pass

    def reunite(self):
        """Heal everything, take the choices that are offered until one game remains, and return its moves."""
        self.inject("heal")
        for laptop in self.laptops:
            self.restart(laptop)
            laptop.process.crash_countdown = None
        for _ in range(CHOICES_MAX):
            self.wait_for(self.is_one_game, 10)
            if not self.wait_for(lambda: self.is_one_game() or self.all_have_a_choice(), OFFER_S):
                break
            if self.is_one_game():
                return self.laptops[0].process.machine.moves
            self.choose()
        seen = "".join(f"\n  {laptop.describe()}" for laptop in self.laptops)
        raise NoProgress(f"the players are not in one game, and no choice leads to one:{seen}")

    def wait_for(self, condition, seconds):
        deadline = self.simulation.time.now + seconds
        while not condition() and self.simulation.time.now < deadline:
            self.simulation.time.run(0.25)
        return condition()

    def is_one_game(self):
        programs = self.programs()
        games = {(each.node.engine.generation, each.member.status().host, each.machine.moves) for each in programs}
        has_host = any(each.member.is_host for each in programs)
        return len(programs) == len(self.laptops) and len(games) == 1 and has_host

    def all_have_a_choice(self):
        """Return whether all players outside one game can continue alone or rejoin."""
        programs = self.programs()
        untold = {each.node.engine.generation for each in programs if not each.is_paused and not each.splits}
        has_choice = any(each.is_paused or each.splits for each in programs)
        return len(programs) == len(self.laptops) and len(untold) <= 1 and has_choice

    def choose(self):
        """Let the players agree on the largest running game. Without one, a player continues alone."""
        programs = self.programs()
        generations = [each.node.engine.generation for each in programs]
        offered = sorted({generation for each in programs for generation in each.splits.values()})
        if not offered:
            self.inject("continue alone")
            return
        chosen = max(offered, key=generations.count)
        self.rejoin(self.rng.choice([each for each in programs if chosen in each.splits.values()]), chosen)

    # --- what players and networks do ---

    def programs(self):
        running = [each.process for each in self.laptops if each.is_open]
        return [each for each in running if not each.node.engine.is_stopped]

    def inject(self, kind):
        rng, network = self.rng, self.simulation.network
        if kind in ("heal", "partition"):
            sides = [rng.randrange(3) if kind == "partition" else 0 for _ in self.laptops]
            self.simulation.trace(f"the members are on the networks {sides}")
            network.cut.clear()
            network.cut |= {
                (a, b) for a, b in itertools.permutations(range(len(sides)), 2) if sides[a] != sides[b]
            }
        elif kind == "restart":
            if stopped := [each for each in self.laptops if not each.is_kept_running]:
                self.restart(rng.choice(stopped))
        elif kind in ("rejoin", "all rejoin"):
            split = [each for each in self.programs() if each.splits]
            rng.shuffle(split)
            for program in split[: 1 if kind == "rejoin" else None]:
                self.rejoin(program, next(iter(program.splits.values()), None))
        elif able := [each for each in self.programs() if each.is_paused or kind != "continue alone"]:
            self.act(rng.choice(able), kind)

    def act(self, program, kind):
        rng = self.rng
        self.simulation.trace(f"{program}: {kind}")
        self.simulation.happened[kind] += 1
        match kind:
            case "move":
                move = b"<move %d>" % next(self.numbers)
                program.run_task(lambda member: member.request(move), lambda _: None)
            case "continue alone":
                program.run_task(lambda member: member.continue_alone(accept_loss=True), lambda _: None)
            case "crash":
                program.computer.is_kept_running = False
                program.computer.crash(silently=rng.random() < 0.5)
            case "crash in a step":
                program.crash_countdown = rng.randrange(30)
            case "close":
                program.computer.is_kept_running = False
                program.close()
            case "freeze":
                seconds = rng.uniform(0.1, 6)
                program.planned_pause = PlannedPause(
                    calls_left=rng.randrange(200),
                    seconds=seconds,
                    ends_by=self.seconds,
                    is_one_thread=rng.random() < 0.5,
                )

    def restart(self, laptop):
        laptop.is_kept_running = True
        laptop.restart()

    def rejoin(self, program, generation):
        async def call(member):
            try:
                member.rejoin(generation)
            finally:  # the process can crash during the call
                self.consented[program.computer] = program.moves_in_copy()

        self.simulation.trace(f"{program}: rejoin")
        self.simulation.happened["rejoin"] += 1
        program.run_task(call, lambda _: None)
