"""One running member, built around the Raft core. Each folder imports only from those above it.

runtime/       the engine that owns the core and the network, the main loop, and the threads beside it
discovery/     finds other members: DNS names, mDNS and short codes
bootstrap/     opens a member: creates a cluster, joins one, resumes or rejoins
requests/      requests, reads and unreliable messages, on both the sending member and the host
membership/    invites, admission, removal, and the addresses of the other members
recovery/      snapshots, divergence detection, and forced recovery after quorum loss
hosting/       runs the server function, and speeds up host migration after a crash or before sleep

components.py      creates all of the above for one member
dispatcher.py      routes the engine's output to them
status.py          `Member.status()`
group_members.py   admits and removes the computers of a `Group`
node.py            starts and stops the member's tasks
"""
