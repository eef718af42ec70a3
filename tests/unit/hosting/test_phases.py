"""A script's phases lose no confirmed save, whatever the order of elections, crashes and late news."""

import itertools
import random
from dataclasses import dataclass, replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.hosting.player.phases import FAILURES_MAX, RECOVERED_S, START_TIMEOUT_S, Action, Facts, Life, Phase

STEP_S = 0.25


@dataclass
class Log:
    """Raft, reduced to what it guarantees: only the current term commits, and a new leader has every commit."""

    term: int = 0
    server_id: bytes = b""
    world: tuple[int, ...] = ()
    uncommitted_claim: bytes | None = None


@dataclass
class Process:
    is_attached: bool = False
    is_listening: bool = False
    world: tuple[int, ...] | None = None
    term: int | None = None
    """The period through which the server's saves enter the log."""


class Computer:
    """Stands for the supervisor. Its term and its copy of the log stay outdated until it is given the news."""

    def __init__(self, game):
        self.game = game
        self.log = game.log
        self.life = Life(lambda: next(game.numbers).to_bytes(8))
        self.process = None
        self.term = None
        self.named_id = b""
        self.is_suspended = False
        self.is_closing = False

    @property
    def is_leader(self):
        return self.term == self.log.term

    def facts(self):
        return Facts(
            epoch=self.term,
            named_id=self.named_id,
            is_attached=self.process is not None and self.process.is_attached,
            is_listening=self.process is not None and self.process.is_listening,
            is_suspended=self.is_suspended,
            is_closing=self.is_closing,
        )

    def advance(self):
        for _ in range(10):
            action = self.life.advance(self.game.distort(self.facts(), self.life))
            if action is None:
                return
            self._perform(action)
        pytest.fail("the transitions do not end")

    def _perform(self, action):
        if action is Action.LAUNCH:
            assert self.process is None and not self.is_closing
            self.process = Process()
        elif action is Action.START:
            assert self.process.is_attached and self.process.world is None
            self.process.world = self.log.world
            self.process.term = self.term
        elif action is Action.RESUME:
            assert self.process.world is not None
            self.process.term = self.term
        elif action is Action.KILL:
            self.process = None

    # --- what can happen ---

    def win_election(self):
        self.log.server_id = self.log.uncommitted_claim or self.log.server_id
        self.log.uncommitted_claim = None
        self.log.term += 1
        self.term = self.log.term
        self.replicate()

    def lose_lease(self):
        self.term = None

    def replicate(self):
        self.named_id = self.log.server_id

    def run_script(self):
        if self.process is not None:
            self.process.is_attached = True
            self.process.is_listening = self.process.world is not None

    def propose_claim(self):
        if self.is_leader and self.life.phase is Phase.CLAIMING:
            self.log.uncommitted_claim = self.life.server_id

    def commit_claim(self):
        if self.is_leader and self.log.uncommitted_claim:
            self.log.server_id = self.log.uncommitted_claim
            self.log.uncommitted_claim = None
            self.replicate()

    def save(self):
        """Return whether a move was confirmed."""
        process = self.process
        if process is None or process.world is None or process.term != self.log.term:
            return False
        move = next(self.game.numbers)
        process.world = self.log.world = (*process.world, move)
        self.game.confirmed.append(move)
        assert list(self.log.world) == self.game.confirmed, "a confirmed move was lost"
        return True

    def crash(self):
        if self.process is not None:
            self.process = None
            self.life.on_failure(self.term)
            assert self.life.must_resign(self.term) == (self.term is not None)

    def step(self):
        fault = self.life.step(STEP_S, self.term, is_paused=False)
        if fault:
            self.crash()
        return fault

    def edit(self):
        is_server = self.process is not None and self.process.world is not None
        if self.life.retry():
            assert not is_server
            self.process = None

    def restart(self):
        if self.term is not None and not self.life.must_resign(self.term):
            self.process = None
            self.life.on_restart(self.term)
            assert self.life.must_resign(self.term)

    def toggle_pause(self):
        self.is_suspended = not self.is_suspended

    def toggle_closing(self):
        self.is_closing = not self.is_closing

    def start_server(self):
        for happen in (self.step, self.run_script, self.propose_claim, self.commit_claim):
            self.advance()
            happen()
        self.advance()

    def serve(self):
        """Let this computer run undisturbed, and return whether its server then confirms a move."""
        self.start_server()
        self.run_script()
        self.advance()
        return self.save()

    def take_over(self):
        self.win_election()
        return self.serve()


EVENTS = (
    "advance",
    "win_election",
    "lose_lease",
    "replicate",
    "run_script",
    "propose_claim",
    "commit_claim",
    "save",
    "crash",
    "step",
    "edit",
    "restart",
    "toggle_pause",
    "toggle_closing",
    "start_server",
    "serve",
    "take_over",
)


