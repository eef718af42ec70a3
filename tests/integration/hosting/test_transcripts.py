"""Everything that a terminal prints during an evening, in virtual time. Each situation appears once."""

import re

import pytest
import trio

from failover.hosting import Hosting, open_hosting
from failover.rooms import open_room
from failover.ui import OverlayModel
from failover.ui.launcher import room_of
from failover.ui.transcript import REMINDER_S, Transcript
from tests.integration.hosting.support.programs import GAME_ID, Program
from tests.support.waiting import until
from tests.unit.rooms.support.games import Diary

ALONE = "  Type /alone: Continue alone. You lose any moves that only the missing players have."
LAN_ONLY = "The code and the ticket work only on this network."
FITNESS = {"Ada": 100, "Ben": 60, "Cyn": 140}
"""These decide the elections, but differ too little for a handover."""


class Terminal:
    """Polls a room or a `Hosting`, and collects the lines."""

    def __init__(self, laptop):
        self.laptop = laptop
        self.game = laptop.room
        self._lines = []
        self._model = OverlayModel(self.game, lobby=False)
        self._transcript = Transcript(has_host_events=isinstance(self.game, Hosting))
        self._program = Program(laptop)
        self._program.start_server = self._start_server
        self._print(())
        self.is_blocked = False
        self.game.add_listener(self._print)
        room_of(self.game)._divert_printing(self._print_unread)

    def read(self):
        """Return the lines since the last call, without the codes."""
        lines = [re.sub(r"\w{4}-\w{4}", "CODE", each) for each in self._lines]
        self._lines = []
        return lines

    async def run(self):
        while not self.laptop.closing.is_set():
            if not self.is_blocked:
                (self._program if isinstance(self.game, Hosting) else self.game).poll()
            await trio.sleep(0.05)

    async def choose(self, name):
        choice = await until(lambda: self._transcript.prompt and self._transcript.prompt.find(name))
        choice.choose()

    def _start_server(self):
        self._program.load()
        self._program.save("world")

    def _print_unread(self, events, prompt):
        self._lines += self._transcript.update_blocked(prompt, events, trio.current_time())

    def _print(self, events):
        notices = self._model.take_notices()
        self._lines += self._transcript.update(self._model.state(), notices, events, trio.current_time())


@pytest.fixture(params=["hosting", "room"])
def kind(request):
    return request.param


@pytest.fixture
async def start(kind, arena):
    addresses = {}

    async def start(name, code=None):
        party = arena.party
        party.opener, game = (open_room, Diary) if kind == "room" else (open_hosting, GAME_ID)
        laptop = await party.open(game, name, code, at=addresses.get(name), fitness=lambda: FITNESS[name])
        addresses[name] = laptop.transport.address
        terminal = Terminal(laptop)
        party.nursery.start_soon(terminal.run)
        await trio.sleep(5)
        return terminal

    return start


async def gather(start, kind):
    ada = await start("Ada")
    ben = await start("Ben", ada.game.code)
    cyn = await start("Cyn", ada.game.code)
    if kind == "room":
        await ada.game.start()
    await trio.sleep(5)
    return ada, ben, cyn


