"""The Raft scenario script language: its commands, and how script files are parsed, run and written.

A script starts with a title and a sentence or two on its purpose. The rest is a list of commands, each followed by
the trace that it produced:

    > a proposes x
        a           stores 3/2 x
        a -> b c    AppendEntries      term 2, after 2/2: 3/2 x; commit 2

Lines that start with `#` are comments. Time advances only during `settle`, `wait`, `until`, `elect` and `stands`.
The commands are the methods of `Story`, and the conditions are in `script_conditions`.
"""

import dataclasses
import math
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from failover.ids import LogIndex, MemberId, Term
from failover.raft import messages
from failover.raft.messages import Entry
from failover.raft.timing import Timing
from failover.settings import Settings
from tests.unit.raft.support import script_trace as words
from tests.unit.raft.support.script_conditions import ScriptError, condition, live, member
from tests.unit.raft.support.script_process import Process
from tests.unit.raft.support.script_world import Envelope, Rule, World, ids

INDENT = "    "
LIMIT_S = 3.0
"""The default timeout of `until`, and the timeout of `elect` and `stands`, in seconds."""


class ExpectationFailed(AssertionError):
    """A condition that the script expects or waits for does not hold."""


Command = Callable[..., None]
_COMMANDS: list[tuple[re.Pattern[str], Command, bool]] = []


def command(pattern: str, *, changes_nothing: bool = False) -> Callable[[Command], Command]:
    """Return a decorator that registers a method as the command for lines that match `pattern`."""

    def remember(function: Command) -> Command:
        _COMMANDS.append((re.compile(pattern), function, changes_nothing))
        return function

    return remember


@dataclass
class Part:
    """One part of a script: a command with its trace, a comment or a blank line."""

    number: int
    text: str
    trace: list[str] = field(default_factory=list)

    @property
    def is_command(self) -> bool:
        return self.text.startswith("> ")


@dataclass
class Script:
    """A parsed script file."""

    head: list[str]
    parts: list[Part]

    def __str__(self) -> str:
        lines = [*self.head, ""]
        for part in self.parts:
            lines.append(part.text)
            lines += [INDENT + line for line in part.trace]
        return "\n".join(lines) + "\n"


def read(text: str) -> Script:
    """Parse a script. Raises ScriptError if it is malformed."""
    lines = text.split("\n")
    while lines and not lines[-1]:
        lines.pop()
    if "" not in lines:
        raise ScriptError("line 1: a script must start with a title, a sentence on its purpose and a blank line")
    end = lines.index("")
    if end < 2:
        raise ScriptError("line 1: the title must be followed by a sentence on the script's purpose")
    parts: list[Part] = []
    for number, line in enumerate(lines[end + 1 :], end + 2):
        if line == "" or line.startswith(("> ", "#")):
            parts.append(Part(number, line.rstrip()))
        elif line.startswith(INDENT) and parts and parts[-1].is_command:
            parts[-1].trace.append(line[len(INDENT) :])
        else:
            raise ScriptError(f"line {number}: expected a command (>), a trace below a command, or a comment (#)")
    if not any(part.text.startswith("> expect ") for part in parts):
        raise ScriptError("a script must have at least one `expect` command")
    return Script(lines[:end], parts)


def run(script: Script) -> Script:
    """Run a script, and return a copy with the traces that its commands actually produced."""
    story = Story()
    done = []
    for part in script.parts:
        if part.is_command:
            try:
                trace = story.carry_out(part.text.removeprefix("> "))
            except ScriptError as error:
                raise ScriptError(f"line {part.number}: {part.text}\n{error}") from None
            except AssertionError as error:  # raised by an expectation, a safety checker or the core
                done.append(Part(part.number, part.text, story.world.trace.take()))
                so_far = str(Script(script.head, done))
                kind = ExpectationFailed if isinstance(error, ExpectationFailed) else type(error)
                raise kind(f"line {part.number}: {part.text}\n{error}\n\nso far:\n{so_far}") from error
            done.append(Part(part.number, part.text, trace))
        else:
            done.append(part)
    return Script(script.head, done)


