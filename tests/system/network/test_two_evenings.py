"""Ordinary objects, a game loop, phones and two laptops together, through faults, an edit and a night's break."""

import os
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.waiting import wait_for
from tests.system.browser.support.phones import open_phone, require_engines
from tests.system.network.support.namespaces import call_inside, inside
from tests.system.support.children import Child
from tests.unit.rooms.support.examples import EXAMPLES

NAMES = "Ada", "Ben"
GUESTS = {"Cyn": "chromium", "Dev": "webkit"}
NIGHT_S = 30 * 3600  # longer than a ticket lasts
SHIFT_DATE = """
import runpy, sys, time
time.time = lambda now=time.time: now() + {seconds}
del sys.argv[:2]
runpy.run_module(sys.argv[0], run_name="__main__")
"""
MIGRATION = """
    version = 2

    def migrate(self, world, version):
        for car in world.cars.values():
            car.beeps = vars(car).pop("honks")
        return world

    @tick(30)"""


class Table(ExitStack):
    """The laptops, the phones, and the number of moves that each player has made."""

    def __init__(self, lan, folder, observer):
        super().__init__()
        self.lan = lan
        self.observer = observer
        self.folder = shutil.copytree(EXAMPLES / "bumpers", folder / "game")
        shutil.copy(Path(__file__).parent / "programs" / "bumpers_laptop.py", self.folder)
        self.edit("model.py", "WINNING_SCORE = 10", "WINNING_SCORE = 10_000")
        self.edit("model.py", "self.name = name", "self.name = name\n        self.honks = 0")
        self.code = ""
        self.date_shift_s = 0
        self.laptops = {}
        self.phones = {}
        self.honks = dict.fromkeys([*NAMES, *GUESTS], 0)

    def edit(self, file, old, new):
        source = (self.folder / file).read_text(encoding="utf-8")
        assert old in source
        (self.folder / file).write_text(source.replace(old, new), encoding="utf-8")

    def start(self, number):
        variables = {"FAILOVER_ROOMS": str(self.folder / NAMES[number]), "PYGAME_HIDE_SUPPORT_PROMPT": "1"}
        laptop = Child(
            "bumpers_laptop",
            {"name": NAMES[number], "code": self.code},
            inside(self.lan.namespaces[number]),
            self.folder,
            python=(sys.executable, "-B", "-c", SHIFT_DATE.format(seconds=self.date_shift_s)),
            environment=os.environ | variables,
        )
        self.laptops[number] = self.enter_context(laptop)
        self.code = self.code or self.wait(number, "code")

    def wait(self, number, field, condition=bool):
        """Wait until a field of a laptop's status meets the condition, and return the field."""
        status = {}

        def is_met():
            status.update(self.laptops[number].ask("status"))
            assert not {"Split", "MovesDiscarded", "RulesFailed", "RoomClosed"} & set(status["events"]), status
            return field in status and condition(status[field])

        wait_for(is_met, lambda: f"{field} in {NAMES[number]}'s {status}, after {self.honks}")
        return status[field]

    def host(self):
        """Wait until either laptop would continue without the other, and return the host's number."""
        return NAMES.index(self.observer.wait_for_pair([each.pid for each in self.laptops.values()]).name)

    def honk(self):
        for number, laptop in self.laptops.items():
            laptop.ask("honk")
            self.honks[NAMES[number]] += 1
        for name, phone in self.phones.items():
            phone.tap("Honk")
            self.honks[name] += 1

    def check(self, *numbers):
        """Check that these laptops and all phones count each move once, and that the loop follows the input."""
        for number in numbers:
            self.wait(number, "honks", self.honks.__eq__)
            for direction in (1, -1):
                self.laptops[number].ask("steer", direction=direction)
                self.wait(number, "steering", lambda cars, car=(NAMES[number], direction): car in cars.items())
        for name, phone in self.phones.items():
            phone.until_shown(f"{name} has honked {self.honks[name]} times")


def gather(table):
    for number, (name, engine) in enumerate(GUESTS.items()):
        table.start(number)
        table.phones[name] = table.enter_context(open_phone(engine))
        table.phones[name].join(table.wait(number, "url"), name)
    table.laptops[0].ask("start")
    table.check(0, 1)


def kill_the_host(table):
    host = table.host()
    table.honk()
    table.check(0, 1)
    table.laptops.pop(host).kill()
    table.honk()
    table.check(1 - host)
    table.start(host)
    table.check(0, 1)


def lose_wifi(table, number):
    table.lan.cut(number)
    table.honk()
    table.honks[NAMES[number]] -= 1  # this move is pending until the laptop returns
    table.check(1 - number)
    table.lan.mend(number)
    table.honks[NAMES[number]] += 1
    table.check(0, 1)


def quit_in_turn(table):
    for laptop in table.laptops.values():
        laptop.close()
        assert laptop.wait_for_end()[0] == 0


def lose_power(table):
    for number in table.laptops:
        table.lan.cut(number)
    for laptop in table.laptops.values():
        laptop.kill_tree()
    for number in table.laptops:
        table.lan.mend(number)


def edit_the_game(table):
    """Rename an attribute and a class, and change the rate of the loop."""
    for file in ("model.py", "bumpers_laptop.py"):
        table.edit(file, ".honks", ".beeps")
    table.edit("model.py", "Ball(", "Puck(")
    table.edit("rules.py", "(model,)", '(model, {"Ball": model.Puck})')
    table.edit("rules.py", "\n    @tick(60, stream=True)", MIGRATION)


@pytest.mark.long
@pytest.mark.parametrize("end_the_evening", [quit_in_turn, lose_power])
def test_every_move_counts_once_and_everyone_keeps_their_seat(end_the_evening, lan, tmp_path, observer, require):
    require_engines(require, *GUESTS.values())

    def play():
        with Table(lan, tmp_path, observer) as table:
            gather(table)
            for phone in table.phones.values():
                table.enter_context(phone.in_use())
            kill_the_host(table)
            lose_wifi(table, table.host())
            lose_wifi(table, 1 - table.host())
            table.host()
            end_the_evening(table)

            edit_the_game(table)
            table.date_shift_s = NIGHT_S
            lan.change_address(1)
            for number in (0, 1):
                table.start(number)
            for number in (0, 1):
                table.wait(number, "is_clock_stopped")
            assert table.wait(0, "balls") == table.wait(1, "balls")
            table.laptops[0].ask("unpause")
            table.check(0, 1)
            kill_the_host(table)
            lose_wifi(table, table.host())

    call_inside(lan.namespaces[2], play)
