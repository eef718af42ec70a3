"""Count spurious host migrations: simulate a cluster on an imperfect network while no member crashes or leaves.

  python -m tests.simulation --calm-hours 1 --profile all --members 4 --silent-hosts 5

Every host session after the first counts as a spurious migration, including sessions that start while members are
still joining. Each member makes requests throughout. Each seed covers about an hour.
"""

import argparse
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from multiprocessing import get_context
from random import Random

import trio

from failover.errors import NotHost, OutcomeUnknown
from failover.member import Member
from failover.net.link_profiles import PROFILES
from failover.settings import Settings
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.example_game import ItemList
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.world import Program
from tests.simulation.support.scenarios import cut_off, host_of

HOUR_S = 3600.0
REQUEST_EVERY_S = 1.0
"""The mean pause between the requests of one member."""
ABSENCE_S = 2.0
"""A host that returned sooner would count its outage as a stall, and lengthen its promises."""
RECOVERY_S = 20.0
"""Long enough for a host that was cut off to reconnect and vote again."""
PRESETS = ("default", "wired", "internet", "steady")


@dataclass(frozen=True, kw_only=True)
class Conditions:
    """The conditions of a run. Delay, jitter and loss apply to each direction, in addition to the profile."""

    profile: str = ""
    settings: str = "default"
    members: int = 4
    delay_s: float = 0.0
    jitter_s: float = 0.0
    loss: float = 0.0
    silent_hosts: int = 0
    """How many times to cut off the host after the run, to measure the failover."""

    def options(self) -> str:
        """Return the command-line options that select these conditions."""
        options = [f"--profile {self.profile}"] if self.profile else []
        options += [f"--settings {self.settings}", f"--members {self.members}"]
        extras = {"delay": 2000 * self.delay_s, "jitter": 1000 * self.jitter_s, "loss": 100 * self.loss}
        return " ".join(options + [f"--{name} {value:g}" for name, value in extras.items() if value])


@dataclass
class Outcome:
    """The result of one seed."""

    seed: int
    false_changes: int = 0
    events: list[str] = field(default_factory=list)
    """Trace lines for every lost quorum, and for each start or end of a host session after the first start."""
    requests: int = 0
    failovers_s: list[float] = field(default_factory=list)
    """For each host that was cut off, the time until another member became host."""
    happened: Counter[str] = field(default_factory=Counter)


def count_migrations(
    conditions: Conditions, seed: int, seconds: float, trace: Callable[[str], None] | None = None
) -> Outcome:
    """Run one seed, with all of the simulator's checkers active."""
    outcome = Outcome(seed)
    events: list[str] = []

    def record(line: str) -> None:
        if any(f" emits {event}" in line for event in ("BecomeHost", "StopHost", "QuorumLost")):
            events.append(line)
        if trace is not None:
            trace(line)

    async def make_requests(member: Member, rng: Random) -> None:
        while True:
            await trio.sleep(rng.expovariate(1 / REQUEST_EVERY_S))
            with suppress(NotHost, OutcomeUnknown):  # a link bad enough for these is still worth a report
                await member.request(rng.randbytes(16))
                outcome.requests += 1

    link = Link(
        profile=conditions.profile,
        delay_s=(conditions.delay_s, conditions.delay_s + conditions.jitter_s),
        loss=conditions.loss,
    )
    settings = Settings() if conditions.settings == "default" else getattr(Settings, conditions.settings)()
    program = Program(machine=ItemList, serve=None, play=make_requests, settings=settings)
    # ItemList's digest reads the whole list, so comparing it after every entry would take quadratic time.
    with SimulatedCluster(f"calm {seed}", program, link=link, digest_every=256, trace=record) as world:
        computers = [world.add_computer() for _ in range(conditions.members)]
        world.create_cluster()
        world.join_computers(computers[1:])
        world.run(seconds)
        outcome.false_changes = world.observer.one_host_session.tenures - 1
        outcome.events, outcome.happened = events[1:], world.happened.copy()
        outcome.failovers_s = [time_failover(world) for _ in range(conditions.silent_hosts)]
    return outcome


