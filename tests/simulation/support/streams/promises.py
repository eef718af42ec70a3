"""Checks what the players of a streamed game are shown against the calls that its rules have received.

Nothing here knows how a host chooses the state from which it continues.
"""

from failover.rooms import EventsMissed, GameEvent, InvalidMove
from failover.rooms.protocol.answers import OUTDATED
from failover.rooms.protocol.event_log import KEPT_MAX
from failover.testing.checkers import Violation
from failover.testing.simulation.rooms.phone import Phone
from tests.simulation.support.streams.game import RATE, Step
from tests.simulation.support.streams.rollbacks import Migration

AHEAD_MAX_S = 1.3


def require(condition, problem):
    if not condition:
        raise Violation(problem)


class Record:
    """The steps of one run, and what any player has been told about them."""

    def __init__(self, trial, events):
        self.world = trial.simulation
        self.has_forks = trial.party.scenario.splits
        self.events = events
        self.steps = [Step(0, "start", is_committed=True)]
        self.confirmed = []
        """Each confirmed step, and how a player learned of it: in a "reply", an "event" or a "result"."""
        self.rejected = set()
        self.migrations = []
        self._trial = trial
        self._steps_by_state = {}

    def add_step(self, parent_number, name, time, emits):
        parent = self.steps[parent_number]
        step = Step(len(self.steps), name, parent, time, parent.ticks + (name == "tick"))
        step.last_event = step if emits else parent.last_event
        self.steps.append(step)
        self.world.run_checker(self._on_step, step)
        return step.number

    def _on_step(self, step):
        parent = step.parent
        observer = self.world.observer
        step.host_session = observer.tenures
        if not self.has_forks and (host := observer.host()) is not None:
            step.host = host.computer.name
        self.world.trace(f"{step} follows step {parent.number} at ctx.time {step.time:.3f}")
        self.world.happened[f"ran a {step.name.split()[0]}"] += 1
        self._note_commits()
        require(step.time >= parent.time, f"ctx.time went back by {parent.time - step.time:.3g} s in {step}")
        if step.name != "tick":
            require(all(each.name != step.name for each in parent.history()), f"a call took effect twice: {step}")

    def committed_on(self, process):
        """Return the last step in a member's committed state."""
        room = process.machine.room
        if not room.match:
            return self.steps[0]
        if room.game not in self._steps_by_state:
            self._steps_by_state[room.game] = self.steps[self._trial.party.scenario.schema.load(room).step]
        return self._steps_by_state[room.game]

    def _note_commits(self):
        for laptop in self._trial.laptops:
            if laptop.process is not None:
                step = self.committed_on(laptop.process)
                while not step.is_committed:
                    step.is_committed = True
                    step = step.parent

    def confirm(self, number, kind):
        step = self.steps[number]
        self.world.happened[f"{kind} received"] += 1
        self.confirmed.append((step, kind))
        return step

    def check_lead(self, shown, name):
        self._note_commits()
        logged = next(each for each in shown.history() if each.is_committed)
        ahead_s = (shown.ticks - logged.ticks) / RATE
        require(ahead_s <= AHEAD_MAX_S, f"a view ran {ahead_s:g} s ahead of the log: {shown} on {name}")
        self.world.happened["view ahead of the log"] += ahead_s > 0

    def check_survivors(self, last_steps):
        """Check the final histories. A fork may drop ticks and timers unasked, and anything else with consent."""
        kept = {step for last in last_steps for step in last.history()}
        has_consent = bool(self._trial.party.ledger.given_up)
        for step, kind in self.confirmed:
            may_be_dropped = self.has_forks and (has_consent or kind == "event")
            require(step in kept or may_be_dropped, f"a confirmed {kind} was lost: {step}")
        if not self.has_forks:
            applied = sorted(self.rejected & {step.name for step in kept})
            require(not applied, f"a rejected move took effect: {applied}")


class Screen:
    """What one player has been shown of one copy of the game."""

    def __init__(self, record, name):
        self.record = record
        self.name = name
        self.shown = record.steps[0]
        self.last_event = None
        self._confirmed = record.steps[0]

    def confirm(self, number, kind):
        step = self.record.confirm(number, kind)
        if not self._confirmed.includes(step):
            require(
                step.includes(self._confirmed), f"a {kind} contradicts {self._confirmed}: {step} on {self.name}"
            )
            self._confirmed = step
        return step

    def on_event(self, number):
        step = self.confirm(number, "event")
        is_next = self.last_event in (None, step.parent.last_event)
        require(is_next, f"an event was lost or repeated: {step} after {self.last_event} on {self.name}")
        self.last_event = step

    def on_events_missed(self):
        has_reason = self.record.has_forks or len(self.record.steps) > KEPT_MAX
        require(has_reason, f"events were reported as missed on {self.name}")
        self.last_event = None

    def show(self, number, result):
        step = self.record.steps[number]
        if result is not None:
            require(self.confirm(result, "result") is step, f"a result came with another view on {self.name}")
        require(step.includes(self._confirmed), f"a view lacks confirmed {self._confirmed}: {step} on {self.name}")
        if step is not self.shown:
            self.record.check_lead(step, self.name)
        self.shown = step

    def has_reached(self, step):
        return self.shown is step and self.last_event in (None, step.last_event)


