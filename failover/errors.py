"""The library's exceptions. "No effect" means that the failed call changed nothing.

FailoverError
├── UsageError              the call is invalid; no effect
│   ├── BadTicket           the ticket is malformed, truncated or for another cluster
│   ├── BadAddress          the address is malformed or does not belong to this computer
│   └── BadSettings         a setting is unknown or out of range
├── NotHost                 there is no host, or this member is not the host; no effect; retry
│   └── Overloaded          too many commands are waiting to be committed; no effect; retry
├── OutcomeUnknown          the command may or may not have been applied; check the state before retrying
├── Refused                 the host or its server function rejected the request; no effect
├── LossNotAccepted         `continue_alone` would lose committed commands; no effect
├── Superseded              the game continued without this member; reopen the storage file to rejoin
├── FoundedElsewhere        the other computers created a different cluster; join it with a new storage file
├── WrongVersion            the cluster needs another version of the game rules, or a newer library
├── NotAdmitted             the ticket is used up or expired, the host refused, or the game or version differs
├── Unreachable             no member responded at the given addresses, or the ticket was revoked
├── Closed                  this member is closed or has stopped; no effect
├── PortInUse               another program is using the port; choose another, or 0 for any free port
├── StorageInUse            another process has the storage file open
├── StorageCorrupt          the storage file is damaged; it was not modified
├── StorageCopied           the storage file is a copy or an old backup; join again with a new file
├── StorageMissing          the storage is empty, and neither `ticket` nor `create` was given
├── StorageFailed           a disk operation failed (full, read-only); earlier writes are intact
├── MachineFailed           a method of the application's state machine raised an exception
│   └── ApplyFailed         the state machine's `apply` method raised an exception
└── MalformedBytes          untrusted input is invalid; the library drops such input and counts the error
"""

from typing import Literal

UnreachableCause = Literal[
    "code_not_found",
    "wrong_code",
    "no_relay",
    "relay_unavailable",
    "lan_blocked",
    "private_address",
    "behind_nat",
    "ticket_refused",
    "game_ended",
    "game_paused",
    "no_response",
    "other",
]


class FailoverError(Exception):
    """Base class of all exceptions that this library raises deliberately."""


class UsageError(FailoverError):
    """The call is invalid and had no effect. Fix the calling code."""


class BadTicket(UsageError):
    """The ticket is malformed, truncated or mistyped, or belongs to a different cluster than the storage file.

    Ask for a new ticket, or use a new storage file to join a different cluster. An expired ticket raises
    `NotAdmitted` instead.
    """


class BadAddress(UsageError):
    """The address cannot be parsed, or does not belong to this computer."""


class BadSettings(UsageError):
    """A setting is unknown, has the wrong type or is out of range.

    The error message names the setting and its valid values.
    """


class NotHost(FailoverError):
    """There is no host, or this member is no longer the host. The call had no effect.

    `Member.request` raises this error if no host was available within the timeout. It is safe to retry the
    request.

    The methods of `Host` raise this error once this member is no longer the host. A request that this member was
    still handling is not lost: its sender automatically resends it to the next host.
    """


class Overloaded(NotHost):
    """Too many commands are waiting to be committed. The call had no effect.

    `Timing.uncommitted_bytes` limits the total size of the waiting commands. This member is still the host, so you
    can call `Host.propose` or `Host.commit` again after a short delay.
    """


class OutcomeUnknown(FailoverError):
    """The command may or may not have been applied.

    The library does not retry after raising this. Check the state before you retry, or the command could be
    applied twice.
    """


class Refused(FailoverError):
    """The request was rejected and had no effect. The error message gives the reason.

    The rejection comes either from the library on the host, or from the application's server function that runs
    there.
    """


class LossNotAccepted(FailoverError):
    """`Member.continue_alone` did nothing, because it would lose commands that are known to be committed.

    Ask the players whether they accept the loss. If they do, call it again with `accept_loss=True`.
    """


class Superseded(FailoverError):
    """This member has stopped, because the game continued in another branch of the cluster's history.

    Such a branch is called a generation, and starts when a member calls `Member.continue_alone`. Open the storage
    file again to join the other generation. Log entries that only this member had are saved in a separate file
    next to the storage file.
    """


class FoundedElsewhere(FailoverError):
    """The other computers in this member's `Group` created a cluster without this member.

    A `Group` is a set of computers that create a cluster together. This member has ended up in a separate cluster,
    which most of the group's computers do not know about. Electing a host takes a majority of the group, so this
    member's cluster has never committed a command and never will.

    This error is also raised if an earlier attempt to create or join the group's cluster was interrupted. In both
    cases, start again with a new storage file.
    """


