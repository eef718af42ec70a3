"""Encrypted UDP between members. Apart from the modules that own sockets or files, this package is sans-IO.

peers.py           the main loop's interface: the connections to all other members
peer/              the connection to one member: handshakes, channels, paths, NAT traversal and relaying
crypto/            Noise handshakes, cookies, encrypted channels, replay protection and copy detection
frames.py          the frames inside a decrypted datagram; datagram.py has the datagram types and sizes
transfers/         reliable transfer of snapshots and of messages larger than a datagram
lan/               LAN discovery: short codes, lists of open games, and mDNS announcements
sockets.py         the UDP transport; named_transport.py adapts a game's own network instead
diagnostics/       packet captures, key logs and fault injection, enabled through settings.py
addresses.py, host_names.py, tickets.py, secrets.py    value types with their text and binary encodings
link_profiles.py   models of network links, for fault injection
message_log.py     trace logging of messages
rate_limit.py      a token bucket
"""
