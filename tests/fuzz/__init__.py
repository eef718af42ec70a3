"""Coverage-guided fuzzing of all code that parses or handles untrusted input.

    python -m tests.fuzz --seconds 60                 # run each target in turn, in its own process
    python -m tests.fuzz --target frames --seconds 600 --corpus build/fuzz
    python -m tests.fuzz --replay FILE...             # replay saved inputs; does not need atheris

feed.py        decodes an input into numbers, choices and byte strings, and builds seed inputs
world.py       a network stack with fake peers, and the invariants that it must keep
parsers.py     parsers, which must raise only their documented error and round-trip what they accept
datagrams.py   handshakes and other datagrams from strangers and ticket holders
channels.py    direct and relayed frames from authenticated peers, including transfers
exchanges.py   the short code protocol and LAN announcements
members.py     arbitrary Raft messages delivered to a core
whole.py       a simulated cluster in which one member sends arbitrary messages
outsider.py    a non-member on the simulated network, and the invariants that the members must keep
outsiders.py   arbitrary messages from a ticket holder or a removed member
snapshots.py   corrupted snapshots, sent to a joiner or loaded from storage
targets.py     the table of targets and their seed inputs
running.py     runs a target under atheris in a child process
data/          regression inputs that once failed, each named after its target
"""
