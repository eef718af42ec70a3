"""The network lab: real members and real sockets on emulated networks. Requires root on Linux.

- `namespaces.py` creates and removes network namespaces, and runs commands and opens sockets inside them.
- `homes.py` builds home networks behind NATs, connected by an internet namespace (the `open_homes` fixture).
- `lan.py` builds a LAN with one switch (the `lan` fixture).
- `links.py` models delay, jitter, loss, bandwidth, queues, duplication and reordering from a seed.
- `emulator.py` is the process that applies this model to the traffic between homes (`homes.emulate(...)`).
- `player.py` is a member that makes requests at a fixed rate and times them.
- `__main__.py` runs the lab from the command line: `python -m tests.lab --help`.
- `conftest.py` defines the fixtures.
"""
