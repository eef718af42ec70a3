"""A client that does what each line of its input says: `puppet.py HOST PORT [ARGUMENT ...]`."""

import os
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress

OWN_GROUP = {} if sys.platform == "win32" else {"process_group": 0}  # as under `timeout`
RETRY_S = 0.2  # Wine needs 4 ms for each recently closed connection whenever a new server lists its sockets

# Unbuffered, `print` writes each argument separately, and the launcher's output could land between them.
sys.stdout.reconfigure(line_buffering=True, write_through=False)
print("client started", os.getpid(), ascii(sys.argv[3:]))
while line := sys.stdin.buffer.raw.readline().decode():  # a buffer would take the lines of its successors
    command, _, argument = line.strip().partition(" ")
    if command == "connect":
        while True:  # the library closes each connection while there is no server
            connection = socket.create_connection((sys.argv[1], int(sys.argv[2])))
            replies = connection.makefile()
            with suppress(OSError):
                if clicks := replies.readline().strip():
                    break
            time.sleep(RETRY_S)
        print("clicks", clicks)
    elif command == "send":
        connection.sendall(f"{argument}\n".encode())
        print("clicks", replies.readline().strip())
    elif command == "follow":  # as many games do, it exits normally when its connection closes
        print("client is following")
        with suppress(OSError):
            replies.read()
        os._exit(0)
    elif command == "exit":
        os._exit(int(argument))
    elif command == "spawn":
        child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(600)"], **OWN_GROUP)
        print("child started", child.pid)
    elif command == "raw":
        import tty

        tty.setcbreak(0)
    elif command == "catch":
        signal.signal(signal.SIGINT, lambda *_: print("client has caught Ctrl+C"))
    elif command == "release":
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    print("client has read", line.strip())
