"""The clients' side of the protocol of `mine_server`."""

import json
import socket
import time


def view_request():
    """Return the datagram that asks for a view, which then carries this time as `asked_at`."""
    return str(time.monotonic()).encode()


class Connection:
    """A TCP connection that never blocks. Each method raises OSError once it is closed."""

    def __init__(self, address):
        asked_at = time.monotonic()
        self.socket = socket.create_connection(address)
        self.socket.setblocking(False)
        self._received = b""
        self.send(f"hello {asked_at}")

    def send(self, line):
        self.socket.sendall(f"{line}\n".encode())

    def receive(self):
        try:
            data = self.socket.recv(1_000_000)
        except BlockingIOError:
            return []
        if not data:
            raise ConnectionResetError
        *lines, self._received = (self._received + data).split(b"\n")
        return [json.loads(line) for line in lines]