class WrongVersion(FailoverError):
    """This program does not support the cluster's version of the game rules, or needs a newer library.

    The error message shows the version that the cluster requires and the version that this program supports. The
    storage file is unchanged. Update the game, and then open the file again.
    """


class NotAdmitted(FailoverError):
    """The cluster did not admit this member.

    The fix depends on the cause:

    - The ticket is used up or has expired, or the host refused to admit this member. Ask for a new ticket.
    - This program does not support the cluster's version of the game rules. The error message shows the required
      and the supported version. Update the game.
    - The cluster runs a different game, is full, or is not accepting players (see `StateMachine`). The error
      message is a sentence that you can show to the player. The ticket is not used up.
    """


class Unreachable(FailoverError):
    """No member responded at the given addresses.

    Check that the game is running and that the firewall allows UDP.

    The ticket may also have been revoked, because members do not respond to a ticket whose invite has been closed.
    Removing a member from the cluster closes all invites. If that has happened, ask for a new ticket.

    Show `player_text` to a player. The error message is longer, and includes the addresses that were tried.
    `cause` is the most likely reason: "code_not_found", "wrong_code", "no_relay", "relay_unavailable",
    "lan_blocked", "private_address", "behind_nat", "ticket_refused", "game_ended", "game_paused", "no_response" or
    "other". Later versions may add more.
    """

    cause: UnreachableCause = "other"
    _player_text = ""

    def __init__(self, *args: object, cause: UnreachableCause = "other", player_text: str = "") -> None:
        super().__init__(*args)
        self.cause = cause
        self._player_text = player_text

    @property
    def player_text(self) -> str:
        """The cause and the next step, in a player's words."""
        text = " ".join((self._player_text or str(self)).split()).rstrip(".")
        return f"{text}." if text.startswith("macOS") else f"{text[:1].upper()}{text[1:]}."


class Closed(FailoverError):
    """This member is closed or has stopped. The call had no effect."""


class PortInUse(FailoverError):
    """Another program is using the UDP port. Choose another port, or 0 for any free port."""


class StorageInUse(FailoverError):
    """Another process has the storage file open. Stop that process, or use a different file."""


class StorageCorrupt(FailoverError):
    """The storage file is damaged or was not written by this library.

    The file is left unmodified. The message usually names the file and a remedy.
    """


class StorageCopied(FailoverError):
    """The storage file is a copy or an old backup, so it is not safe to use.

    Such a file may lack votes and log entries that the member has already acknowledged. If the library detects the
    copy when it opens the file, it raises this error. If another member detects the copy later, this member stops
    and reports the error in its `Stopped` event. After the copy is detected, this member sends no messages and
    commits no commands.

    Move the file elsewhere, and join again with a new file and a ticket.
    """


class StorageMissing(FailoverError):
    """There is no cluster to resume: the storage is empty, and neither `ticket` nor `create=True` was given."""


class StorageFailed(FailoverError):
    """A disk operation failed, for example because the disk is full or read-only. Earlier writes are intact."""


class MachineFailed(FailoverError):
    """A method of the application's state machine raised an exception, which is available as `__cause__`.

    The attribute `method` names the method, and `index` is the log index at which it was called. The member stops,
    because its state may be half updated. All members apply the same commands, so a deterministic failure stops
    every member that applies the command. Fix the state machine and reopen the storage file to resume.
    """

    def __init__(self, method: str, index: int, message: str) -> None:
        super().__init__(
            f"the state machine's {method} raised at log index {index}: {message}; fix the bug and reopen "
            "the storage file to resume"
        )
        self.method = method
        self.index = index
        self._arguments: tuple[object, ...] = (method, index, message)

    def __reduce__(self) -> tuple[object, ...]:
        # By default, unpickling would pass only the formatted message to the constructor, which needs the original
        # arguments.
        return type(self), self._arguments, self.__dict__


class ApplyFailed(MachineFailed):
    """`StateMachine.apply` raised an exception.

    The `index` attribute is the log index of the command that failed. See `MachineFailed` for how to recover.
    """

    def __init__(self, index: int, message: str) -> None:
        super().__init__("apply", index, message)
        self._arguments = (index, message)


class MalformedBytes(FailoverError):
    """Data from the network or the disk is not in the expected format.

    The parsing functions whose names end in `_untrusted` raise this.
    """


def require(holds: object, why: object = "") -> None:
    """Raise AssertionError with the message `why` if the condition `holds` is false.

    Use this function instead of `assert` to validate external input. Many packaged games run under `python -O`,
    which skips `assert` statements.
    """
    if not holds:
        raise AssertionError(why)
