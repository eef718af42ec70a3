"""Implements one running member around the Raft core.

Each subpackage imports only from the subpackages listed above it:

runtime/       the engine that owns the core and the network, the main loop, and helper threads
discovery/     finds other members: DNS names, mDNS and short codes
bootstrap/     opens a member: creates a cluster, joins one, resumes or rejoins
requests/      requests, reads and unreliable messages, on both the sending member and the host
membership/    invites, admission, removal, and the addresses of the other members
recovery/      snapshots, divergence detection, and forced recovery after quorum loss
hosting/       runs the server function, and speeds up host migration after a crash or before sleep

components.py      creates all of the above for one member
dispatcher.py      routes the engine's output to those components
status.py          builds the report that `Member.status()` returns
group_members.py   admits and removes the computers of a `Group`
node.py            starts and stops the member's tasks
"""
