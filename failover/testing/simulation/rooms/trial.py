"""One simulated run of a room. It adds laptops, phones and their checks to `ClusterTrial`."""

import random
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from failover.events import BecomeHost
from failover.node.recovery.forks.game_search import search_of
from failover.rooms.player.link import LinkState
from failover.rooms.session.options import room_settings
from failover.settings import Settings
from failover.testing.checkers import NoProgress, Violation
from failover.testing.simulation.cluster import OPEN_TIMEOUT_S
from failover.testing.simulation.computer import Computer, MemberProcess, core_of
from failover.testing.simulation.faults import Faults
from failover.testing.simulation.observer import Observer
from failover.testing.simulation.rooms.laptop import Laptop
from failover.testing.simulation.rooms.ledger import AuditedMachine
from failover.testing.simulation.rooms.party import Party, Scenario
from failover.testing.simulation.rooms.phone import Phone
from failover.testing.simulation.rooms.ports import gateway_address
from failover.testing.simulation.trial import (
    CONVERGENCE_LIMIT_S,
    ClusterTrial,
    TrialResult,
    is_quorum,
    newest_membership,
    reachable_members,
)
from failover.testing.simulation.world import Program

if TYPE_CHECKING:
    from failover.node.components import Components

OVERTIME_MAX_S = 30.0
REUNION_LIMIT_S = 300.0
"""How long the players may take to end their pauses and splits. One failed attempt to rejoin takes a minute."""
REUNION_CHECK_S = 5.0
"""How long the players must have had nothing to choose, because two copies need a moment to find each other."""


class RoomTrial(ClusterTrial):
    """A run in which the players wait out each pause, so that the room has a single history."""

    def __init__(
        self,
        seed: int,
        scenario: Scenario,
        *,
        check: Callable[[Any], None] | None,
        settings: Settings | None,
        witness: bool,
        faults: Faults | None,
        seconds: float,
        trace: Callable[[str], None] | None,
    ) -> None:
        program = Program(
            machine=lambda: AuditedMachine(scenario.schema, self.party.ledger, self.simulation),
            serve=None,
            play=None,
            settings=room_settings(settings),
            traces_raft=False,
        )
        super().__init__(
            seed,
            program=program,
            members=scenario.members,
            witness=witness,
            faults=faults,
            stormy_s=seconds,
            settle=lambda world: self._check_states(check),
            trace=trace,
        )
        self.simulation.new_player = self._new_laptop
        self.party = Party(self.simulation, scenario)
        self._had_match = False
        """Whether a match started before the faults ended."""
        self.laptops: list[Laptop] = []
        self.phones = [Phone(self.party, number) for number in range(scenario.guests)]

    def run(self) -> TrialResult:
        """See `ClusterTrial.run`. The `random` module is seeded, so that a game that uses it replays too."""
        previous = random.getstate()
        random.seed(self._seed)
        try:
            return super().run()
        finally:
            random.setstate(previous)

    def _new_laptop(self, number: int, has_file: bool, disk_s: tuple[float, float] | None) -> Laptop:
        world = self.simulation
        folder = world.new_directory(number)
        laptop = Laptop(self.party, world.observer, number=number, folder=folder, has_file=has_file, disk_s=disk_s)
        self.laptops.append(laptop)
        return laptop

    def _gather(self) -> None:
        world = self.simulation
        party = self.party
        world.create_cluster()
        world.run_until(lambda: bool(party.rooms), OPEN_TIMEOUT_S, "the room did not open")
        for computer in world.computers[1:]:
            computer.ticket = party.rooms[0].ticket
            computer.start()
        for phone in self.phones:
            phone.start()

        def has_gathered() -> bool:
            are_members = all(each.is_open for each in world.computers)
            return (
                are_members and len(party.rooms) == len(self.laptops) and all(each.update for each in self.phones)
            )

        world.run_until(has_gathered, OPEN_TIMEOUT_S, "not all players joined")
        party.has_gathered = True
        party.has_faults = bool(self.faults.kinds)

    def _make_healthy(self) -> list[Computer]:
        self.party.has_faults = False
        self._had_match = self.party.matches > 0
        return super()._make_healthy()

    def _choose(self) -> list[Computer]:
        if not self._had_match:  # the first match may need every player
            return list(self.simulation.computers)
        return super()._choose()

    def _play_if_no_match(self) -> None:
        """Give the players some time without faults if they have had no match, so that `play` and `check` run."""
        if not self._had_match:
            self.simulation.run(min(self._fault_phase_s, OVERTIME_MAX_S))

    def _agree(self, healthy: list[Computer]) -> float:
        """Also wait until the healthy players are in the room, and check that it has every confirmed move."""
        took_s = super()._agree(healthy)

        def present() -> list[Laptop]:
            members = reachable_members(healthy)
            if not is_quorum(members, newest_membership(healthy)):
                return []
            return [each for each in self.laptops if each in members]

        self._wait_for(lambda: all(map(_is_playing, present())), "a player did not get back into the room")
        self._play_if_no_match()
        self._check_phones(present)
        self._check_moves(present)
        return took_s

    def _check_phones(self, present: Callable[[], list[Laptop]]) -> None:
        """Wait until each phone that knows a healthy gateway has an answer to its call."""
        pending = [(phone, phone.call) for phone in self.phones if phone.call is not None]

        def are_answered() -> bool:
            usable = {gateway_address(each.number) for each in present()}
            return all(phone.call is not call or usable.isdisjoint(phone.addresses) for phone, call in pending)

        self._wait_for(are_answered, "a guest's call was not answered")

    def _check_moves(self, present: Callable[[], list[Laptop]]) -> None:
        ledger = self.party.ledger
        expected = set(ledger.confirmed)

        def lost() -> set[str]:
            histories = [each.process.machine.moves for each in present() if each.process is not None]
            return (expected & ledger.must_survive()).difference(*histories)

        try:
            self._wait_for(lambda: not present() or not lost(), "")
        except NoProgress:
            raise Violation(f"confirmed moves were lost: {', '.join(sorted(lost())[:5])}") from None

    def _check_states(self, check: Callable[[Any], None] | None) -> None:
        self.simulation.check()
        for laptop in self.laptops:
            if check is not None and laptop.is_kept_running and laptop.process is not None:
                room = laptop.process.machine.room
                if room.match:
                    check(self.party.scenario.schema.load(room))

    def _wait_for(
        self, condition: Callable[[], bool], problem: str, limit_s: float = CONVERGENCE_LIMIT_S
    ) -> float:
        return self.simulation.run_until(condition, limit_s, f"after the faults ended, {problem}")