class Game:
    def __init__(self, distort=lambda facts, life: facts):
        self.distort = distort
        self.log = Log()
        self.numbers = itertools.count(1)
        self.confirmed = []
        self.computers = [Computer(self) for _ in range(3)]

    def play(self, history):
        for number, event in history:
            getattr(self.computers[number], event)()


histories = st.lists(st.tuples(st.integers(0, 2), st.sampled_from(EVENTS)), min_size=30, max_size=150)


def random_history(seed):
    rng = random.Random(seed)
    return [(rng.randrange(3), rng.choice(EVENTS)) for _ in range(150)]


@given(histories)
def test_no_confirmed_move_is_lost_and_play_continues_on_any_computer_that_has_not_given_up(history):
    game = Game()
    game.play(history)
    for computer in game.computers:
        computer.is_suspended = False
        computer.is_closing = False
        has_given_up = computer.life.has_given_up
        assert computer.take_over() != has_given_up
        assert computer.life.must_resign(computer.term) == has_given_up


@given(histories)
def test_once_the_news_has_spread_at_most_one_server_is_left(history):
    game = Game()
    game.play(history)
    for computer in game.computers:
        computer.replicate()
        computer.advance()
    servers = [each for each in game.computers if each.process and each.process.world is not None]
    assert [each.life.server_id for each in servers] in ([], [game.log.server_id])


def test_the_check_finds_a_server_that_ignores_the_log():
    def always_named(facts, life):
        return replace(facts, named_id=life.server_id)

    with pytest.raises(AssertionError, match="a confirmed move was lost"):
        for seed in range(20):
            Game(always_named).play(random_history(seed))


@pytest.mark.slow
def test_the_histories_reach_every_phase():
    seen = set()
    for seed in range(50):
        game = Game()
        for event in random_history(seed):
            game.play([event])
            seen.update(each.life.phase for each in game.computers)
    assert seen == set(Phase)


def test_a_computer_that_has_retired_as_a_standby_tries_once_more_as_the_host_and_again_after_an_edit():
    ada, _, _ = Game().computers
    for _ in range(FAILURES_MAX):
        ada.advance()
        ada.crash()
    ada.advance()
    assert ada.process is None

    ada.win_election()
    ada.advance()
    ada.crash()
    assert ada.life.has_given_up and not ada.take_over()

    ada.edit()
    assert ada.take_over()


def test_a_held_server_continues_unless_another_one_has_loaded_the_world():
    ada, ben, _ = Game().computers
    assert ada.take_over()
    first = ada.process
    ada.lose_lease()
    ada.advance()
    assert ada.life.phase is Phase.HELD
    ben.win_election()
    assert ada.take_over() and ada.process is first

    assert ben.take_over()
    assert ada.take_over() and ada.process is not first


def test_a_host_whose_script_has_failed_starts_no_server_until_its_next_period():
    ada = Game().computers[0]
    assert ada.take_over()
    ada.crash()
    assert not ada.serve()
    assert ada.life.phase is Phase.STANDBY
    assert ada.take_over()


def test_only_failures_in_a_row_retire_a_computer():
    ada = Game().computers[0]
    for _ in range(2 * FAILURES_MAX):
        assert ada.take_over()
        for _ in range(round(RECOVERED_S / STEP_S)):
            ada.step()
        ada.crash()
    for _ in range(FAILURES_MAX - 1):
        assert ada.take_over()
        ada.crash()
    assert not ada.take_over()
    assert ada.process is None


@pytest.mark.parametrize("phase", [Phase.LAUNCHING, Phase.STARTING])
def test_each_failure_doubles_the_time_for_a_host_to_start(phase):
    ada = Game().computers[0]
    for timeout_s in (START_TIMEOUT_S, 2 * START_TIMEOUT_S):
        ada.win_election()
        ada.advance()
        if phase is Phase.STARTING:
            ada.start_server()
        assert not any(ada.step() for _ in range(round(timeout_s / STEP_S) - 2))
        assert (ada.step() or ada.step()).startswith(
            "did not listen" if phase is Phase.STARTING else "did not call"
        )


def test_a_slow_script_does_not_fail_on_a_follower_or_during_a_pause():
    ada = Game().computers[0]
    ada.advance()
    for epoch, is_paused in [(None, False), (1, True)]:
        assert not any(ada.life.step(STEP_S, epoch, is_paused=is_paused) for _ in range(1000))


def test_a_standby_is_late_until_one_of_its_processes_has_attached():
    ada = Game().computers[0]
    ada.advance()
    for _ in range(round(START_TIMEOUT_S / STEP_S)):
        assert not ada.life.is_late
        ada.step()
    assert ada.life.is_late
    ada.edit()
    assert ada.process is None
    ada.advance()
    assert ada.life.is_late
    assert ada.take_over()
    assert not ada.life.is_late


def test_restarts_never_retire_a_computer():
    ada = Game().computers[0]
    for _ in range(2 * FAILURES_MAX):
        assert ada.take_over()
        ada.restart()
