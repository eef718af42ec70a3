"""Injects random faults and player actions into a simulated cluster.

The schedule is determined by the seed and does not depend on the checkers' results.
"""

import random
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from failover.errors import FailoverError
from failover.net.datagram import EXIT_NOTICE_HEADER
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer, MemberProcess
from failover.testing.simulation.faults import FAULT_WEIGHTS, Faults
from failover.testing.simulation.process import PlannedPause

SILENT_CRASHES = 0.4
"""The fraction of crashes that also kill the watchdog, so that the other members get no crash report."""
WITNESS_JOIN_PROBABILITY = 0.3
"""The probability that a joining member is a witness, if the cluster started with a witness.

A cluster admits only one witness, so a new witness can join only after the previous one has been removed.
"""
BUSY_S = (0.05, 0.1, 0.3, 1.0, 2.0, 10.0)
"""Possible durations, in seconds, for which application code blocks a member's event loop."""
PAUSE_IN_STEP_S = (0.002, 0.02, 0.15, 0.15, 0.45, 1.0, 3.0)
PAUSE_POINTS_MAX = 40
"""A pause begins within this many calls to the clock, the socket or the disk, which spans a few engine steps."""


class FaultSchedule:
    """Injects faults into a simulated cluster at random intervals.

    `ends` is the simulation time at which the injection stops.

    Each `FaultKind` has a method named after its value, such as `_crash_host` for `CRASH_HOST`. The method
    returns False if the fault cannot be injected at that moment.
    """

    def __init__(self, world: SimulatedCluster, seed: int, faults: Faults, ends: float) -> None:
        self._world = world
        self._faults = faults
        self._rng = random.Random(f"stack schedule {seed}")
        self._ends = ends
        self._is_witnessed = any(computer.is_witness for computer in world.computers)
        self._witness_rng = random.Random(f"stack witnesses {seed}")
        self._mover = self._rng.choice(world.computers)
        """The only computer whose address is allowed to change.

        If two disconnected members both changed their addresses, neither could find the other again.
        """
        self._kinds = sorted(faults.kinds, key=lambda kind: kind.value)
        if self._kinds:
            self._plan_next()

    def _plan_next(self) -> None:
        when = self._world.time.now + self._rng.expovariate(1 / self._faults.every_s)
        if when < self._ends:
            self._world.time.at(when, self._act)

    def _act(self) -> None:
        kind = self._rng.choices(self._kinds, [FAULT_WEIGHTS[kind] for kind in self._kinds])[0]
        action: Callable[[], bool] = getattr(self, f"_{kind.value.replace(' ', '_')}")
        cut_before = set(self._world.network.cut)
        if action():
            self._world.happened[kind.value] += 1
            cut = ", ".join(f"{a}->{b}" for a, b in sorted(self._world.network.cut - cut_before) if a != b)
            self._world.trace(f"injected {kind}{cut and f', which cuts the links {cut}'}")
        self._plan_next()

    # --- choosing a target ---

    def _any_computer(self) -> Computer:
        return self._rng.choice(self._world.computers)

    def _running(self) -> MemberProcess | None:
        running = [c.process for c in self._world.computers if c.process is not None and c.is_running]
        return self._rng.choice(running) if running else None

    def _open(self) -> MemberProcess | None:
        opened = [c.process for c in self._world.computers if c.process is not None and c.is_open]
        return self._rng.choice(opened) if opened else None

    def _host(self) -> MemberProcess | None:
        return self._world.observer.host()

    def _later(self, seconds: float, action: Callable[[], None]) -> None:
        """Schedule `action` to run in `seconds`, or when fault injection ends if that is sooner."""
        self._world.time.at(min(self._world.time.now + seconds, self._ends), action)

    # --- processes ---

    def _crash(self) -> bool:
        return self._kill(self._any_computer())

    def _crash_host(self) -> bool:
        host = self._host()
        return host is not None and self._kill(host.computer)

    def _kill(self, computer: Computer) -> bool:
        if computer.process is None:
            return False
        computer.crash(silently=self._rng.random() < SILENT_CRASHES)
        self._restart_after(computer)
        return True

    def _restart_after(self, computer: Computer) -> None:
        if self._rng.random() < 0.7:
            self._later(self._rng.choice((0.0, 0.05, 0.5, 5.0)), lambda: self._start(computer))

    def _start(self, computer: Computer) -> None:
        if computer.can_start and self._world.time.now < self._ends:
            computer.start()
            self._world.happened["restarted"] += 1

    def _crash_soon(self) -> bool:
        process = self._running()
        if process is None:
            return False
        process.crash_countdown = self._rng.choice((0, 1, 2, 3, 5, 10))
        self._restart_after(process.computer)
        return True

    def _crash_all(self) -> bool:
        for computer in self._world.computers:
            computer.crash(silently=True)
            self._later(self._rng.uniform(0, 1.0), lambda computer=computer: self._start(computer))  # type: ignore[misc]
        return True

    def _restart(self) -> bool:
        for computer in self._world.computers:
            self._start(computer)
        return True

    def _close(self) -> bool:
        process = self._running()
        if process is None:
            return False
        self._restart_after(process.computer)
        process.close()
        return True

    def _close_host(self) -> bool:
        host = self._host()
        if host is None:
            return False
        self._restart_after(host.computer)
        host.close()
        return True

    def _pause(self) -> bool:
        process = self._running()
        if process is not None:
            process.pause(self._rng.choice((0.02, 0.08, 0.3, 1.0, 30.0)))
        return process is not None

    def _pause_host(self) -> bool:
        host = self._host()
        if host is not None:
            host.pause(self._rng.choice((0.02, 0.05, 0.08, 0.3, 2.0, 30.0)))
        return host is not None

    def _pause_in_step(self) -> bool:
        process, rng = self._running(), self._rng
        if process is not None:
            process.planned_pause = PlannedPause(
                calls_left=rng.randrange(PAUSE_POINTS_MAX),
                seconds=rng.choice(PAUSE_IN_STEP_S),
                ends_by=self._ends,
                is_one_thread=rng.random() < 0.5,
            )
        return process is not None

    def _late_answers(self) -> bool:
        process = self._open()
        if process is None:
            return False
        process.computer.crash(silently=self._rng.random() < SILENT_CRASHES)
        self._start(process.computer)
        if (successor := process.computer.process) is not None:
            successor.late_answers.inherit(process.late_answers)
        return True

    def _busy(self) -> bool:
        process = self._running()
        if process is not None:
            process.occupy(self._rng.choice(BUSY_S))
        return process is not None

    def _busy_host(self) -> bool:
        host = self._host()
        if host is not None:
            host.occupy(self._rng.choice(BUSY_S))
        return host is not None

    def _suspend(self) -> bool:
        process = self._running()
        if process is not None:
            process.suspend(self._rng.choice((0.1, 1.0, 5.0, 40.0)))
        return process is not None

    def _sleep_host(self) -> bool:
        if (host := self._host()) is None:
            return False
        host.announce_sleep()
        delay_s, sleep_s = self._rng.choice((0.0, 0.002, 0.05, 1.5)), self._rng.choice((0.1, 1.0, 5.0))
        if self._world.time.now + delay_s < self._ends:
            self._later(delay_s, lambda: host.suspend(sleep_s))
        self._later(delay_s + sleep_s, host.announce_wake)
        return True

    def _replay_exit_notice(self) -> bool:
        recorded = self._world.exit_notices
        return bool(recorded) and self._send_to_all(self._rng.choice(recorded[-3:]))

    def _forge_exit_notice(self) -> bool:
        return self._send_to_all(EXIT_NOTICE_HEADER + self._rng.randbytes(32))

    def _send_to_all(self, datagram: bytes) -> bool:
        """Send a datagram to every computer, using the host's address as the source.

        If there is no host, the address of a running member is used instead.
        """
        if (source := self._host() or self._running()) is None:
            return False
        for computer in self._world.computers:
            self._world.network.carry(datagram, source.socket, computer.address)
        return True

    def _clock_rate(self) -> bool:
        process = self._running()
        if process is not None:
            process.change_rate(self._rng.choice(self._faults.clock_rates))
        return process is not None

    # --- links ---

    def _numbers(self) -> list[int]:
        return [computer.number for computer in self._world.computers]

    def _partition(self) -> bool:
        numbers = self._numbers()
        side = set(self._rng.sample(numbers, self._rng.randrange(len(numbers) + 1)))
        self._world.network.cut.update((a, b) for a in numbers for b in numbers if (a in side) != (b in side))
        return True

    def _one_way(self) -> bool:
        """Drop all incoming or all outgoing datagrams of a random member."""
        number, direction = self._any_computer().number, self._rng.random() < 0.5
        others = [other for other in self._numbers() if other != number]
        self._world.network.cut.update((number, o) if direction else (o, number) for o in others)
        return True

    def _cut_link(self) -> bool:
        self._world.network.cut.add((self._any_computer().number, self._any_computer().number))
        return True

    def _cut_host(self) -> bool:
        """Disconnect the host from one member or from all members, in one direction or both."""
        if (host := self._host()) is None:
            return False
        number = host.computer.number
        others = [other for other in self._numbers() if other != number]
        chosen = others if self._rng.random() < 0.5 else [self._rng.choice(others or [number])]
        direction = self._rng.choice(("in", "out", "both"))
        if direction != "in":
            self._world.network.cut.update((number, other) for other in chosen)
        if direction != "out":
            self._world.network.cut.update((other, number) for other in chosen)
        return True

    def _slow_link(self) -> bool:
        one, other = self._any_computer().number, self._any_computer().number
        delay_s = self._rng.choice(((0.02, 0.05), (0.1, 0.3), (0.5, 2.0)))
        self._world.network.slow[one, other] = replace(self._faults.link, delay_s=delay_s)
        return True

    def _heal(self) -> bool:
        self._world.network.cut.clear()
        self._world.network.slow.clear()
        for computer in self._world.computers:
            if computer.process is not None:
                computer.process.wake()
        return True

    def _move(self) -> bool:
        process = self._mover.process
        if process is None:
            return False
        self._mover.address = self._world.network.new_address()
        self._world.network.move(process.socket, self._mover.address)
        return True

    def _return_elsewhere(self) -> bool:
        if self._mover.process is None or self._mover.is_gone:
            return False
        self._mover.crash()
        self._mover.address = self._world.network.new_address()
        self._start(self._mover)
        return True

    # --- disks ---

    def _slow_disk(self) -> bool:
        return self._stall(self._rng.choice((0.05, 0.1, 0.3)))

    def _hang_disk(self) -> bool:
        return self._stall(self._rng.choice((1.0, 5.0, 20.0)))

    def _stall(self, seconds: float) -> bool:
        computer, now = self._any_computer(), self._world.time.now
        self._world.trace(f"the disk of {computer} stalls for {seconds:g} s")
        disk = computer.disk
        disk.stalled_until = max(disk.stalled_until, min(now + seconds, self._ends))
        return True

    def _full_disk(self) -> bool:
        # Only `SimulatedWriter` retries the writes that a full disk rejects. If `disk_s` is None, the simulation
        # does not use that writer, so skip this fault.
        if self._faults.disk_s is None:
            return False
        computer = self._any_computer()
        self._world.trace(f"the disk of {computer} is full")
        disk = computer.disk
        disk.is_full = True

        def make_room() -> None:
            disk.is_full = False

        self._later(self._rng.choice((0.1, 1.0, 5.0)), make_room)
        return True

    # --- player actions ---

    def _hand_over(self) -> bool:
        process = self._open()
        if process is None:
            return False
        target = self._rng.choice([None, *(c.member for c in self._world.computers)])
        process.run_task(lambda member: member.hand_over(target), lambda _: None)
        return True

    def _join(self) -> bool:
        process = self._open()
        if process is None or len(self._world.computers) >= self._faults.computers_max:
            return False

        def has_ticket(ticket: Any) -> None:
            if isinstance(ticket, FailoverError) or len(self._world.computers) >= self._faults.computers_max:
                return
            has_file = self._rng.random() < self._faults.sqlite_fraction
            is_witness = self._is_witnessed and self._witness_rng.random() < WITNESS_JOIN_PROBABILITY
            newcomer = self._world.add_computer(
                has_file=has_file, disk_s=self._faults.disk_s, is_witness=is_witness
            )
            newcomer.ticket = ticket
            self._start(newcomer)
            self._world.happened["joining"] += 1

        process.run_task(lambda member: member.invite(), has_ticket)
        return True

    def _leave(self) -> bool:
        process = self._open()
        if process is None or self._is_at_minimum_size():
            return False
        process.run_task(lambda member: member.leave(), self._departed("left"))
        return True

    def _remove(self) -> bool:
        process, victim = self._open(), self._any_computer().member
        if process is None or victim is None or self._is_at_minimum_size():
            return False
        process.run_task(lambda member: member.remove(victim), self._departed("removed"))
        return True

    def _is_at_minimum_size(self) -> bool:
        return sum(not computer.is_gone for computer in self._world.computers) <= 3

    def _departed(self, what: str) -> Callable[[Any], None]:
        def departed(result: Any) -> None:
            self._world.happened[what if result is None else f"{what}: {type(result).__name__}"] += 1

        return departed
