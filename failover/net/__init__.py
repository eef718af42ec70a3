"""Encrypted UDP communication between members.

Most of this package does no I/O. The exceptions are the modules that manage sockets or files.

peers.py           manages the connections to all other members; the main loop calls this module
peer/              the connection to one member: handshakes, channels, paths, NAT traversal and relaying
crypto/            Noise handshakes, cookies, encryption, replay protection and detection of copied storage
relay/             the relay server and its client, for members behind NATs
port_mapping/      asks the router to forward a port, with PCP, NAT-PMP or UPnP
frames.py          the frames inside a decrypted datagram
datagram.py        the datagram types and sizes
compression.py     compresses what a member needs in order to catch up, and expands it within a bound
transfers/         reliable transfer of snapshots and of messages larger than a datagram
lan/               LAN discovery: short codes, lists of open games, and mDNS announcements
sockets.py         the UDP transport
named_transport.py    an adapter for using a game's own networking instead of UDP
diagnostics/       packet captures, key logs and fault injection, enabled through settings.py
addresses.py, host_names.py, tickets.py, secrets.py    value types with their text and binary encodings
link_profiles.py   models of network links, for fault injection
message_log.py     trace logging of messages
rate_limit.py      a token bucket
"""