async def test_a_crash_a_return_a_kick_and_the_next_day(start, kind):
    started = ["The match has started."] if kind == "room" else []
    in_progress = ["The match is in progress."] if kind == "room" else []
    ada, ben, cyn = await gather(start, kind)
    greeting = ["Code: CODE", LAN_ONLY, "Ada is the host. Type /help for the commands."]
    assert ada.read() == [*greeting, "Ben joined.", "Cyn joined.", *started]
    assert ben.read() == [*greeting, "Cyn joined.", *started]
    assert cyn.read() == [*greeting, *started]

    await ada.laptop.crash()
    await trio.sleep(10)
    ada = await start("Ada", ben.game.code)
    assert ben.read() == cyn.read() == ["Lost contact with Ada. Cyn is now the host.", "Ada reconnected."]
    assert ada.read() == ["Code: CODE", LAN_ONLY, "Cyn is the host. Type /help for the commands.", *in_progress]

    cyn.laptop.turn_wifi_off()
    await trio.sleep(20)
    cyn.laptop.turn_wifi_on()
    await trio.sleep(10)
    assert ada.read() == ben.read() == ["Lost contact with Cyn. Ada is now the host.", "Cyn reconnected."]
    assert cyn.read() == [
        "The game is paused: this computer is offline. Check its Wi-Fi or network cable.",
        ALONE,
        "The game has resumed.",
        "Ada is now the host.",
    ]

    await ada.game.kick("Ben")
    await trio.sleep(10)
    assert ada.read() == cyn.read() == ["Ben was removed.", "The new code is CODE."]
    assert ben.read() == [f"You were removed from the {'room' if kind == 'room' else 'game'}."]

    code = ada.game.code
    for each in (ben, cyn, ada):
        await each.laptop.close()
    await trio.sleep(20 * 3600)
    cyn = await start("Cyn", code)
    await trio.sleep(30)
    ada = await start("Ada", code)
    assert cyn.read() == [
        "Code: CODE",
        "The game is paused: waiting for Ada to reconnect.",
        ALONE,
        "If others are still playing, reopen the game on this computer with the code that they see.",
        "The game has resumed.",
        LAN_ONLY,
        "Ada is the host. Type /help for the commands.",
        *in_progress,
    ]
    assert ada.read() == [*greeting, *in_progress, "Cyn reconnected."]


async def test_a_split_is_mentioned_again_until_the_player_answers(start, kind):
    ada, _, cyn = await gather(start, kind)
    cyn.laptop.turn_wifi_off()
    await (await until(lambda: cyn.game.prompt and cyn.game.prompt.find("alone"))).choose()
    await trio.sleep(5)
    for each in (ada, cyn):
        await (each.game.send(Diary.write, "move") if kind == "room" else each._program.save(each.game.name))
    cyn.laptop.turn_wifi_on()
    ada.read()
    keep = await until(lambda: ada.game.prompt and ada.game.prompt.find("keep"))
    await trio.sleep(1.5 * REMINDER_S)
    await keep.choose()
    await trio.sleep(3 * REMINDER_S)
    assert [each.partition(".")[0] for each in ada.read()] == [
        "The game has split: Cyn continued separately",
        "  Type /keep: Keep this game",
        "  Type /rejoin: Join the other game",
        "Please answer /keep or /rejoin; see /help",
        "You kept this game",
        "  Type /rejoin: Join the other game",
    ]


async def test_a_blocked_game_shows_what_a_rejoin_has_cost_and_does_not_repeat_it(start, kind):
    ada, _, cyn = await gather(start, kind)
    cyn.laptop.turn_wifi_off()
    await cyn.choose("alone")
    await trio.sleep(5)
    for each in (ada, cyn):
        await (each.game.send(Diary.write, "move") if kind == "room" else each._program.save(each.game.name))
    cyn.is_blocked = True
    cyn.laptop.turn_wifi_on()
    await cyn.choose("rejoin")
    await trio.sleep(20)
    assert sum("discarded" in each for each in cyn.read()) == 1
    cyn.is_blocked = False
    await trio.sleep(5)
    assert cyn.read() == ["Ada reconnected.", "Ben reconnected.", "Ada is the host."]


async def test_a_player_who_has_become_the_owner_since_the_last_poll_can_kick(start, kind):
    ada, ben, cyn = await gather(start, kind)
    ben.is_blocked = True
    await ada.laptop.close()
    await trio.sleep(10)
    await ben.game.kick("Cyn")
    await until(lambda: cyn.game.is_closed)


async def test_a_blocked_game_shows_a_rejection_and_a_kick_once(start, kind):
    ada, ben, _ = await gather(start, kind)
    ben.read()
    ben.is_blocked = True
    await trio.sleep(3)
    ben.game.kick("Ada")
    await trio.sleep(1)
    await ada.game.kick("Ben")
    await trio.sleep(5)
    noun = "room" if kind == "room" else "game"
    assert ben.read() == [f"Only the {noun}'s owner can do that.", f"You were removed from the {noun}."]
    ben.is_blocked = False
    await trio.sleep(1)
    assert ben.read() == []
