"""Identifies the application that a member runs, so that a cluster can refuse other programs.

A joiner describes its application in its join request. A released message cannot gain a field, so the description
travels as the last item of the joiner's address list. The host removes the item before it appends the admission to
the log.
"""

import base64
import hashlib
import re
from dataclasses import field, replace

from failover.errors import UsageError
from failover.ids import MemberId, SecretKey, immutable
from failover.net.addresses import ADDRESSES_MAX
from failover.net.crypto.noise import public_key
from failover.state.log_records import MemberInfo
from failover.state.state_machine import StateMachine

APPLICATION_ID_SIZE_MAX = 100
_APPLICATION_ID = re.compile(rf"[!-~]{{1,{APPLICATION_ID_SIZE_MAX}}}")
_DESCRIPTION = re.compile(r"application=([0-9a-f]*) state=([0-9a-f]*)(?: key=([0-9A-Za-z+/]{43}=))?")


@immutable
class Application:
    """Describes a member's state machine with two short hashes, in hex."""

    id_hash: str
    """The hash of `application_id`, or "" if the state machine has none."""
    state_hash: str
    """The hash of the initial state's digest, or "" if the state machine provides no usable digest."""
    former_key: bytes = field(default=b"", repr=False)
    """The private key of a member whose storage is damaged, and whose place the joiner asks for, or b""."""

    @classmethod
    def of(cls, machine: StateMachine) -> Application:
        """Describe a state machine that is still in the state that its constructor created."""
        try:
            state_hash = _short_hash(machine.digest())
        except Exception:  # `open_member` has already logged a warning about the defective method
            state_hash = ""
        return cls(
            _short_hash(application_id_of(machine).encode()), state_hash, getattr(machine, "_former_key", b"")
        )

    @classmethod
    def claimed_in(cls, addresses: tuple[str, ...]) -> Application | None:
        """Return the description in a joiner's address list, or None if it has none."""
        found = _DESCRIPTION.match(addresses[-1]) if addresses else None
        return cls(found[1], found[2], base64.b64decode(found[3] or "")) if found else None

    def appended_to(self, addresses: tuple[str, ...]) -> tuple[str, ...]:
        """Return the address list for a join request: `addresses`, followed by this description."""
        description = f"application={self.id_hash} state={self.state_hash}"
        if self.former_key:
            description += f" key={base64.b64encode(self.former_key).decode()}"  # hex would exceed the size limit
        return (*addresses[: ADDRESSES_MAX - 1], description)


def member_with_key(private_key: bytes) -> MemberId:
    return MemberId(public_key(SecretKey(private_key)))


def without_description(info: MemberInfo) -> MemberInfo:
    """Return a joiner's metadata with only its real addresses."""
    return info if Application.claimed_in(info.addresses) is None else replace(info, addresses=info.addresses[:-1])


def _short_hash(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:16] if data else ""


def application_id_of(machine: StateMachine) -> str:
    """Return the state machine's `application_id`, or "" if it has none. Raises UsageError if it is invalid."""
    return checked_application_id(getattr(machine, "application_id", None))


def checked_application_id(found: object) -> str:
    """Return the given application id, or "" for None. Raises UsageError if it is invalid."""
    if found is None or found == "":
        return ""
    if not isinstance(found, str) or not _APPLICATION_ID.fullmatch(found):
        raise UsageError(
            f"application_id must be a string of up to {APPLICATION_ID_SIZE_MAX} printable ASCII characters "
            f"without spaces, such as 'org.example.cards', got {found!r:.120}"
        )
    return found


def max_members_of(machine: StateMachine) -> int | None:
    """Return the state machine's `max_members`, or None if it has none. Raises UsageError if it is invalid."""
    # Check the class first, so that an AttributeError inside a property is not mistaken for "no limit".
    if not hasattr(type(machine), "max_members") and not hasattr(machine, "max_members"):
        return None
    found = machine.max_members  # type: ignore[attr-defined]
    if found is None or (type(found) is int and found >= 1):
        return found
    raise UsageError(f"max_members must be an integer of at least 1, or None for no limit, got {found!r:.80}")
