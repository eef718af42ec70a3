"""Coverage-guided fuzzing of all code that parses or handles untrusted input.

    python -m tests.simulation.fuzz --seconds 60                 # run each target in turn, in its own process
    python -m tests.simulation.fuzz --target frames --seconds 600 --corpus build/fuzz
    python -m tests.simulation.fuzz --replay FILE...             # replay saved inputs; does not need atheris

targets/
  table.py           all targets by name, with their seed inputs
  parsers.py         parsers, which must raise only their documented error and round-trip what they accept
  router_replies.py  a router's PCP, NAT-PMP and UPnP replies
  datagrams.py       handshakes and other datagrams from strangers and ticket holders
  channels.py        direct and relayed frames from authenticated peers, including transfers
  exchanges.py       the short code protocol and LAN announcements
  relay.py           the relay's parsers, server and client
  raft_core.py       arbitrary Raft messages delivered to a core
  cluster.py         a simulated cluster in which one member sends arbitrary messages
  outsiders.py       arbitrary messages from a ticket holder or a removed member
  snapshots.py       corrupted snapshots, sent to a joiner or loaded from storage
  planted.py         a deliberate bug, which shows that coverage feedback works
support/
  feed.py            decodes an input into numbers, choices and byte strings, and builds seed inputs
  values.py          generates messages from their type hints
  world.py           a network stack with fake peers, and the invariants that it must keep
  outsider.py        a non-member on the simulated network, and the invariants that the members must keep
  running.py         runs a target under atheris in a child process
data/                regression inputs that once failed, each named after its target
"""
