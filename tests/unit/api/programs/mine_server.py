"""The server script whose saves `make_map_saves` writes. Each connection digs once, and gets the tiles."""

import json
import socket

from failover.hosting import attach
from tests.unit.api.programs.mine import ENDING, HOSTED_TYPES, TUNNEL, Mine

if __name__ == "__main__":
    host = attach(state_types=HOSTED_TYPES)
    mine = host.load() or Mine()
    listener = socket.create_server(host.address)
    while True:
        with listener.accept()[0] as connection:
            request = connection.recv(10)
            mine.dig()
            host.save(mine).result()
            if request in (b"end\n", b"rematch\n"):
                host.end(ENDING, rematch=request == b"rematch\n").result()
            tunnel = [each.number for each in mine.tiles if each.terrain is TUNNEL]
            connection.sendall(json.dumps(host.options if request == b"options\n" else tunnel).encode())
