"""The network lab: real members and real sockets on emulated networks. Requires root on Linux.

- `support/namespaces.py` manages network namespaces, and runs commands and opens sockets inside them.
- `support/homes.py` builds homes behind NATs, connected by an internet namespace (the `open_homes` fixture).
- `support/lan.py` builds a LAN with one switch (the `lan` fixture).
- `support/links.py` models delay, jitter, loss, bandwidth, queues, duplication and reordering from a seed.
- `programs/emulator.py` applies this model to the traffic between homes (`homes.emulate(...)`).
- `programs/player.py` is a member that makes requests at a fixed rate and times them.
- `__main__.py` runs the lab from the command line: `python -m tests.tools.lab --help`.
- `conftest.py` defines the fixtures.
"""
