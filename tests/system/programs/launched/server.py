"""Counts the clicks of all players, and sends the count to each. Some lines are commands."""

import os
import socket
import threading
from contextlib import suppress

import failover.hosting

host = failover.hosting.attach()
world = host.load() or {"clicks": 0}
connections = set()
lock = threading.Lock()


def count(clicks):
    with lock:
        world["clicks"] += clicks
        host.save(world).result()
        for each in connections:
            with suppress(OSError):
                each.sendall(f"{world['clicks']}\n".encode())


def serve(connection):
    with lock:
        connections.add(connection)
    count(0)
    with connection, suppress(OSError):
        for line in connection.makefile():
            if line == "end\n":
                host.end(f"The game took {world['clicks']} clicks.")
            elif line == "rematch\n":
                host.end(f"The match took {world['clicks']} clicks.", rematch=True)
            elif line == "print\n":
                print("the server's secret")
                count(0)
            elif line == "pid\n":
                connection.sendall(f"pid {os.getpid()}\n".encode())
            elif line == "bye\n":
                return
            elif line == "hang\n":
                lock.acquire()
            elif line == "exit\n":
                os._exit(0)
            else:
                count(1)


listener = socket.create_server(host.address)
while True:
    threading.Thread(target=serve, args=listener.accept()[:1], daemon=True).start()
