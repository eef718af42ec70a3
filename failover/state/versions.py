"""Checks whether this program is compatible with the versions that a cluster uses.

A cluster has two version numbers, both stored in the replicated state. The rules version belongs to the game. The
feature level belongs to the library, and determines which kinds of record the log can contain.

This module does not upgrade either number. `MembershipChanges` proposes the upgrades.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from failover.encoding.codec import Codec, UnknownKind
from failover.errors import UsageError, WrongVersion
from failover.raft.messages import Entry
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    ACTIONS,
    MIN_LEVEL,
    RECORDS,
    VERSION_MAX,
    SystemAction,
    Versions,
    decode_host_command_untrusted,
)
from failover.state.state_machine import StateMachine


def versions_of(machine: StateMachine, level: int) -> Versions:
    """Return the versions that this program supports.

    The range of game rules versions comes from `machine`. `level` is the library's feature level, which is the
    version of its log format.

    Raises UsageError if the state machine's `version` or `oldest_version` attribute is invalid.
    """
    newest = getattr(machine, "version", 1)
    oldest = getattr(machine, "oldest_version", newest)
    if type(newest) is not int or type(oldest) is not int or not 1 <= oldest <= newest <= VERSION_MAX:
        raise UsageError(
            "the state machine's version attributes must be integers with 1 <= oldest_version <= version "
            f"<= {VERSION_MAX}, got oldest_version={oldest!r} and version={newest!r}"
        )
    return Versions(newest, oldest, level)


def cluster_level(level: int) -> int:
    """Return the feature level of a cluster that a library with this `level` creates or hosts."""
    return max(level - 1, 0)


def as_founder(versions: Versions) -> Versions:
    """Return the versions with which a member creates a cluster. It announces its own level afterward."""
    return replace(versions, level=cluster_level(versions.level))


def incompatibility(versions: Versions, version: int, level: int) -> str | None:
    """Return the reason why a program cannot join a cluster, or None if the program is compatible.

    Args:
        versions: The versions that the program supports.
        version: The version of the game rules that the cluster uses.
        level: The version of the log format (the feature level) that the cluster uses.
    """
    known = f"version {versions.newest}"
    if versions.oldest < versions.newest:
        known = f"versions {versions.oldest} to {versions.newest}"
    if level > versions.level:
        return (
            f"the cluster needs library feature level {level}, but this program has level {versions.level}; "
            "update the game"
        )
    if version > versions.newest:
        return f"the cluster uses rules version {version}, but this program supports {known}; update the game"
    if version < versions.oldest:
        return (
            f"the cluster uses rules version {version}, but this program supports {known}; use an older "
            "release until all members have updated"
        )
    return None


def check(versions: Versions, version: int, level: int) -> None:
    """Raise WrongVersion if this program is incompatible with a cluster.

    The arguments are the same as for `incompatibility`.
    """
    reason = incompatibility(versions, version, level)
    if reason is not None:
        raise WrongVersion(f"{reason} (the storage file is unchanged)")


def feature_gate_error(kind: type, cluster_info: ClusterInfo) -> str | None:
    """Return an error message if the cluster cannot use the type `kind` yet. Otherwise return None.

    `kind` is a type of log record or action. `MIN_LEVEL` lists the feature level (log format version) that each
    type needs. The cluster must have upgraded to that level.

    Call this function before appending to the log. A member with an older library stops if it reads an unknown
    type.
    """
    needed = MIN_LEVEL[kind]
    if needed <= cluster_info.level:
        return None
    return f"this needs library feature level {needed}, but the cluster has {cluster_info.level}; update the host"


def decode_record(data: bytes) -> object:
    """Decode the data of a log entry. Raises WrongVersion if this library does not know the record's type."""
    return _known(RECORDS, data)


def decode_records(entries: Sequence[Entry]) -> Iterator[object]:
    """Yield what `decode_record` returns for each log entry, or None for an entry that has no command."""
    commands = [entry.command for entry in entries]
    decoded = list(map(decode_host_command_untrusted, commands))
    others = RECORDS.decode_all_untrusted([commands[at] for at, each in enumerate(decoded) if not each])
    try:
        for record in decoded:
            yield record or next(others)
    except UnknownKind as error:
        raise _too_new(error) from None


def decode_action(data: bytes) -> SystemAction:
    """Decode `SystemCommand.action`. Raises WrongVersion if this library does not know the action's type."""
    action = _known(ACTIONS, data)
    assert isinstance(action, SystemAction)
    return action


def _known(codec: Codec, data: bytes) -> object:
    try:
        return codec.decode_untrusted(data)
    except UnknownKind as error:
        raise _too_new(error) from None


def _too_new(error: UnknownKind) -> WrongVersion:
    return WrongVersion(
        f"the log contains a record that this program does not support ({error}); update the game to a "
        "newer version (the storage file was not modified)"
    )
