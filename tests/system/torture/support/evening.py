"""Drives an evening of play: people come and go, while their programs, laptops and Wi-Fi fail.

The evening consists of rounds. Each injects overlapping faults, repairs them, and waits until everyone who may
return is playing one game again. The driver acts only on what the screens show, as the players would.
"""

import itertools
import random
import signal
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.support.waiting import TimedOut, wait_for
from tests.system.network.support import namespaces
from tests.system.network.support.downloads import downloading
from tests.system.network.support.lan import Lan
from tests.system.torture.programs.mine import MAX_PLAYERS
from tests.system.torture.support import evening_checks
from tests.system.torture.support.checks import Verdict
from tests.system.torture.support.claims import POISON, false_claims
from tests.system.torture.support.people import LAPTOP, PHONE, POISON_FILE, Person, Record
from tests.system.torture.support.questions import count_questions
from tests.system.torture.support.records import Notes, read_notes

WORKLOADS = ("room", "hosting", "script")
LAPTOPS = MAX_PLAYERS
FIREWALLED = (1, 2)
"""With a server script, these laptops admit only replies, and the others admit no TCP connection."""
LAUNCHED = (0, 2, 4)
"""With a server script, these laptops use `launch`, and the others have a client that reconnects."""
PHONE_DEVICE = LAPTOPS
WEB_SERVER = LAPTOPS + 1
NAMES = ("Ada", "Ben", "Cyn", "Dev", "Eli", "Fay", "Gus")
WIFI = {"kbit_per_s": 4000, "loss_percent": 2}
WEAK_WIFI = {"kbit_per_s": 400, "loss_percent": 10}
DOWNLOAD_STREAMS = 4
"""With the Wi-Fi's losses, a single one would not fill the link's queue."""

PHONE_FAULTS = ("freeze", "lose Wi-Fi", "weak Wi-Fi")
FAULTS = (*PHONE_FAULTS, "crash", "lose power", "quit", "download")
SCRIPT_FAULTS = (*FAULTS, "break the script", "slow the standby", "hang the standby", POISON)
GAP_S = (0.0, 3.0)
LASTS_S = (0.5, 2.0, 5.0, 12.0)
"""The longest fault outlasts both `continue_after_s` and the longest wait that needs no reason."""
SLOW_LINK = {"kbit_per_s": 400, "loss_percent": 0}
HANG_S = 3600.0
GIVEN_UP_S = 6.0
"""Every computer has given up once no poisoned server has crashed for this long."""
RETRY_S = 2.0
"""How long a player waits before repeating a kick or a choice."""
SPLITS_EVERY = 4
END_FAULT_AFTER_S = (0.0, 0.5)
"""A request to end the game takes about half of this to be committed."""


@dataclass(frozen=True)
class Outage:
    fault: str
    ends_at: float