class Window:
    """The program of a player at a computer, which polls its room in every frame."""

    def __init__(self, record, room):
        self.screen = Screen(record, room.player.name)
        self.replies = {}
        self._record = record
        self._room = room
        self._run = 0
        self._newest = record.steps[0]
        """The latest step that this player has seen."""

    def draw(self):
        room = self._room
        # Reading a reply advances the view, so the replies come first.
        answered = [self._take_reply(name) for name, reply in list(self.replies.items()) if reply.done()]
        events = room.poll()
        if room._reader.run != self._run:  # the player has joined another copy of the game
            self._run = room._reader.run
            self.screen = Screen(self._record, self.screen.name)
        else:
            for number in filter(None, answered):
                self.screen.confirm(number, "reply")
        for event in events:
            if isinstance(event, GameEvent):
                self.screen.on_event(event.value)
            elif isinstance(event, EventsMissed) and not event.is_link_slow:
                self.screen.on_events_missed()
        if room.view is not None and (events or answered):
            before = self.screen.shown
            self.screen.show(room.view.step, room.result)
            if not self._record.has_forks:
                self._measure(before, self.screen.shown)

    def _take_reply(self, name):
        reply = self.replies.pop(name)
        if isinstance(reply.exception(), InvalidMove):
            self._record.rejected.add(name)
        if reply.exception() is not None:
            return None
        require(self._record.steps[reply.result()].name == name, f"another move's reply arrived for {name}")
        return reply.result()

    def _measure(self, before, step):
        world = self._record.world
        if not step.includes(before):
            world.trace(f"the view of {self.screen.name} goes back from {before} to {step}")
            world.happened["view went back"] += 1
            is_same_host = before.host_session == world.observer.tenures and world.observer.host() is not None
            require(not is_same_host, f"a view went back without a migration on {self.screen.name}")
        newest = self._newest
        if step.host_session > newest.host_session > 0:
            shared = next(each for each in newest.history() if step.includes(each))
            undone_s = (newest.ticks - shared.ticks) / RATE
            self._record.migrations.append(
                Migration(self._record.events, newest.host == self.screen.name, undone_s)
            )
        if step.number > newest.number:
            self._newest = step


class Guest(Phone):
    """A phone that checks its responses."""

    def __init__(self, party, number, record, wants_to_move):
        super().__init__(party, number)
        self.screen = Screen(record, self.name)
        self._record = record
        self._wants_to_move = wants_to_move
        self._confirmed = 0

    def _act(self, update):
        if update["state"]["phase"] != "playing" or self._wants_to_move(self._rng):
            super()._act(update)

    def _post(self, path, body, on_response):
        if path == "poll":
            body = body | {"confirmed": self._confirmed}
        super()._post(path, body, on_response)

    def _on_polled(self, response):
        if "state" in response:
            self._check_update(response)
        super()._on_polled(response)

    def _check_update(self, response):
        if self.update is None or _generation(self.update) != _generation(response):
            self.screen = Screen(self._record, self.name)
            events = []  # the number in the poll referred to another copy
        else:
            events = response["events"]
        if response.get("has_lost_moves"):
            require(self._record.has_forks, f"moves were reported as lost on {self.name}")
            self._confirmed = 0
        if response["has_missed_events"]:
            self.screen.on_events_missed()
        for number in events:
            self.screen.on_event(number)
        state = response["state"]
        if state["view"] is not None:
            self.screen.show(state["view"]["step"], state["result"])

    def _on_answered(self, response):
        call = self.call
        if call["type"] == "move" and response["status"] == 200:
            if response["rejected"] is None:
                self._confirmed = call["number"]
                self._record.confirm(response["value"], "reply")
            else:
                self._record.rejected.add(f"move {call['arguments']['token']}")
                is_outdated = response["rejected"] == OUTDATED
                require(self._record.has_forks or not is_outdated, f"a move counted as outdated on {self.name}")
        super()._on_answered(response)


def _generation(response):
    return response["basis"].partition("-")[0]
