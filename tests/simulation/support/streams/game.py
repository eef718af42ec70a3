"""A streamed game whose state identifies every call that has led to it, on whichever hosts those ran."""

from dataclasses import dataclass

from failover.rooms import Game, InvalidMove, action, move, tick, timer

RATE = 20
RARE_EVENTS_PER_S = 0.2


@dataclass(eq=False, repr=False)
class Step:
    """One call to the rules. The steps form a tree, which branches wherever a host continued from an older one."""

    number: int
    name: str
    """It is "tick", or else a name that must occur at most once in a history."""
    parent: Step | None = None
    time: float = 0.0
    ticks: int = 0
    """How many ticks the history has, up to and including this step."""
    last_event: Step | None = None
    """The latest step of this history that emitted an event, which may be this one."""
    host: str = ""
    host_session: int = 0
    is_committed: bool = False

    def history(self):
        step = self
        while step is not None:
            yield step
            step = step.parent

    def includes(self, other):
        return next(each for each in self.history() if each.number <= other.number) is other

    def __repr__(self):
        return f"step {self.number} ({self.name})"


@dataclass
class Course:
    step: int
    """The number of the last step. Replies, events and results are such numbers too."""
    distance: int = 0
    rings_at: float = 0.0


@dataclass
class Series:
    step: int = 0
    """The step that ended the last match, so that a history spans all matches."""


def new_game(record_step, is_quiet, *, events_per_s):
    """Return a game that reports each call to `record_step`, and stops changing once `is_quiet()` is true."""

    def advance(course, ctx, name, *, emits):
        course.step = record_step(course.step, name, ctx.time, emits)
        if emits:
            ctx.emit(course.step)

    class Steps(Game[Course]):
        id = "org.example.steps"
        guests = True
        min_players = 1
        max_players = 12
        join_in_progress = True
        continue_after_s = 3
        lobby_type = Series
        event_type = int
        live_type = int

        def setup(self, ctx):
            course = Course(ctx.lobby.step)
            advance(course, ctx, f"setup after step {course.step}", emits=False)
            self.wind(course, ctx)
            return course

        def actions(self, course, player):
            return [action(Steps.act, range(10**12))]

        @tick(RATE, stream=True)
        def update(self, course, ctx, dt):
            if is_quiet():
                return
            assert ctx.time <= course.rings_at + 1e-6, "a timer did not fire"
            course.distance += sum(ctx.live.values())
            advance(course, ctx, "tick", emits=ctx.random.random() < events_per_s / RATE)
            self.maybe_end(course, ctx, 0.05 * dt)

        @move
        def act(self, course, ctx, token: int) -> int:
            advance(course, ctx, f"move {token}", emits=ctx.random.random() < 0.3)
            if ctx.random.random() < 0.1:
                raise InvalidMove("Not now.")
            self.maybe_end(course, ctx, 0.02)
            return course.step

        @timer
        def ring(self, course, ctx, started_in: int):
            assert abs(ctx.time - course.rings_at) < 1e-6, "a timer fired that the state does not expect"
            if not is_quiet():
                advance(course, ctx, f"timer of step {started_in}", emits=ctx.random.random() < 0.3)
                self.wind(course, ctx)
                self.maybe_end(course, ctx, 0.05)

        def wind(self, course, ctx):
            seconds = ctx.random.uniform(0.2, 3.0)
            course.rings_at = ctx.time + seconds
            ctx.start_timer(self.ring, seconds, course.step)

        def maybe_end(self, course, ctx, probability):
            if ctx.random.random() < probability:
                ctx.lobby.step = course.step
                ctx.end(course.step)

    return Steps
