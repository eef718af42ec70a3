"""Server scripts that use real frameworks migrate, or the players see why they cannot."""

import os
import re
from collections.abc import Callable
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.tiers import long_except
from tests.support.waiting import wait_for
from tests.system.processes.support.framework_clients import (
    GameClient,
    over_http,
    over_lines,
    over_socketio,
    over_websocket,
)
from tests.system.support.inline_script import ATTACH, write_script
from tests.system.support.script_game import ScriptGame, wait_until_gone, wait_until_safe

SERVERS = Path(__file__).with_name("programs") / "frameworks"

WARNING_MARK = "the library warns: "
SITECUSTOMIZE = f"""\
import logging
import sys

# By default, a log record is printed as a bare message, which looks like any line of a framework.
handler = logging.StreamHandler()
handler.setLevel(logging.WARNING)
handler.setFormatter(logging.Formatter("{WARNING_MARK}%(message)s"))
logging.getLogger("failover").addHandler(handler)

# MkDocs installs watchdog, with which Flask's reloader would put an inotify watch on every folder of the checkout.
sys.modules["watchdog"] = None
"""


@dataclass(frozen=True)
class Framework:
    protocol: Callable
    modules: tuple[str, ...]
    """What the server and its client need from the `frameworks` extra."""


FRAMEWORKS = {
    "flask": Framework(over_http, ("flask",)),
    "socketio": Framework(over_socketio, ("flask_socketio", "requests", "websocket")),
    "socketio_gevent": Framework(over_socketio, ("flask_socketio", "requests", "websocket", "gevent")),
    "fastapi": Framework(over_http, ("fastapi", "uvicorn")),
    "twisted": Framework(over_lines, ("twisted",)),
    "websockets": Framework(over_websocket, ("websockets",)),
}


@dataclass(frozen=True)
class Mistake:
    framework: str
    arguments: str
    """Replaces the arguments before `host` in the script's call of `run`."""
    prompt: str
    """A pattern that every player's prompt must contain."""


CHILD_SERVES = "child process.*reloader"
CHILD_LISTENS = r"did not listen on host\.address.*child process.*reloader"
SECOND_IMPORT = "imported a second time"
MISTAKES = {
    "flask_debug": Mistake("flask", "debug=True, ", CHILD_SERVES),
    "socketio_debug": Mistake("socketio", "app, debug=True, ", CHILD_SERVES),
    "socketio_gevent_debug": Mistake("socketio_gevent", "app, debug=True, ", CHILD_LISTENS),
    "uvicorn_reload": Mistake("fastapi", '"server:app", reload=True, ', CHILD_SERVES),
    "uvicorn_workers": Mistake("fastapi", '"server:app", workers=2, ', CHILD_SERVES),
    "uvicorn_import_string": Mistake("fastapi", '"server:app", ', SECOND_IMPORT),
}


@pytest.fixture
def start_players(require, tmp_path, monkeypatch):
    """Return a function that saves a framework's script as `server.py`, and returns a client for each name."""
    monkeypatch.chdir(tmp_path)  # uvicorn's reloader scans the working directory
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    (tmp_path / "sitecustomize.py").write_text(SITECUSTOMIZE, encoding="utf-8")
    environment = {"PYTHONPATH": os.pathsep.join([str(tmp_path), str(ROOT)])}
    script = tmp_path / "server.py"

    def start(framework_name, names, arguments=None):
        framework = FRAMEWORKS[framework_name]
        require(all(map(find_spec, framework.modules)), "needs the `frameworks` extra")
        source = (SERVERS / f"{framework_name}_server.py").read_text(encoding="utf-8")
        if arguments is not None:
            source, count = re.subn(r"\.run\((app, )?host=", f".run({arguments}host=", source)
            assert count == 1
        script.write_text(source, encoding="utf-8")
        players = [game.start(name, environment) for name in names]
        return [game.enter_context(GameClient(player, framework.protocol)) for player in players]

    with ScriptGame(bind="127.0.0.1", server=str(script)) as game:
        yield start


@pytest.mark.parametrize("framework", long_except(["flask"], FRAMEWORKS))
def test_every_count_continues_after_the_host_is_killed(start_players, framework):
    clients = start_players(framework, ["Ada", "Ben", "Cyn"])
    players = [client.player for client in clients]
    wait_until_safe(*players)
    for moves, client in enumerate(clients, 1):  # unequal counts would reveal two players who swap their IDs
        for _ in range(moves):
            client.move()

    host = wait_until_safe(*players)
    descendants = host.descendants()
    survivors = [client for client in clients if client.player is not host]
    survivors[0].move()  # the kill follows a confirmation at once
    host.kill()
    wait_until_gone(descendants)
    for client in survivors:
        client.move()
        client.move()

    for client in clients:
        assert client.counts == list(range(1, len(client.counts) + 1))
        assert WARNING_MARK not in client.player.output
        assert "server has stopped" not in client.player.output


LOOPS = {
    "twisted": """
        from twisted.internet import protocol, reactor, task

        reactor.listenTCP(host.address[1], protocol.Factory.forProtocol(protocol.Protocol), interface="127.0.0.1")
        task.LoopingCall(tick).start(0.05)
        reactor.run()
    """,
    "gevent": """
        import gevent.server

        def loop():
            while True:
                tick()
                gevent.sleep(0.05)

        gevent.spawn(loop)
        gevent.server.StreamServer(host.address, print).serve_forever()
    """,
}


@pytest.mark.parametrize("framework", long_except(["twisted"], LOOPS))
def test_the_players_can_restart_a_loop_whose_error_a_framework_has_caught(require, tmp_path, framework):
    require(find_spec(framework), "needs the `frameworks` extra")
    tick = """
        frames = list(range(10))

        def tick():
            host.save_if_due([frames.pop()])
    """
    with ScriptGame(bind="127.0.0.1", server=write_script(tmp_path, ATTACH, tick, LOOPS[framework])) as game:
        game.start("Ada").expect("prompt: A part of the server on Ada's computer has crashed")


@pytest.mark.parametrize("name", long_except(["flask_debug"], MISTAKES))
def test_a_server_that_runs_its_script_again_confirms_nothing_and_the_players_see_why(start_players, name):
    mistake = MISTAKES[name]
    clients = start_players(mistake.framework, ["Ada", "Ben"], mistake.arguments)

    def is_explained():
        for client in clients:
            assert not client.try_move(), f"a move was confirmed:\n{client.player.output}"
        return all(re.search(f"prompt: .*{mistake.prompt}", client.player.output) for client in clients)

    def describe():
        outputs = "\n\n".join(client.player.output[-3000:] for client in clients)
        return f"{mistake.prompt!r} in every prompt:\n{outputs}"

    wait_for(is_explained, describe)
    assert not any("UsageError: the server script" in client.player.output for client in clients)
