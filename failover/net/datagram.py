"""The types, header bytes and size limits of datagrams."""

from __future__ import annotations

TYPE_DATA = 4
TYPE_EXIT_NOTICE = 5
VERSION = 1
EXIT_NOTICE_HEADER = bytes([TYPE_EXIT_NOTICE, VERSION, 0, 0])
"""Followed by a 32-byte secret, in the clear: the member that held the channel keys is dead by then."""
EXIT_NOTICE_SIZE = len(EXIT_NOTICE_HEADER) + 32
DATAGRAM_SIZE_MAX = 1152
"""The largest end-to-end datagram. Relaying adds 48 bytes, for a total of 1,200, which avoids IP fragmentation."""
HEADER_SIZE = 16
TAG_SIZE = 16
FRAMES_SIZE_MAX = DATAGRAM_SIZE_MAX - HEADER_SIZE - TAG_SIZE
RELAYING_SIZE_MAX = 1200
"""The largest datagram on the socket. Only one that carries a relayed datagram exceeds `DATAGRAM_SIZE_MAX`."""
