"""The entries of `state_types` work in a server script's process, across a migration."""

import pytest

from tests.support.waiting import wait_for
from tests.system.support.script_game import ScriptGame, wait_until_hosting

MODEL = """
import time

shots = 0


class Bullet:
    def __init__(self, connection):
        global shots
        shots += 1
        self.fired_at = time.time()
        self.connection = connection


def now():
    return time.time()
"""
SERVER = """
import json
import socket

import model

from failover.hosting import attach
from failover.rooms import room_clock, stored, transient

entries = [model, stored(model, "shots"), transient(model.Bullet, "connection"), room_clock(model)]
host = attach(state_types=entries)
bullets = host.load() or []
listener = socket.create_server(host.address)
while True:
    connection, _ = listener.accept()
    with connection:
        if connection.recv(100).startswith(b"fire"):
            bullets.append(model.Bullet(connection))
            host.save(bullets).result()
        answer = {"shots": model.shots, "fired": [each.fired_at for each in bullets], "now": model.now()}
        connection.sendall(json.dumps(answer).encode() + b"\\n")
"""


@pytest.mark.usefixtures("relaxed_timing")
def test_objects_globals_and_the_clock_survive_a_killed_host(tmp_path):
    folder = tmp_path / "Zoë's game"
    folder.mkdir()
    (folder / "model.py").write_text(MODEL)
    (folder / "server.py").write_text(SERVER)
    with ScriptGame(bind="127.0.0.1", server=str(folder / "server.py")) as game:
        ada, ben = game.start("Ada"), game.start("Ben")
        wait_until_hosting(ada, ben)
        before = ben.ask("fire")
        (fired_at,) = before["fired"]
        assert 0 < fired_at <= before["now"] < 3_600
        wait_for(lambda: ben.ask("look")["now"] > fired_at + 3)

        ada.kill()
        after = ben.ask("look")
        assert (after["shots"], after["fired"]) == (1, [fired_at])
        assert after["now"] > fired_at + 1  # the time since the last save is not lost
