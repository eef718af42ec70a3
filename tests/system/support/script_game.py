"""Runs `programs/script_player.py` as several players, and plays the part of their clients."""

import json
import os
import re
import socket
import sys
from contextlib import ExitStack, suppress

import psutil

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program

PROGRAMS = ROOT / "tests" / "system" / "programs"


class Client:
    """One TCP connection to `script_server.py`."""

    def __init__(self, sock):
        self.socket = sock
        sock.settimeout(DEADLINE_S)
        self._reader = sock.makefile("rb")

    def send(self, line):
        self.socket.sendall(line.encode() + b"\n")

    def receive(self):
        """Return the next answer, or raise ConnectionError."""
        line = self._reader.readline()
        if not line.endswith(b"\n"):
            raise ConnectionResetError("the connection has closed")
        return json.loads(line)

    def ask(self, line):
        self.send(line)
        return self.receive()

    def wait_until_closed(self):
        with suppress(ConnectionError):
            assert self._reader.read() == b""

    def close(self):
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self._reader.close()
        self.socket.close()


class Player(Program):
    """`new_socket` returns a socket on this player's computer, given its type."""

    def __init__(self, name, options, environment, prefix, new_socket):
        self.name = name
        self.new_socket = new_socket
        self.clients = []
        options = {"name": name, "server": "script_server.py", **options}
        environment = {"PYTHONPATH": str(ROOT)} | os.environ | environment  # keeps any instrumentation
        command = *prefix, sys.executable, PROGRAMS / "script_player.py", json.dumps(options)
        super().__init__(*command, env=environment)

    def status(self):
        since = len(self.output)
        self.type("status")
        return json.loads(self.expect("status: (.*)\n", since)[1])

    def wait_for_prompt(self, pattern):
        """Return the status once its prompt matches."""

        def find():
            status = self.status()
            return re.search(pattern, status["prompt"] or "") and status

        return wait_for(find, lambda: f"the prompt {pattern!r}:\n{self.output[-3000:]}")

    def choose(self, name):
        wait_for(lambda: name in self.status()["choices"], lambda: f"the choice {name}:\n{self.output[-3000:]}")
        self.type(f"choose {name}")

    def hang_up(self):
        while self.clients:
            self.clients.pop().close()

    def set_wait(self, seconds):
        self.type(f"wait {seconds}")
        self.status()

    @property
    def address(self):
        return "127.0.0.1", int(self.expect(r'"port": (\d+)')[1])

    def connect(self, address=None):
        client = Client(self.new_socket(socket.SOCK_STREAM))
        self.clients.append(client)
        client.socket.connect(address or self.address)
        return client

    def ask(self, line):
        """Send a request as a game would: on the latest connection, and again on a new one if that closes."""

        def attempt():
            client = self.clients[-1] if self.clients else self.connect()
            try:
                return [client.ask(line)]
            except ConnectionError:
                self.clients.pop().close()

        return wait_for(attempt, lambda: f"an answer to {line!r}:\n{self.output[-3000:]}")[0]

    def descendants(self):
        return psutil.Process(self.pid).children(recursive=True)

    def __exit__(self, *details):
        super().__exit__(*details)
        for client in self.clients:
            client.close()


class ScriptGame(ExitStack):
    """`options` are the default arguments of `share_hosting`."""

    def __init__(self, **options):
        super().__init__()
        self.options = options
        self.code = None

    def launch(self, name, environment=None, prefix=(), new_socket=None, **options):
        options = {"code": self.code, **self.options, **options}
        new_socket = new_socket or (lambda kind: socket.socket(type=kind))
        return self.enter_context(Player(name, options, environment or {}, prefix, new_socket))

    def start(self, name, *arguments, **options):
        player = self.launch(name, *arguments, **options)
        self.code = player.status()["code"] or self.code
        return player

    def kick(self, owner, player):
        """Later players get the new ticket."""
        owner.type(f"kick {player.name}")
        owner.expect("kick done: None")
        player.expect("RoomClosed")
        self.code = wait_for(lambda: owner.status()["code"], "a new ticket")


def exchange_datagram(player, data):
    """Return the server's answer, which UDP can lose."""

    def attempt():
        udp.sendto(data, player.address)
        try:
            return udp.recv(65_536)
        except TimeoutError:
            return None

    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 256_000)
        udp.settimeout(0.5)
        return wait_for(attempt, "a datagram")


def wait_until_safe(*players):
    """Wait until the game would survive a crash, and with three players also a lost link. Return the host."""

    def find_host():
        statuses = [each.status() for each in players]
        is_safe = all(
            each["survives_crash"] and (len(players) < 3 or each["failures_survived"]) for each in statuses
        )
        hosts = {each["host"] for each in statuses}
        return is_safe and next((each for each in players if hosts == {each.name}), None)

    return wait_for(find_host, "the players to become voters")


def wait_until_hosting(first, *others):
    """Like `wait_until_safe`, with `first` as the host. A very busy computer can cause an election at any time."""

    def is_hosting():
        host = wait_until_safe(first, *others)
        assert "server has stopped" not in first.output, first.output
        if host is not first:
            host.type(f"hand_over {first.name}")
        return host is first

    wait_for(is_hosting, f"{first.name} to become the host")


def is_gone(process):
    with suppress(psutil.NoSuchProcess):
        return not process.is_running() or process.status() == psutil.STATUS_ZOMBIE
    return True


def wait_until_gone(processes):
    assert processes
    wait_for(lambda: all(map(is_gone, processes)), lambda: f"the end of {processes}")
