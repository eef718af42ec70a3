"""Hexhold's window, rooms and the sidecar with a real relay on the loopback interface."""

import re
import socket
import subprocess
from contextlib import ExitStack
from dataclasses import replace

import pytest

from demo_game.client.config import SessionConfig
from demo_game.play.network_text import ONLY_LINK
from failover import BadAddress
from failover.rooms import create_room, join_room, list_rooms
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.relayed_cluster import RelayProcess
from tests.system.processes.support.sidecars import FAILOVER, sidecars
from tests.unit.demo_game.support.desk import in_settings, shown
from tests.unit.demo_game.support.scenes import status_of, table_of
from tests.unit.rooms.support.games import Diary

pytestmark = pytest.mark.usefixtures("rooms_folder")

CODE = r"\w{4}-\w{4}-\w{4}"
LOOPBACK = "127.0.0.1"


@pytest.fixture
def relay():
    with RelayProcess((), "--bind", LOOPBACK, "--port", "0") as process:
        yield f"{LOOPBACK}:{process.port}"


def test_two_windows_meet_through_the_relay_in_their_settings(relay, tmp_path, monkeypatch):
    def wait_until_shown(desk, pattern):
        def find():
            desk.now += 0.1
            desk.game.step()
            return re.search(pattern, shown(desk))

        return wait_for(find, lambda: f"{pattern} in {shown(desk)}")[0]

    with ExitStack() as stack:
        ada, ben = desks = [in_settings(tmp_path / name, relay=relay) for name in ("Ada", "Ben")]
        for desk in desks:
            stack.callback(desk.game.close)
            desk.press("close")
        ada.game._opener = lambda *_: SessionConfig("Ada", tmp_path / "a", create=True, bind=LOOPBACK)
        ben.game._opener = lambda code, *_: SessionConfig("Ben", tmp_path / "b", code, bind=LOOPBACK)
        ada.press("host")
        wait_until_shown(ada, "Works over the internet")
        code = wait_until_shown(ada, CODE)
        ben.press("ticket")
        ben.game.type(code.lower())
        ben.press("join")
        wait_until_shown(ben, f"{code} Works over the internet")

        fragile = replace(status_of(table_of(3, 0)), failures_survived=0)
        monkeypatch.setattr("failover.Member.status", lambda _: fragile)
        wait_until_shown(ben, ONLY_LINK)
        assert ONLY_LINK in ben.game.toast_messages and shown(ben).count(ONLY_LINK) == 2


def test_a_listed_room_has_the_lan_part_of_its_internet_code(relay):
    with create_room(Diary, name="Ada", listed=True, relay=relay, bind=LOOPBACK) as room:
        assert re.fullmatch(CODE, room.code)
        wait_for(lambda: room.code[5:] in [each.code for each in list_rooms(Diary, 0.2)], "the listing")


@pytest.mark.parametrize("typed", ["T9XB-K0QF-1MDA", "k0qf 1mda", "t9xb-koqf-lmda"])
def test_every_form_of_the_code_reopens_a_saved_room_that_has_no_host(relay, rooms_folder, typed):
    with create_room(Diary, name="Ada", relay=relay, bind=LOOPBACK) as room:
        room.add_bot()
        room.start().result()
        code = room.code
    (summary,) = rooms_folder.glob("*/*.json")
    summary.write_text(summary.read_text().replace(code, "T9XB-K0QF-1MDA"))
    with join_room(Diary, typed, name="Ada", bind=LOOPBACK) as room:
        assert room.phase == "playing"
        wait_for(lambda: re.fullmatch(CODE, room.code), "a code from the saved relay")


def test_a_new_room_has_a_code_even_if_its_relay_does_not_respond():
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind((LOOPBACK, 0))
        with create_room(Diary, name="Ada", relay=f"{LOOPBACK}:{silent.getsockname()[1]}", bind=LOOPBACK) as room:
            assert re.fullmatch(CODE, room.code)


def test_a_room_rejects_an_invalid_relay():
    with pytest.raises(BadAddress, match="not a URL"):
        join_room(Diary, "T9XB-K7QF-3MDA", name="Ada", relay="https://relay.invalid")


def test_a_sidecar_rejects_an_invalid_relay_option_without_showing_the_key():
    command = [*FAILOVER, "sidecar", "--relay", "sesame@https://relay.invalid"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 2 and "not a URL" in done.stderr and "sesame" not in done.stderr


def test_the_relay_in_an_open_message_overrides_the_option_and_can_be_corrected(relay):
    with sidecars() as start:
        game = start("--bind", LOOPBACK, "--relay", relay).play()
        assert game.ask("open", create=True, relay="https://relay.invalid")["error"] == "BadAddress"
        assert "error" not in game.ask("open", create=True, relay="")
        assert game.ask("status")["value"]["relay"] is None
        assert game.ask("invitation")["value"] is None
