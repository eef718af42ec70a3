"""The setting of an evening: friends with laptops on one Wi-Fi, who play any game in virtual time."""

import logging
from contextlib import contextmanager

from failover.rooms.session.options import room_settings
from failover.testing.checkers import NoProgress
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.rooms.ledger import AuditedMachine
from failover.testing.simulation.rooms.party import Party, Scenario
from failover.testing.simulation.world import Program
from tests.simulation.support.evenings.people import Friend

FRAME_S = 0.25
"""The interval at which the screens are checked."""


class Evening:
    """Use it inside `with evening.running()`. It is also the `Watcher` of its laptops."""

    def __init__(self, game, seed, *, friends, phones=0, settings=None, link=None, trace=None):
        scenario = Scenario(game, play=None, lobby=None, members=friends, guests=phones, splits=True)
        program = Program(
            machine=lambda: AuditedMachine(scenario.schema, self.party.ledger, self.world),
            serve=None,
            play=None,
            settings=room_settings(settings),
        )
        self.world = SimulatedCluster(seed, program, link=link, trace=trace)
        self.party = Party(self.world, scenario)
        self.friends = self.world.computers
        self.phones = []
        self.on_frame = lambda: None
        self.on_event = lambda friend, event: None
        self._friend_count = friends

    @contextmanager
    def running(self):
        # Without a handler, Python would print the members' warnings between the results.
        discard = logging.NullHandler()
        logging.getLogger("failover").addHandler(discard)
        try:
            with self.world:
                self.friends.extend(Friend(self.party, self, number) for number in range(self._friend_count))
                yield self
        finally:
            logging.getLogger("failover").removeHandler(discard)

    @property
    def now(self):
        return self.world.time.now

    def wait(self, seconds, until=lambda: False):
        """Let time pass, and return whether `until` has ended the wait."""
        deadline = self.now + seconds
        while not until():
            if self.now >= deadline:
                return False
            self.world.run(min(FRAME_S, seconds))
            self.world.check()
            self.on_frame()
        return True

    def expect(self, condition, seconds, problem):
        if not self.wait(seconds, condition):
            raise NoProgress(self.with_screens(f"{problem} within {seconds:g} s"))

    def with_screens(self, problem):
        return "\n    ".join([f"{problem}:", *(each.describe() for each in self.friends if each.lives)])

    def set_wifi(self, friend, *, is_on):
        self.world.trace(f"{friend}'s Wi-Fi goes {'on' if is_on else 'off'}")
        if is_on:
            self.world.network.offline.discard(friend.number)
        else:
            self.world.network.offline.add(friend.number)

    # --- `Watcher` ---

    def begins(self, process, node):
        def count_event():
            kind = type(node.context.events._events[-1]).__name__
            if kind in ("BecomeHost", "GenerationBegan", "Rejoined"):
                self.world.happened[kind] += 1
            if kind in ("GenerationBegan", "Rejoined"):
                self.world.trace(f"    ({process}'s member: {kind}, {node.engine.generation.hex()[:6]})")

        node.context.events.add_wake_callback(count_event)

    def stepped(self, process):
        pass

    def ends(self, process):
        pass