class Story:
    """The interpreter for one script. Each method decorated with `command` implements a script command."""

    def __init__(self) -> None:
        self.world = World(Settings.wired().timing)

    def carry_out(self, line: str) -> list[str]:
        """Execute one command and return its trace."""
        for pattern, function, changes_nothing in _COMMANDS:
            if (match := pattern.fullmatch(line)) is not None:
                if not changes_nothing:
                    self.world.trace.forget()
                function(self, **match.groupdict())
                return self.world.trace.take()
        raise ScriptError(f"unknown command {line!r}")

    # --- setup ---

    @command(r"settings (?P<pairs>.+)")
    def settings(self, pairs: str) -> None:
        """`settings snapshot_entries=5 kept_entries=2`: set fields of `Timing`. Must come before `cluster`."""
        known = {f.name: f.type for f in dataclasses.fields(Timing)}
        given = dict(pair.split("=", 1) for pair in pairs.split())
        if (strange := given.keys() - known.keys()) or self.world.processes:
            raise ScriptError(
                f"no such setting: {strange}" if strange else "`settings` must come before `cluster`"
            )
        numbers = {key: int(value) if known[key] is int else float(value) for key, value in given.items()}
        self.world = World(dataclasses.replace(self.world.timing, **numbers))  # type: ignore[arg-type]

    @command(
        r"cluster (?P<voters>[\w ]+?)( learners (?P<learners>[\w ]+?))?( witness (?P<witness>\w+))?"
        r"( led by (?P<leader>\w+))?"
    )
    def cluster(self, voters: str, learners: str | None, witness: str | None, leader: str | None) -> None:
        """`cluster a b c learners d led by a`: create members whose logs hold only the bootstrap entry.

        In `cluster a b w witness w`, all three members vote, but w never hosts.

        With "led by", the named member is elected and becomes the host, and the cluster settles. The trace omits
        that election.
        """
        if self.world.processes:
            raise ScriptError("a script can create only one cluster")
        self.world.start_cluster(voters.split(), (learners or "").split(), (witness or "").split())
        if leader:
            self.elect(leader)
            self.world.trace.take()
            self.mark()
            self.status()

    @command(r"log (?P<a>\w+) (?P<terms>[\d ]+)(, term (?P<term>\d+))?")
    def log(self, a: str, terms: str, term: str | None) -> None:
        """`log b 1 1 4, term 7`: start b in term 7, with entries of the given terms in its log."""
        numbers = [int(each) for each in terms.split()]
        old = member(self.world, a).disk.entries[LogIndex(1)]
        entries = [old]
        for index, each in enumerate(numbers[1:], 2):
            entries.append(Entry(LogIndex(index), Term(each), f"{chr(95 + index)}{each}".encode()))
        if self.world.now or numbers[0] != old.term:
            raise ScriptError("`log` must come before time advances, and its first entry must have term 1")
        process = member(self.world, a)
        process.crash()
        process.disk = self.world.new_disk(int(term or numbers[-1]), *entries)
        process.start()

    @command(r"newcomer (?P<a>\w+)")
    def newcomer(self, a: str) -> None:
        """Start a new process with an empty disk."""
        if a in self.world.processes:
            raise ScriptError(f"member {a!r} already exists; IDs cannot be reused")
        self.world.add(a, self.world.new_disk())

    # --- time ---

    @command(r"settle", changes_nothing=True)
    def settle(self) -> None:
        """Advance time until only heartbeats are in flight."""
        self.world.settle()

    @command(r"wait (?P<time>\S+)", changes_nothing=True)
    def wait(self, time: str) -> None:
        """`wait 30ms` or `wait 2s`: advance time by that duration."""
        self.world.run(seconds(time))

    @command(r"until (?P<sentence>.+?)( within (?P<time>\S+))?", changes_nothing=True)
    def until(self, sentence: str, time: str | None) -> None:
        """`until b hosts within 200ms`: advance time until the condition holds, and fail on timeout."""
        holds = condition(sentence)
        limit = seconds(time) if time else LIMIT_S
        if not self.world.reaches(lambda: holds(self.world), limit):
            raise ExpectationFailed(f"the condition did not hold within {limit} s")

    @command(r"elect (?P<a>\w+)")
    def elect(self, a: str) -> None:
        """Let only this member campaign until it is the host, then let the cluster settle."""
        self._only(a, lambda: bool(self.world.hosts) and self.world.hosts[0].name == a)
        self.world.settle()

    @command(r"(?P<a>\w+) stands")
    def stand(self, a: str) -> None:
        """Advance time until this member campaigns, and keep the others from campaigning meanwhile."""
        process = live(self.world, a)
        self._only(a, lambda: process.core._candidate_role.election is not None)

    @command(r"(only (?P<who>[\w ]+)|everybody) may stand")
    def may_stand(self, who: str | None) -> None:
        """Suspend the election timers of all members but the named ones, until `everybody may stand`."""
        self._may_stand(who.split() if who else None)

    def _may_stand(self, who: list[str] | None) -> None:
        self.world.only_stands = who
        for process in self.world.processes.values():
            if process.is_running:
                process.round()  # reschedules the next tick

    def _only(self, a: str, reached: Callable[[], bool]) -> None:
        world = self.world
        live(world, a)
        before, world.only_stands = world.only_stands, [a]
        if not world.reaches(reached, LIMIT_S):
            raise ExpectationFailed(f"{a} did not get far enough in its election within {LIMIT_S} s")
        self._may_stand(before)

    # --- requests to members ---

    @command(r"(?P<a>\w+) proposes (?P<what>.+)", changes_nothing=True)
    def propose(self, a: str, what: str) -> None:
        """`a proposes x y` or `a proposes 10 entries`: propose in one round, or in one each with "one by one"."""
        process = live(self.world, a)
        one_by_one = what.endswith(" one by one")
        what = what.removesuffix(" one by one")
        many = re.fullmatch(r"(\d+) entries", what)
        texts = [f"e{n}" for n in range(1, int(many[1]) + 1)] if many else what.split()
        for text in texts:
            if process.core.propose(text.encode(), process.clock()) is None:
                self.world.trace.write(a, f"refuses {text}")
            if one_by_one:
                process.round()
        process.round()

    @command(r"(?P<a>\w+) changes voters to (?P<voters>[\w ]+?)( and learners to (?P<learners>[\w ]+))?")
    def change(self, a: str, voters: str, learners: str | None) -> None:
        """`a changes voters to a b d and learners to c`: request exactly this membership."""
        process = live(self.world, a)
        wanted = ids(voters.split()), ids((learners or "").split())
        if process.core.change_membership(*wanted, b"", process.clock()) is None:
            self.world.trace.write(a, "refuses the change")
        process.round()

    @command(r"(?P<a>\w+) hands over( to (?P<b>\w+))?")
    def hand_over(self, a: str, b: str | None) -> None:
        """Transfer leadership to the named member, or to the best candidate if none is named."""
        process = live(self.world, a)
        target = MemberId(b.encode()) if b else None
        agreed = process.core.hand_over(target, process.clock())
        self.world.trace.write(a, "agrees to hand over" if agreed else "refuses to hand over")
        process.round()

    @command(r"(?P<a>\w+) resigns")
    def resign(self, a: str) -> None:
        """Make the leader step down without choosing a successor."""
        process = live(self.world, a)
        process.core.resign(process.clock())
        process.round()

    @command(r"(?P<a>\w+) is about to close")
    def close(self, a: str) -> None:
        """Mark the member as leaving, which it reports in its next responses."""
        live(self.world, a).core.set_leaving(True)

    @command(r"(?P<a>\w+) reads", changes_nothing=True)
    def read(self, a: str) -> None:
        """Request a lease-based read from the member."""
        process = live(self.world, a)
        index = self.world.last_read = process.core.read_index(process.clock())
        self.world.trace.write(a, "cannot answer a read" if index is None else f"answers a read as of {index}")
        process.round()

    @command(r"the server function of (?P<a>\w+) (?P<how>unwinds slowly|has unwound)")
    def unwind(self, a: str, how: str) -> None:
        """Make the member's server function slow to stop, or report that it has stopped."""
        process = live(self.world, a)
        process.host_is_slow = how == "unwinds slowly"
        if not process.host_is_slow:
            process.host_stopped()

    # --- processes, disks, clocks ---

    @command(r"crash (?P<who>[\w ]+)")
    def crash(self, who: str) -> None:
        """Kill the named processes immediately."""
        for a in who.split():
            live(self.world, a).crash()

    @command(r"restart (?P<who>[\w ]+)")
    def restart(self, who: str) -> None:
        """Restart the named processes from their disks."""
        for a in who.split():
            if member(self.world, a).alive:
                raise ScriptError(f"cannot restart {a!r}: it has not crashed")
            member(self.world, a).start()

    @command(r"pause (?P<a>\w+)")
    def pause(self, a: str) -> None:
        """Suspend the process."""
        live(self.world, a).pause()

    @command(r"resume (?P<a>\w+)")
    def resume(self, a: str) -> None:
        """Resume a suspended process."""
        live(self.world, a).resume()

    @command(r"the disk of (?P<a>\w+) (?P<how>is fast|is worked by hand|is full|takes \S+)")
    def disk(self, a: str, how: str) -> None:
        """Set how long the member's writes take. A full disk completes no writes until it is fast again."""
        takes = seconds(how.removeprefix("takes ")) if how.startswith("takes") else math.inf
        member(self.world, a).use_disk(0.0 if how == "is fast" else takes)

    @command(r"stored (?P<a>\w+)( (?P<count>\d+))?")
    def stored(self, a: str, count: str | None) -> None:
        """Complete the member's next `count` pending writes, or all of them if there is no count."""
        if not live(self.world, a).finish_writes(int(count) if count else None):
            raise ScriptError(f"{a} has no pending writes")

    @command(r"the clock of (?P<a>\w+) is (?P<percent>\d+)% (?P<how>fast|slow)")
    def clock(self, a: str, percent: str, how: str) -> None:
        """Make the member's clock run faster or slower than true time by the given percentage."""
        part = int(percent) / 100
        live(self.world, a).run_at(1 + part if how == "fast" else 1 - part)

    # --- network ---

    @command(r"(?P<fate>cut|hold) (?P<links>.+)")
    def break_links(self, fate: str, links: str) -> None:
        """`cut a -> b`, `cut a <-> all`, `hold b -> a AppendResponse`: drop messages, or hold them for later."""
        for a, b, kind in self._links(links):
            self.world.rules.append(Rule(a, b, kind, fate))

    @command(r"heal( (?P<links>.+))?")
    def heal(self, links: str | None) -> None:
        """Restore the given links, or all links, and deliver their held messages in order."""
        wanted = None if links is None else {(a, b) for a, b, _ in self._links(links)}
        healed = [rule for rule in self.world.rules if wanted is None or (rule.sender, rule.to) in wanted]
        self.world.rules = [rule for rule in self.world.rules if rule not in healed]
        for letter in list(self.world.held):
            if wanted is None or (letter.sender, letter.to) in wanted:
                self._take(letter)

    @command(r"(?P<how>deliver|drop|repeat) (?P<links>.+?)( (?P<which>first|last))?")
    def held(self, how: str, links: str, which: str | None) -> None:
        """Deliver or drop held messages. `repeat` delivers a copy and keeps holding the original."""
        links_, world = list(self._links(links)), self.world
        found = [
            letter
            for letter in world.held
            if any((letter.sender, letter.to) == (a, b) and kind in (None, letter.kind) for a, b, kind in links_)
        ]
        if not found:
            raise ScriptError("no such message is held")
        for letter in {"first": found[:1], "last": found[-1:]}.get(which or "", found):
            if how == "drop":
                world.held.remove(letter)
                world.lost(letter)
            elif how == "repeat":
                world.deliver(letter)
            else:
                self._take(letter)

    def _take(self, letter: Envelope) -> None:
        self.world.held.remove(letter)
        self.world.deliver(letter)

    def _links(self, text: str) -> Iterator[tuple[str, str, str | None]]:
        """Parse `a -> b c`, `a <-> all` or `a -> b AppendEntries` into (sender, recipient, message type)
        tuples.
        """
        match = re.fullmatch(r"(\w+) (<?->) ([a-z0-9 ]+?)(?: ([A-Z]\w+))?", text)
        if match is None or not (match[4] is None or hasattr(messages, match[4])):
            raise ScriptError(
                f"invalid link {text!r}; write it like `a -> b`, `a <-> all` or `a -> b AppendEntries`"
            )
        everybody = list(self.world.processes)
        from_ = everybody if match[1] == "all" else [match[1]]
        to = everybody if match[3] == "all" else match[3].split()
        for a in from_:
            for b in to:
                if member(self.world, a) is not member(self.world, b):
                    yield a, b, match[4]
                    if match[2] == "<->":
                        yield b, a, match[4]

    # --- observation ---

    @command(r"show everything")
    def show_everything(self) -> None:
        """Include all heartbeats and repeated messages in the trace from this point on."""
        self.world.trace.shows_all = True

    @command(r"mark", changes_nothing=True)
    def mark(self) -> None:
        """Reset the record of sent messages that conditions such as `no AppendEntries` check."""
        self.world.sent.clear()

    @command(r"status", changes_nothing=True)
    def status(self) -> None:
        """Write one status line per member to the trace."""
        for process in self.world.processes.values():
            self.world.trace.write(process.name, _status(process))

    @command(r"expect (?P<sentence>.+)", changes_nothing=True)
    def expect(self, sentence: str) -> None:
        """Fail the script unless the condition holds, regardless of its traces."""
        if not condition(sentence)(self.world):
            self.status()
            raise ExpectationFailed(f"expectation failed: {sentence}")


def _status(process: Process) -> str:
    if not process.alive:
        return "is down"
    core, log = process.core, process.core.log
    text = f"{process.describe_role()}, log ends {log.last_index}/{log.last_term}, commit {core.commit_index}"
    if log.membership is not None:
        text += f", {words.membership(log.membership)}"
    return text + (f", HOSTS in term {core.host_term}" if core.host_term else "")


def seconds(text: str) -> float:
    """Convert a duration such as `30ms` or `1.5s` to seconds."""
    match = re.fullmatch(r"([\d.]+)(ms|s)", text)
    if match is None:
        raise ScriptError(f"invalid duration {text!r}; write it like 30ms or 1.5s")
    return float(match[1]) / (1000 if match[2] == "ms" else 1)
