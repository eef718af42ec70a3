"""A threaded server script for TCP and UDP. Like many, it deletes a player whose connection closes.

Each TCP request is a line with the name of a method of `Session` and an argument, and gets a line of JSON. A UDP
datagram is returned after the sender's name. The variable SCRIPT_FAULT selects a fault at startup.
"""

import json
import os
import socket
import subprocess
import sys
import threading
import time
from contextlib import suppress

from failover.hosting import attach

FAULT = os.environ.get("SCRIPT_FAULT", "")


def migrate(world, version):
    if FAULT == "migrate":
        raise KeyError("gold")
    world["words"].append(f"migrated-from-{version}")


class Session:
    def __init__(self, connection, address):
        self._connection = connection
        self._address = address

    def run(self):
        with self._connection, self._connection.makefile("rwb") as self._stream:
            try:
                self._player = host.player_at(self._address)
            except PermissionError:
                with suppress(OSError):
                    self._connection.sendall(b'"stranger"\n')
                return
            with suppress(OSError):
                for line in self._stream:
                    command, _, argument = line.decode().strip().partition(" ")
                    answer = getattr(self, command, self.unknown)(argument)
                    self._stream.write(json.dumps(answer).encode() + b"\n")
                    self._stream.flush()
        with lock:
            if world["seats"].pop(self._player.id, None):
                host.save(world)

    def unknown(self, argument):
        return argument

    def status(self, _):
        with lock:
            players = sorted(each.name for each in host.players)
            status = {"you": self._player.name, "id": self._player.id, "players": players, "pid": os.getpid()}
            return status | {"port": host.address[1], "seats": sorted(world["seats"].values())}

    def table(self, _):
        seats = {each.name: each.seat for each in host.seats}
        return {"seat": self._player.seat, "seats": seats, "owner": host.owner.name, "options": host.options}

    def add(self, word):
        with lock:
            world["seats"][self._player.id] = self._player.name
            if word not in world["words"]:
                world["words"].append(word)
            words = list(world["words"])
            reply = host.save(world)
        reply.result()
        return words

    def add_unconfirmed(self, word):
        with lock:
            world["words"].append(word)
            host.save(world)

    def end(self, text):
        """Like a turn-based server, announce the result only once it is committed, and save it afterward."""
        host.end(text).result()
        for connection in audience:
            connection.sendall(json.dumps(text).encode() + b"\n")
        return self.add("ended")

    def end_match(self, text):
        """Like a server whose rules end the match in the middle of a move."""
        host.end(text, rematch=True)
        host.end("Only the first call counts.")
        return self.add("ended")

    def end_match_and_exit(self, text):
        host.end(text, rematch=True)
        os._exit(0)

    def report_winner(self, _):
        audience.append(self._connection)
        return "waiting"

    def end_and_exit(self, text):
        host.end(text)
        os._exit(0)

    def flood(self, size):
        return "x" * int(size)

    def echo(self, _):
        while data := self._stream.read1():
            self._connection.sendall(data)
        raise ConnectionResetError

    def spawn(self, _):
        return subprocess.Popen([sys.executable, "-c", "import time; time.sleep(600)"]).pid

    def spoil(self, _):
        with suppress(Exception):
            host.save({"socket": self._connection})

    def crash(self, thread):
        doomed.add(thread)

    def stop_listening(self, _):
        doomed.add("listener")
        socket.create_connection(host.address).close()
        acceptor.join()

    def raise_here(self, _):
        raise ValueError("one player's thread has failed")


def tick():
    host.save(world)
    ticking.set()
    while "tick" not in doomed:
        time.sleep(0.02)
    raise ZeroDivisionError("the physics broke")


def answer_datagrams(udp):
    while True:
        with suppress(OSError):
            data, address = udp.recvfrom(65_536)
            udp.sendto(host.player_at(address).name.encode() + data, address)


def accept(listener):
    with listener:
        while "listener" not in doomed:
            threading.Thread(target=Session(*listener.accept()).run).start()


if __name__ == "__main__":
    # Unbuffered, `print` writes each argument separately, and the player's output could land between them.
    sys.stdout.reconfigure(line_buffering=True, write_through=False)
    if FAULT == "import":
        raise ImportError("no module")
    if FAULT == "stuck":
        print("stuck:", os.getpid())
        time.sleep(600)
    host = attach(migrate=migrate)
    print("started as", os.getpid())
    if FAULT == "crash":
        raise RuntimeError("no map")
    world = host.load() or {"words": [], "seats": {}}
    lock = threading.Lock()
    doomed = set()
    audience = []
    ticking = threading.Event()
    threading.Thread(target=tick).start()
    ticking.wait()
    address = ("127.0.0.1", 0) if FAULT == "deaf" else host.address
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 256_000)
    udp.bind(address)
    threading.Thread(target=answer_datagrams, args=[udp]).start()
    acceptor = threading.Thread(target=accept, args=[socket.create_server(address)])
    acceptor.start()
    while "main" not in doomed:
        time.sleep(0.02)
    raise LookupError("the main loop broke")
