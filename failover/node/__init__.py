"""The parts that turn the Raft core into a running member.

Each subpackage imports only from the subpackages listed above it:

runtime/       the main loop, helper threads, and the engine, which connects the Raft core to the network
discovery/     finds other members through DNS names, mDNS and short codes
bootstrap/     starts a member by creating a cluster, joining one, resuming from storage or rejoining
requests/      sends requests, reads and unreliable messages, and handles them on the host
membership/    invites, admits and removes members, and tracks their addresses
recovery/      snapshots, detection of diverged state, forced recovery after quorum loss, and rejoining
hosting/       runs the application's server function on the host, and speeds up host migration when
               the host crashes or its computer is about to sleep

components.py      creates the components from these subpackages for one member
dispatcher.py      routes the engine's output to those components
status.py          builds the report that `Member.status()` returns
group_members.py   admits and removes the computers of a `Group`
member_internals.py   the paths and the choice of host, for `failover.hosting`
warm_up.py         does the deferred imports and compiles the codecs ahead of time
node.py            starts and stops the member's tasks
"""
