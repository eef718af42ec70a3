"""Laptops on a `Lan` that play the guessing game or Hexhold in a terminal, and lose their link or their power."""

import itertools
import re
import signal
import sys
import time
from contextlib import ExitStack

from demo_game.play import journal
from demo_game.table.commands import (
    Accepted,
    EndTurn,
    Ready,
    Refused,
    Start,
    decode_order_untrusted,
    decode_reply_untrusted,
)
from tests.support import readme
from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.network.support.namespaces import inside
from tests.system.processes.support.sidecars import game_environment
from tests.system.support.program import Program

NAMES = "Ada", "Ben", "Cyn"
COMMANDS = {"ready": Ready, "start": Start, "end": EndTurn}
FAULTS = "link", "power", "freeze", "address"
"""With "address", the laptop loses its link, and returns with a new address."""


def start_python(prefix, arguments, environment) -> Program:
    """Run Python in the network namespace that the command `prefix` enters."""
    environment = game_environment() | {"COLUMNS": "200"} | environment
    return Program(*prefix, sys.executable, "-u", *arguments, cwd=ROOT, env=environment)


class Laptops(ExitStack):
    """The programs of one game, by the number of their laptop. A subclass plays the game."""

    def __init__(self, namespaces, folder, observer, **environment):
        super().__init__()
        self._namespaces, self._folder, self._observer = namespaces, folder, observer
        self._environment = environment
        self.running, self.started = {}, []
        self.code = ""

    def start(self, number):
        environment = {"FAILOVER_ROOMS": str(self._folder / NAMES[number]), **self._environment}
        program = start_python(inside(self._namespaces[number]), self.arguments(number), environment)
        self.callback(program.kill)
        self.running[number] = program
        self.started.append(program)
        self.answer_start_screen(number)
        self.code = self.code or program.expect(r"[Cc]ode: +([-\w]+)\n")[1]

    def answer_start_screen(self, number):
        """Do nothing, for a program that takes the name and the code as arguments."""

    def ask(self, number, line, pattern):
        program = self.running[number]
        since = len(program.output)
        program.type(line)
        return program.expect(pattern, since)[0]

    def wait_for_pair(self, numbers=(0, 1)):
        return self._observer.wait_for_pair([self.running[each].pid for each in numbers])

    def play_rounds(self, lan, count):
        """Take one laptop away in each round. Return each fault with the seconds until the other's next move."""
        delays = []
        for number, fault in zip(range(count), itertools.cycle(FAULTS)):
            host = NAMES.index(self.wait_for_pair().name)
            lost = host if (number + number // len(FAULTS)) % 2 == 0 else 1 - host
            delays.append((fault, self._play_round(lan, lost, fault)))
        self.wait_for_pair()
        self.check_history()
        self.check_no_warnings()
        return delays

    def check_no_warnings(self):
        for program in self.started:
            assert not re.search("has split|discarded|Traceback|may have been", program.output), program.output

    def _play_round(self, lan, lost, fault):
        program = self.running[lost]
        self.play(lost)
        since = len(program.output)
        began_at = time.monotonic()
        if fault == "freeze":
            program.send_signal(signal.SIGSTOP)
        else:
            lan.cut(lost)
        if fault == "power":
            program.kill()
        else:
            answer = self.send_pending(lost)
        delay_s = self.play_alone(1 - lost) - began_at
        if fault in ("link", "address"):
            program.expect("(?i)this computer is offline", since)
        if fault == "address":
            lan.change_address(lost)
        lan.mend(lost)
        if fault == "power":
            self.start(lost)
        else:
            program.send_signal(signal.SIGCONT)
            program.expect(answer, since)
        return delay_s


class Guessers(Laptops):
    def gather(self, count=2):
        self.winners = []
        for number in range(count):
            self.start(number)
            self.play(number)

    def arguments(self, number):
        return "-c", readme.GUESS

    def answer_start_screen(self, number):
        self.running[number].type(NAMES[number], self.code)

    def win(self, number):
        """Find the secret, and return the list of winners."""
        low, high = 1, 100
        while True:
            guess = (low + high) // 2
            answer = self.ask(number, str(guess), "Higher|Lower|Correct.*\n")
            if answer.startswith("Correct"):
                return answer.partition(": ")[2].strip().split(", ")
            low, high = (guess + 1, high) if answer == "Higher" else (low, guess - 1)
            assert low <= high

    def play(self, number):
        self.winners.append(NAMES[number])
        assert self.win(number) == self.winners

    def play_alone(self, number):
        self.ask(number, "0", "Higher")
        answered_at = time.monotonic()
        self.play(number)
        return answered_at

    def send_pending(self, number):
        self.running[number].type("101")
        return "Lower"

    def check_history(self):
        for number in self.running:
            self.play(number)


class Hexholders(Laptops):
    def gather(self, count=2):
        self._seats = count
        for number in range(count):
            self.start(number)
            self._send(number, "ready")
        self._send(0, "start")
        for program in self.running.values():
            program.expect("(?i)round 1")

    def arguments(self, number):
        how = ("join", self.code) if self.code else ("host", f"--players={self._seats}", "--turn=0", "--rounds=99")
        files = (f"--{kind}={self._folder / NAMES[number]}.{kind}" for kind in ("data", "report"))
        return "-m", "demo_game", *how, "--terminal", "--name", NAMES[number], *files

    def play(self, number):
        self._send(number, "end")

    def take_turn(self, numbers):
        """End the turn if one of these players has it, and return whether one had."""
        return any(map(self._end_turn, numbers))

    def _end_turn(self, number):
        def attempt():
            reply = self._send(number, "end")
            return reply != Refused("the move arrived too late") and [reply]  # the client was a turn behind

        return isinstance(wait_for(attempt, "the client to catch up")[0], Accepted)

    def wait_until_alone(self, number):
        program = self.running[number]
        program.expect("unless you type  wait", len(program.output))
        pid = program.pid
        wait_for(
            lambda: any(
                (each.pid, each.is_host, each.voters) == (pid, True, 1) for each in self._observer.reports()
            )
        )
        wait_for(lambda: self._records(number, "event")[-1]["event"] in ("BecomeHost", "HostChanged"))

    def play_alone(self, number):
        self.wait_until_alone(number)
        assert isinstance(self._send(number, "end"), Accepted)
        return time.monotonic()

    def send_pending(self, number):
        self.running[number].type("say Hello?")
        return "No moves were lost"

    def check_history(self):
        """A member applies the whole log again after each return, so its journal ends with the whole game."""
        answers = [each for number in self.running for each in self._records(number, "answer")]

        def is_complete(number):
            by_index = {each["index"]: each["order"] for each in self._records(number, "applied")}
            return all(list(by_index.values()).count(each["order"]) == 1 for each in answers)

        wait_for(lambda: all(map(is_complete, self.running)))

    def _records(self, number, kind):
        path = self._folder / f"{NAMES[number]}.report"
        return [each for each in journal.read(path) if each["kind"] == kind] if path.exists() else []

    def _send(self, number, word):
        """Type a command, and return its reply."""

        def replies():
            return [
                decode_reply_untrusted(bytes.fromhex(each["reply"]))
                for each in self._records(number, "answer")
                if isinstance(decode_order_untrusted(bytes.fromhex(each["order"])).command, COMMANDS[word])
            ]

        count = len(replies())
        self.running[number].type(word)
        return wait_for(lambda: replies()[count:], lambda: self.running[number].output[-2000:])[0]
