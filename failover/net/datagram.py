"""The types, header bytes and size limits of datagrams."""

TYPE_DATA = 4
TYPE_EXIT_NOTICE = 5
VERSION = 1
"""The version in every datagram's header, and the lowest that a handshake can choose."""
VERSION_2 = 2
"""The highest version that a handshake can choose. It adds the compressed messages and `LogCheckpoints`."""
EXIT_NOTICE_HEADER = bytes([TYPE_EXIT_NOTICE, VERSION, 0, 0])
"""The header of an exit notice, the datagram that reports that a member's process has died.

A separate watchdog process sends the notice. The header is followed by a 32-byte secret. The receiver already has
a hash of that secret, and so can verify that the notice is genuine.

The datagram is not encrypted, because only the dead process had the encryption keys.
"""
EXIT_NOTICE_SIZE = len(EXIT_NOTICE_HEADER) + 32
DATAGRAM_SIZE_MAX = 1152
"""The size limit of a datagram between two members, in bytes.

A relay adds 48 bytes. The total of 1,200 is small enough to avoid IP fragmentation.
"""
HEADER_SIZE = 16
TAG_SIZE = 16
FRAMES_SIZE_MAX = DATAGRAM_SIZE_MAX - HEADER_SIZE - TAG_SIZE
RELAYING_SIZE_MAX = 1200
"""The size limit of a datagram that is sent to or from a relay, in bytes.

Such a datagram wraps another complete datagram. All other datagrams are limited to the smaller
`DATAGRAM_SIZE_MAX`.
"""
