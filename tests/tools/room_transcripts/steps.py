"""The format of a transcript's steps."""

import hashlib
from typing import NamedTuple

STEP_S = 0.5
"""The room's clock advances by this much before each command."""


class Step(NamedTuple):
    sender: str | None
    command: str
    """The encoded command, in hexadecimal."""
    reply: str
    """The fingerprint of the reply."""
    result: str
    """The fingerprint of the snapshot under protocol 1, and of the change's log entries under later ones."""


def fingerprint(*chunks):
    return hashlib.blake2b(b"".join(chunks), digest_size=4).hexdigest()
