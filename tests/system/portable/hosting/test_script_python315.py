"""A server script that uses the new features of Python 3.15 survives a killed host."""

import pytest

from tests.system.support.script_game import ScriptGame, wait_until_hosting

FILES = {
    "model.py": """
EMPTY = sentinel("EMPTY")
prices = frozendict(ore=1)
bag = [EMPTY]
""",
    "shop.py": """
lazy import model
lazy from model import bag


def buy():
    bag.append("ore")
    model.prices |= {"ore": model.prices["ore"] + 1}
""",
    "server.py": """
import json
import socket

import shop
import model

from failover.hosting import attach
from failover.rooms import stored

host = attach(state_types=[model, stored(model)])
host.load()
listener = socket.create_server(host.address)
while True:
    connection, _ = listener.accept()
    with connection:
        if connection.recv(100).startswith(b"buy"):
            shop.buy()
            host.save({}).result()
        answer = [model.bag[0] is model.EMPTY, len(shop.bag), model.prices["ore"]]
        connection.sendall(json.dumps(answer).encode() + b"\\n")
""",
}


@pytest.mark.python315
@pytest.mark.usefixtures("relaxed_timing")
def test_frozendicts_sentinels_and_lazy_aliases_survive_a_killed_host(tmp_path):
    for name, source in FILES.items():
        (tmp_path / name).write_text(source, encoding="utf-8")
    with ScriptGame(bind="127.0.0.1", server=str(tmp_path / "server.py")) as game:
        ada, ben = game.start("Ada"), game.start("Ben")
        wait_until_hosting(ada, ben)
        assert ben.ask("buy") == [True, 2, 2]
        ada.kill()
        assert ben.ask("look") == [True, 2, 2]
