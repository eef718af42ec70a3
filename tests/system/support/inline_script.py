"""Writes short server scripts for `ScriptGame`."""

from textwrap import dedent

IMPORTS = """\
import json, multiprocessing, os, socket, subprocess, sys, threading, time
from failover.hosting import attach
"""
HELPERS = '''
def answer(connection, address):
    """Add each line to the world, and return the world once that is confirmed. An empty line returns the PID."""
    with connection, connection.makefile("rw") as stream:
        for line in stream:
            if line.strip():
                world.append(line.strip())
                host.save(world).result()
            print(json.dumps(world if line.strip() else os.getpid()), file=stream, flush=True)

def serve(listener, handler=answer):
    while True:
        threading.Thread(target=handler, args=listener.accept(), daemon=True).start()
'''
ATTACH = "host = attach()\nworld = host.load() or []\n"
SERVE = "serve(socket.create_server(host.address))\n"


def write_script(folder, *parts):
    """Write `server.py`, and return its path as a string."""
    folder.mkdir(exist_ok=True)
    path = folder / "server.py"
    path.write_text("".join([IMPORTS, HELPERS, *map(dedent, parts)]), "utf-8", "surrogateescape")
    return str(path)


def line_of(script, text):
    """Return the number of the last line that contains a string."""
    with open(script, encoding="utf-8") as lines:
        return max(number for number, line in enumerate(lines, 1) if text in line)
