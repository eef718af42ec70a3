"""A client for `launch`. It knows nothing about failover, never retries, and exits when its connection closes.

Its arguments are the server's host and port, and the file of its launcher's records. It appends its moves to that
file, shows its view in a file beside it, and takes requests such as `dump` from another.
"""

import itertools
import json
import os
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.system.torture.programs.line_connection import Connection, view_request
from tests.system.torture.support.records import Notes

FRAME_S = 0.05
FRAMES_PER_MOVE = 8


def play(address, records):
    notes = Notes(records)
    window = Notes(records.with_suffix(".window"))
    requests = records.with_suffix(".request")
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.setblocking(False)
    view = None
    pending = None
    notes.add(at=time.monotonic(), kind="client", pid=os.getpid())
    connection = Connection(address)
    for frame in itertools.count():
        for answer in connection.receive():
            notes.add(at=time.monotonic(), **answer)
            if answer.get("entry") == pending:
                pending = None
        if requests.exists():
            connection.send(requests.read_text())
            requests.unlink()
        if pending is None and frame % FRAMES_PER_MOVE == 0:
            pending = f"{records.stem}-{os.getpid()}.{frame + 1}"
            notes.add(at=time.monotonic(), kind="sent", entry=pending)
            connection.send(pending)
        with suppress(OSError):
            udp.sendto(view_request(), address)
            while True:
                view = json.loads(udp.recv(1000))
        window.add(view=view, pending=pending)
        time.sleep(FRAME_S)


if __name__ == "__main__":
    host, port, records = sys.argv[1:]
    with suppress(OSError):
        play((host, int(port)), Path(records))