def time_failover(world: SimulatedCluster) -> float:
    """Cut off the host, and return the time until another member hosts. The network is then repaired."""
    world.run(world.rng.random())  # vary the phase of the heartbeat
    old = host_of(world)
    cut_off(world, old, world.computers)
    took_s = world.run_until(lambda: world.observer.host() not in (None, old.process), 30.0)
    world.run(ABSENCE_S)
    world.network.cut.clear()
    world.run(RECOVERY_S)
    return took_s


def run_many(conditions: Conditions, seeds: range, seconds: float, jobs: int) -> Iterator[Outcome]:
    """Yield the outcome of each seed, in order."""
    if jobs == 1:
        yield from (count_migrations(conditions, seed, seconds) for seed in seeds)
        return
    with ProcessPoolExecutor(jobs, mp_context=get_context("spawn")) as pool:
        for running in [pool.submit(count_migrations, conditions, seed, seconds) for seed in seeds]:
            yield running.result()


def report(conditions: Conditions, arguments: argparse.Namespace) -> int:
    """Run all seeds under these conditions, print a summary, and return the number of spurious migrations."""
    hours = arguments.calm_hours
    if arguments.trace:
        return count_migrations(conditions, arguments.seed, hours * HOUR_S, print).false_changes
    seeds = range(arguments.seed, arguments.seed + max(1, round(hours)))
    changes, requests, failovers_s = 0, 0, []
    for outcome in run_many(conditions, seeds, hours * HOUR_S / len(seeds), arguments.jobs):
        changes += outcome.false_changes
        requests += outcome.requests
        failovers_s += outcome.failovers_s
        for line in outcome.events:
            print(f"  {line}")
        if outcome.events:
            options = f"--calm-hours {hours / len(seeds):g} {conditions.options()} --seed {outcome.seed}"
            print(f"  replay: python -m tests.simulation {options} --trace", flush=True)
    summary = (
        f"{conditions.options()}: {changes} spurious migrations in {60 * hours:g} minutes, {requests} requests"
    )
    if failovers_s:
        summary += f"; failover took {', '.join(f'{1000 * took_s:.0f}' for took_s in failovers_s)} ms"
    print(summary, flush=True)
    return changes


def main(words: list[str]) -> int:
    """Run the command, and return 1 if there was a spurious host migration."""
    arguments = parse(words)
    changes = 0
    for profile in PROFILES if arguments.profile == "all" else [arguments.profile or ""]:
        conditions = Conditions(
            profile=profile,
            settings=arguments.settings,
            members=arguments.members,
            delay_s=arguments.delay / 2000,
            jitter_s=arguments.jitter / 1000,
            loss=arguments.loss / 100,
            silent_hosts=arguments.silent_hosts,
        )
        changes += report(conditions, arguments)
    return 1 if changes else 0


def parse(words: list[str]) -> argparse.Namespace:
    """Parse the command line."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--calm-hours", type=float, required=True, help="simulated hours for each profile")
    add(
        "--profile", type=str.lower, choices=[*PROFILES, "all"], help="link profile of each member (default: none)"
    )
    add("--members", type=int, default=4, help="cluster size (default: 4)")
    add("--settings", type=str.lower, choices=PRESETS, default="default", help="settings preset")
    add("--delay", type=float, default=0.0, metavar="MS", help="extra round-trip time (default: 0)")
    add("--jitter", type=float, default=0.0, metavar="MS", help="maximum extra delay each way (default: 0)")
    add("--loss", type=float, default=0.0, metavar="PERCENT", help="extra packet loss each way (default: 0)")
    add(
        "--silent-hosts",
        type=int,
        default=0,
        metavar="N",
        help="after the run, cut off the host N times and time each failover",
    )
    add("--seed", type=int, default=0, help="first seed; each further hour uses the next (default: 0)")
    add("--jobs", type=int, default=1, help="number of worker processes (default: 1)")
    add("--trace", action="store_true", help="print every event of one seed")
    arguments = parser.parse_args(words)
    if arguments.members < 2:
        parser.error(f"--members must be at least 2, got {arguments.members}")
    if arguments.silent_hosts and arguments.members < 3:
        parser.error("--silent-hosts needs at least 3 members, because one of two is not a quorum")
    return arguments


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
