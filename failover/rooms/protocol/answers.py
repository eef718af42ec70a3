"""The host's answers to commands. Each is a CBOR array of its fields, whose order must never change."""

from typing import NamedTuple

from failover import MalformedBytes
from failover.worlds.annotated.conversion import decode_untrusted, encode

WRONG_CODE = "This code is not valid. Scan the QR code again."
OUTDATED = "That was chosen in another copy of the game, so it had no effect."
NAME_TAKEN = "Another player has that name."
_BUG_MARKER = "Bug in "
"""Part of the protocol: gateways of every release recognize an unexpected exception by this start of a reason."""


class Outcome(NamedTuple):
    """What became of one command, or of one move in a batch."""

    error: str | None = None
    """The reason for the player if the command was rejected, in which case it changed nothing.

    The exception is a `GuestJoin` that has left a claim.
    """
    value: object = None
    """Plain data, whose meaning depends on the command."""


class Answer(NamedTuple):
    """The reply to a member's request."""

    revision: int
    """The room's revision after the command. The sender waits for it, so that its view includes the move."""
    outcome: Outcome

    def encode(self) -> bytes:
        """Return the bytes that `parse_answer_untrusted` reads."""
        return encode([self.revision, *self.outcome])


class GuestAnswer(NamedTuple):
    """The result of a guest's call, which the room stores in `Guest.reply`."""

    move: str | None
    """The name of the move, which determines the type of the value, or None for any other command."""
    outcome: Outcome

    def encode(self) -> bytes:
        """Return the bytes that `parse_guest_answer_untrusted` reads."""
        return encode([self.move, *self.outcome])


class LastCall(NamedTuple):
    """The latest call that was run for a guest. See `Guest` for the fields."""

    number: int
    call_id: str
    reply: bytes


def parse_answer_untrusted(data: bytes) -> Answer:
    """Decode an `Answer`, or raise MalformedBytes."""
    match decode_untrusted(data):
        case [int(revision), *outcome]:
            return Answer(revision, _outcome_from(outcome))
    raise MalformedBytes("the answer to a command is malformed")


def parse_guest_answer_untrusted(data: bytes) -> GuestAnswer:
    """Decode a `GuestAnswer`, or raise MalformedBytes."""
    match decode_untrusted(data):
        case [None | str() as move, *outcome]:
            return GuestAnswer(move, _outcome_from(outcome))
    raise MalformedBytes("the answer to a guest's call is malformed")


def batch_outcomes(outcome: Outcome) -> list[Outcome]:
    """Return the outcome of each move that an accepted `Batch` has run, or raise MalformedBytes."""
    if not isinstance(outcome.value, list):
        raise MalformedBytes("the answer to a batch is malformed")
    return [_outcome_from(each) for each in outcome.value]


def last_call_in(outcome: Outcome) -> LastCall | None:
    """Return the value of a `GuestCall`, which is None if the room does not know the guest."""
    match outcome.value:
        case [int(number), str(call_id), bytes(reply)]:
            return LastCall(number, call_id, reply)
    return None


def bug_reason(method: str, detail: str) -> str:
    """Return the reason for a rejection that an unexpected exception in the game's code has caused."""
    return f"{_BUG_MARKER}{method}: {detail}"


def public_reason(reason: str) -> str:
    """Return a reason without the detail that `bug_reason` has added, which could hold hidden data."""
    method, separator, _ = reason.removeprefix(_BUG_MARKER).partition(": ")
    if reason.startswith(_BUG_MARKER) and separator and " " not in method:
        return f"{_BUG_MARKER}{method}. See the log on the computers."
    return reason


def _outcome_from(plain: object) -> Outcome:
    match plain:
        case [None | str() as error, value]:
            return Outcome(error, value)
    raise MalformedBytes("the outcome of a command is malformed")