class SplitTrial(RoomTrial):
    """A run in which the players also continue alone and rejoin. All computers are healthy at the end."""

    def _begin(self) -> None:
        world = self.simulation
        world.observer = _SplitObserver(world, world.computers, 1)
        super()._begin()
        if (delay_s := self.party.scenario.schema.game.continue_after_s) is not None:
            self._schedule_wifi(delay_s)

    def _schedule_wifi(self, delay_s: float) -> None:
        """Turn one laptop's Wi-Fi off and on, because the other faults rarely outlast `continue_after_s`."""
        world = self.simulation
        offline = world.network.offline

        def toggle() -> None:
            if not self.party.has_faults:
                return
            if offline:
                world.trace("the Wi-Fi is on again")
                offline.clear()
            else:
                laptop = world.rng.choice(self.laptops)
                world.trace(f"{laptop} turns its Wi-Fi off")
                offline.add(laptop.number)
            self._schedule_wifi(delay_s)

        world.time.after(world.rng.uniform(0.5, 3.0) * delay_s, toggle)

    def _make_healthy(self) -> list[Computer]:
        self.simulation.network.offline.clear()
        return super()._make_healthy()

    def _choose(self) -> list[Computer]:
        return list(self.laptops)

    def _has_host(self, healthy: list[Computer]) -> bool:
        return True  # a player may first have to continue alone

    def _agree(self, healthy: list[Computer]) -> float:
        """Wait until the players have ended every pause and split, and check that they lost no move unasked."""
        party = self.party
        time = self.simulation.time
        troubled_at = time.now

        def present() -> list[Laptop]:
            return [each for each in self.laptops if each.has_saved_room]

        def is_settled() -> bool:
            nonlocal troubled_at
            if not party.must_stay_split and self._lacks_a_place(present()):
                party.must_stay_split = True
                self.simulation.trace(
                    "the game stays split, because one copy has no place for a player of another"
                )
            if not all(_is_playing(each, may_be_split=party.must_stay_split) for each in present()):
                troubled_at = time.now
            return time.now - troubled_at > REUNION_CHECK_S

        took_s = self._wait_for(is_settled, "the players could not end a pause or a split", REUNION_LIMIT_S)
        self._play_if_no_match()
        self._check_phones(present)
        self._check_moves(present)
        return took_s

    def _lacks_a_place(self, laptops: list[Laptop]) -> bool:
        """Return whether a copy has rightly refused a player who joined another one after the split."""
        game = self.party.scenario.schema.game
        processes = [each.process for each in laptops if each.process is not None]
        for process in processes:
            member = None if process.room is None else process.room._link.member
            if member is None or (failure := search_of(member).rejoin_failure) is None:
                continue
            for copy in (each.machine.room for each in processes):
                if copy.find(member.id) is None and copy.refuse_player(game) == failure.refusal:
                    return True
        return False


class _SplitObserver(Observer):
    """Traces the members' events, but leaves out the checks that assume a single history."""

    _committed = 0

    @property
    def committed(self) -> int:
        """The length of the longest committed log."""
        return self._committed

    def begins(self, process: MemberProcess, node: Components) -> None:
        """Start tracing a member's events."""

        def on_event() -> None:
            event = node.context.events._events[-1]
            if process.is_alive:
                self._record_event(process, event)

        node.context.events.add_wake_callback(lambda: self.world.run_checker(on_event))

    @property
    def tenures(self) -> int:
        """How often a member became the host of any copy."""
        return self.world.happened[BecomeHost.__name__]

    def stepped(self, process: MemberProcess) -> None:
        """Track the hosts, for the faults that target one, and update `committed`."""
        if process.node is not None:
            self._committed = max(self._committed, core_of(process.node).commit_index)
            if process.node.server.session is not None:
                self._host_sessions[process] = process.node.server.session


def _is_playing(laptop: Laptop, *, may_be_split: bool = False) -> bool:
    process = laptop.process
    if process is None or process.room is None:
        return False
    room = process.room
    return room._link.state is LinkState.ENTERED and not room.is_paused and (may_be_split or not room.is_split)