class Evening:
    """One run, optionally with the bug named by `planted`. No fault lasts longer than `fault_s`."""

    def __init__(
        self,
        workload: str,
        seed: int,
        minutes: float,
        folder: Path,
        planted: str | None = None,
        fault_s: float = LASTS_S[-1],
    ) -> None:
        self._workload = workload
        self._seed = seed
        self._minutes = minutes
        self._folder = folder
        self._planted = planted
        self._has_firewalls = workload == "script"
        """Players then use tickets, because a firewall drops the answers to a search for a short code."""
        self._faults = SCRIPT_FAULTS if workload == "script" else FAULTS
        self._fault_s = fault_s
        self._has_long_script_faults = workload == "script" and fault_s >= LASTS_S[-1]
        self._rng = random.Random(f"{workload} {seed}")
        self._lan = Lan(WEB_SERVER + 1)
        self._log = Notes(folder / "faults.jsonl")
        self._names = (f"{name}{number or ''}" for number in itertools.count() for name in NAMES)
        self._everyone: list[Person] = []
        self._players: list[Person] = []
        """The people at laptops who are playing, or trying to."""
        self._phones: list[Person] = []
        self._away: list[Person] = []
        """The people who keep their seats, but have closed the game for some rounds."""
        self._outages: dict[Person, Outage] = {}
        self._downloads: dict[Person, ExitStack] = {}
        self._code: str | None = None
        self._retry_at = 0.0
        self._was_poisoned = False
        """Whether the current round has had poisoned moves."""
        self._round_ends: list[float] = []
        self._counts: Counter[str] = Counter()
        self._longest_recovery_s = 0.0

    def run(self) -> dict[str, Any]:
        """Play, check the records, and return the report. The output files stay in the folder."""
        namespaces.check_machine("nft", "tc", "node")
        namespaces.remove_orphans()
        verdict = Verdict()
        try:
            self._lan.open()
            for device in range(WEB_SERVER):
                self._lan.degrade(device, **WIFI)
                self._lan.route(WEB_SERVER, device)
            self._raise_firewalls()
            self._play()
            if self._workload == "script":
                self._end_game()
        except TimedOut as error:
            verdict.count("no progress", [str(error)])
        finally:
            for download in self._downloads.values():
                download.close()
            for person in self._everyone:
                person.kill()
            self._lan.close()
        verdict.count("crashes", [failure for person in self._everyone for failure in person.failures])
        records = [record for person in self._everyone for record in person.records + person.read_server_records()]
        figures = evening_checks.judge(records, self._round_ends, verdict, self._workload)
        actions = list(read_notes(self._folder / "faults.jsonl"))
        verdict.count("false reason", false_claims(records, actions))
        return {
            "seed": self._seed,
            "minutes": self._minutes,
            "violations": verdict.total,
            "found": verdict.violations,
            "by_kind": verdict.counts,
            "actions": dict(self._counts),
            **figures,
            **self._count_matches(records),
            **count_questions(records, actions),
            "longest_recovery_s": round(self._longest_recovery_s, 1),
            "evidence": str(self._folder),
        }

    def _count_matches(self, records: list[Record]) -> dict[str, Any]:
        """Return the figures of a game that has more than one match."""
        return {}

    # --- rounds ---

    def _play(self) -> None:
        until = time.monotonic() + 60 * self._minutes
        self._gather()
        if self._has_long_script_faults:
            self._hand_over_to_slow_standby()
            self._poison_until_all_give_up()
        self._play_first_round()
        self._depart("leave")
        for number in itertools.count(1):
            if time.monotonic() >= until:
                break
            self._play_random_round(number)
            if len(self._players) > 2 and self._rng.random() < 0.4:
                self._depart(self._rng.choice(["leave", "close"]))
            elif self._rng.random() < 0.6:
                self._join()
                self._recover()
        while self._away:
            self._return()
        self._recover()

    def _play_first_round(self) -> None:
        self._play_round([*self._faults, "join", "kick"])

    def _play_random_round(self, number: int, extra_actions: Sequence[str] = ()) -> None:
        if number % SPLITS_EVERY == 0:
            self._split()
            actions = self._rng.choices(self._faults, k=2)
        else:
            actions = self._rng.choices([*self._faults, "join", "kick", "return"], k=7)
        self._play_round([*actions, *extra_actions])

    def _gather(self) -> None:
        self._join()
        creator = self._players[0]
        self._invite_first_guest(creator)
        if self._has_long_script_faults:
            self._join_slowly()
        else:
            self._join()
        if self._workload == "room":
            phone = self._add(evening_checks.PHONE_NAME, PHONE_DEVICE, PHONE)
            phone.start(self._wait(lambda: creator.screen["url"], "the address for phones"))
            self._phones.append(phone)
        self._recover()
        self._wait(lambda: all(each.code for each in self._players), "the code on every screen")

    def _invite_first_guest(self, creator: Person) -> None:
        self._wait(lambda: creator.screen.get("view") and self._code, "the first match")
        self._join()

    def _play_round(self, actions: list[str]) -> None:
        self._rng.shuffle(actions)
        for action in actions:
            self._sleep(self._rng.uniform(*GAP_S) * self._fault_s / LASTS_S[-1])
            self._act(action)
        self._wait(lambda: not self._outages, "the end of the faults")
        self._recover()

    def _act(self, action: str) -> None:
        match action:
            case "join":
                self._join()
            case "return":
                self._return()
            case "kick":
                self._kick()
            case _:
                self._inject(action, self._target_of(action), self._rng.choice(LASTS_S))

    def _split(self) -> None:
        """Let an impatient player continue without Wi-Fi, so that both sides confirm moves."""
        person = self._rng.choice(self._players)
        self._inject("lose Wi-Fi", person, LASTS_S[-1])
        self._wait(
            lambda: "alone" in person.screen.get("choices", ()) or not self._outages, "the offer to continue"
        )
        self._note("continue alone", person)
        person.type("choose alone")

    def _join_slowly(self) -> None:
        """Let the third player download a large world over a slow link, while nobody is offline."""
        self._recover()
        self._set_cargo(True)
        device = len(self._players)
        self._lan.degrade(device, **SLOW_LINK)
        self._join()
        joiner = self._players[-1]
        self._note("join slowly", joiner)
        self._wait(lambda: joiner.screen.get("view"), "the slow download")
        self._lan.degrade(device, **WIFI)
        self._set_cargo(False)

    def _set_cargo(self, has_cargo: bool) -> None:
        creator = self._players[0]

        def is_set() -> bool:
            creator.type("load" if has_cargo else "unload")
            self._sleep(0.5)
            return (creator.screen.get("view") or {}).get("has_cargo") == has_cargo

        self._wait(is_set, "the cargo")
        since = time.monotonic()
        self._wait(lambda: has_played(creator, since), "the cargo's save")

    def _hand_over_to_slow_standby(self) -> None:
        """Move the host role before anyone can know that the successor is not ready."""
        host = self._wait(lambda: next((each for each in self._players if each.screen["is_host"]), None), "a host")
        successor = self._rng.choice([each for each in self._players if each is not host])
        self._inject("slow the standby", successor, LASTS_S[-1])
        self._note("hand over", host)
        host.type(f"hand_over {successor.name}")
        self._play_round([])

    def _poison_until_all_give_up(self) -> None:
        poison = self._folder / POISON_FILE
        self._note(POISON, self._players[0])
        poison.touch()
        self._wait(lambda: poison.stat().st_size, "the first crash")
        self._wait(lambda: time.time() >= poison.stat().st_mtime + GIVEN_UP_S, "the last crash")
        poison.unlink()
        self._log.add(at=time.monotonic(), action="repair", name=self._players[0].name)
        self._recover()

    def _end_game(self) -> None:
        """Ask the server to end the game just before a fault, and wait until every screen shows the end."""

        def has_ended() -> bool:
            self._help_players()
            for person in self._players:
                person.type("end")
            self._sleep(0.2)
            return not self._outages and all(each.screen.get("has_ended") for each in self._players)

        fault = self._rng.choice(self._faults)
        target = self._target_of(fault)
        requester = self._rng.choice(self._players)
        self._note("end", requester)
        requester.type("end")
        self._sleep(self._rng.uniform(*END_FAULT_AFTER_S))
        self._inject(fault, target, self._rng.choice(LASTS_S))
        self._wait(has_ended, "the end on every screen")

    def _recover(self) -> None:
        """Wait until everyone plays one game, and have its world recorded."""
        began = time.monotonic()
        self._retry_at = began + 1

        def has_recovered() -> bool:
            self._help_players()
            return self._is_one_game() and all(has_played(each, began) for each in self._players + self._phones)

        self._wait(has_recovered, "everyone to play one game")
        ended = time.monotonic()
        self._longest_recovery_s = max(self._longest_recovery_s, ended - began)
        self._wait(lambda: all(has_played(each, ended) for each in self._players), "the views to catch up")
        self._wait(lambda: self._dump_world(ended), "the world")
        self._wait(lambda: not any(each.has_old_client() for each in self._everyone), "old clients to end")
        self._round_ends.append(ended)
        self._was_poisoned = False
        self._raise_firewalls()
        self._log.add(at=ended, action="recovered", players=[each.name for each in self._players])
        for person in self._away:
            self._log.add(at=ended, action="away", name=person.name)

    def _help_players(self) -> None:
        """Do what the players would: restart the game, client or server, repeat a kick, and end a split."""
        for person in list(self._players):
            if person.is_kicked and self._gives_up(person) and person not in self._outages:
                person.kill()
                self._players.remove(person)
            elif not person.is_kicked and self._needs_current_code(person):
                self._note("enter the current code", person)
                person.kill()
                self._invite(person)
            elif person not in self._outages:
                self._start(person)
        if time.monotonic() < self._retry_at:
            return
        self._retry_at = time.monotonic() + RETRY_S
        for person in self._players:
            if "reopen" in person.screen.get("choices", ()):
                self._note("reopen the client", person)
                person.type("choose reopen")
        self._restart_if_needed()
        undecided = [each for each in self._players if "rejoin" in each.screen.get("choices", ())]
        if undecided:
            person = min(undecided, key=lambda each: sum(flag for _, flag in each.screen["players"]))
            self._note("rejoin", person)
            person.type("choose rejoin")
        self._send_kicks()

    def _restart_if_needed(self) -> None:
        """Take an offered way out. A standby that hangs, or has given up unedited, needs the overlay's button."""
        offered = [each for each in self._players if "restart" in each.screen.get("choices", ())]
        warning = "cannot take over" if self._was_poisoned else "has not started"
        warned = [each for each in self._players if warning in each.screen.get("prompt", "")]
        if offered:
            person = self._rng.choice(offered)
            self._note("try again", person)
            person.type("choose restart")
        elif warned and not self._outages:
            person = self._rng.choice(warned)
            self._note("restart the server", person)
            person.type("restart")

    def _gives_up(self, kicked: Person) -> bool:
        """A kicked player who can contact no current member cannot be refused, and never gets the new code."""
        screens = [each.screen for each in self._players if each is not kicked]
        listed = {name for screen in screens for name, _ in screen.get("players", ())}
        return _was_turned_away(kicked) or (kicked.name not in listed and self._needs_current_code(kicked))

    def _needs_current_code(self, person: Person) -> bool:
        """Follow the screen's advice only if nothing else leads to the game, so as not to hide a failed search."""
        if "the code that they see" not in person.screen.get("prompt", ""):
            return False
        playing = {each.name for each in self._players if each.screen.get("view") and not each.screen["prompt"]}
        return bool(playing) and playing.isdisjoint(person.met) and person.code != self._code

    def _is_one_game(self) -> bool:
        present = self._players + self._phones
        expected = sorted([each.name, each in present] for each in present + self._away)
        return all(
            each.screen
            and not each.is_kicked
            and not each.screen["prompt"]
            and sorted(each.screen["players"]) == expected
            for each in present
        )

    def _dump_world(self, since: float) -> bool:
        if any(each.since(since, "world") for each in self._players):
            return True
        for person in self._players:
            if person.screen.get("is_host") or self._workload == "room":
                person.type("dump")
        self._sleep(0.2)
        return False

    # --- people ---

    def _join(self) -> None:
        free = set(range(LAPTOPS)) - {each.device for each in self._players + self._away}
        if free:
            person = self._add(next(self._names), min(free), LAPTOP)
            self._players.append(person)
            self._start(person)

    def _add(self, name: str, device: int, program: tuple[str, ...]) -> Person:
        command = [*namespaces.inside(self._lan.namespaces[device]), *program]
        options = {
            "workload": self._workload,
            "planted": self._planted,
            "uses_tickets": self._has_firewalls,
            "is_launched": self._workload == "script" and device in LAUNCHED,
        }
        person = Person(name, device, command, self._folder, options)
        self._everyone.append(person)
        self._note("join", person)
        return person

    def _start(self, person: Person) -> None:
        """Start the game if it is not running. Only a newcomer asks for the current code."""
        if person.is_running:
            return
        if person.code:
            person.start(person.code, resumes=person.starts % 2 == 1)
        else:
            self._invite(person)

    def _invite(self, person: Person) -> None:
        """Start the game with the current code. Joining needs one player whose firewall admits the program."""
        inviters = [each for each in self._players if each.screen.get("view") and each is not person]
        if self._has_firewalls and inviters and all(each.device in FIREWALLED for each in inviters):
            self._note("open the firewall", inviters[0])
            self._lan.set_firewall(inviters[0].device, admits_udp=True)
        person.start(self._code)

    def _raise_firewalls(self) -> None:
        for device in range(LAPTOPS) if self._has_firewalls else ():
            self._lan.set_firewall(device, admits_udp=device not in FIREWALLED)

    def _depart(self, command: str, person: Person | None = None) -> None:
        person = person or self._target_of(command)
        self._note(command, person)
        person.type(command)
        self._wait(lambda: not person.is_running, f"{person.name} to {command}")
        self._players.remove(person)
        if command == "close":
            self._away.append(person)

    def _return(self) -> None:
        if self._away:
            person = self._away.pop(0)
            self._note("return", person)
            self._players.append(person)
            self._start(person)

    def _kick(self) -> None:
        seated = [each for each in self._players if each.code and not each.is_kicked]
        if len(seated) < 3:
            return
        person = self._rng.choice([each for each in seated if not each.screen.get("is_owner")] or seated)
        self._note("kick", person)
        person.is_kicked = True
        self._send_kicks()

    def _send_kicks(self) -> None:
        for person in self._players:
            if not person.is_kicked:
                continue
            for owner in self._players:
                if owner.screen.get("is_owner") and owner is not person:
                    owner.type(f"kick {person.name}")
            if person.screen.get("is_owner") and person not in self._outages:
                self._inject("quit", person, 2 * RETRY_S)  # so that another player becomes the owner

    # --- faults ---

    def _target_of(self, action: str) -> Person:
        """Choose a person who has no other fault. Half of the time, that is the host."""
        people = self._players + self._phones if action in PHONE_FAULTS else self._players
        healthy = self._wait(lambda: [each for each in people if each not in self._outages], "a fault to end")
        hosts = [each for each in healthy if each.screen.get("is_host")]
        prefers_host = self._rng.random() < 0.5
        if hosts and prefers_host:
            return hosts[0]
        return self._rng.choice(healthy)

    def _inject(self, fault: str, person: Person, lasts_s: float) -> None:
        self._note(fault, person)
        self._outages[person] = Outage(fault, time.monotonic() + min(lasts_s, self._fault_s))
        match fault:
            case "freeze":
                person.signal(signal.SIGSTOP)
            case "lose Wi-Fi":
                self._lan.cut(person.device)
            case "weak Wi-Fi":
                self._lan.degrade(person.device, **WEAK_WIFI)
            case "crash":
                person.kill()
            case "lose power":
                self._lan.cut(person.device)
                person.kill()
            case "quit":
                person.type("close")
            case "download":
                self._downloads[person] = ExitStack()
                for _ in range(DOWNLOAD_STREAMS):
                    self._downloads[person].enter_context(downloading(self._lan, WEB_SERVER, person.device))
            case "break the script":
                person.break_script()
            case "slow the standby":
                person.delay_script(min(lasts_s, self._fault_s))
            case "hang the standby":
                person.delay_script(HANG_S)
            case "poison the moves":
                (self._folder / POISON_FILE).touch()

    def _repair(self, person: Person) -> None:
        self._log.add(at=time.monotonic(), action="repair", name=person.name)
        match self._outages.pop(person).fault:
            case "freeze":
                person.signal(signal.SIGCONT)
            case "lose Wi-Fi" | "lose power":
                self._lan.mend(person.device)
            case "weak Wi-Fi":
                self._lan.degrade(person.device, **WIFI)
            case "download":
                self._downloads.pop(person).close()
            case "break the script":
                person.repair_script()
            case "slow the standby" | "hang the standby":
                person.stop_delaying_script()
            case "poison the moves":
                (self._folder / POISON_FILE).unlink(missing_ok=True)
        self._start(person)

    # --- waiting ---

    def _wait(self, condition: Callable[[], Any], what: str) -> Any:
        def check() -> Any:
            self._refresh()
            return condition()

        def describe() -> str:
            screens = [f"{each.name}: {each.screen or each.records[-1:]}" for each in self._players + self._phones]
            return "\n".join([what, *screens])

        return wait_for(check, describe)

    def _sleep(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        self._wait(lambda: time.monotonic() >= until, "the next fault")

    def _refresh(self) -> None:
        for person in self._players + self._phones:
            person.refresh()
            if person.screen.get("is_host"):
                self._code = person.code
        for person, outage in list(self._outages.items()):
            if time.monotonic() >= outage.ends_at:
                self._repair(person)

    def _note(self, action: str, person: Person) -> None:
        self._counts[action] += 1
        self._was_poisoned |= action == POISON
        clock = time.strftime("%X")  # as in the programs' logs
        is_host = person.screen.get("is_host")
        details = {"name": person.name, "is_host": is_host, "is_fault": action in self._faults}
        self._log.add(at=time.monotonic(), clock=clock, action=action, **details)


def has_played(person: Person, since: float) -> bool:
    """Return whether a move that the person has sent since then is confirmed, and the view has moved."""
    sent = {each["entry"] for each in person.since(since, "sent")}
    ticks = {each["view"]["ticks"] for each in person.since(since, "screen") if each["view"]}
    return len(ticks) > 1 and any(each["entry"] in sent for each in person.since(since, "confirmed"))


def _was_turned_away(person: Person) -> bool:
    """Return whether the person has tried to return, and has been refused."""
    if person.is_running:  # a kick in another copy of the game leaves the person's own copy open
        return "you were removed" in person.screen.get("prompt", "")
    return person.records[-1]["kind"] == "refused"
