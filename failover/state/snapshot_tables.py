"""Converts the library's part of a snapshot to and from plain values.

That part consists of the cluster metadata and the deduplication tables. `Replica` interprets the decoded values.

A snapshot comes from disk or from another member, so it is validated as strictly as a network message. If any
value has the wrong type or is out of bounds, the whole snapshot is rejected.
"""

from collections.abc import Iterable, Mapping
from typing import Annotated, Any

from failover.encoding.bounds import MaxSize
from failover.encoding.compiler import decoder_of
from failover.errors import MalformedBytes
from failover.ids import ClusterId, Generation, MemberId, immutable
from failover.net.secrets import SECRETS_MAX, Secrets
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    VERSION_MAX,
    Addresses,
    Ancestor,
    Key,
    Level,
    MemberInfo,
    Name,
    OpenInvite,
    RequestKey,
    Version,
    Versions,
)

CLUSTER_AT = 2
"""The position of the cluster metadata among a snapshot's tables."""
VERSION_AT, LEVEL_AT = 9, 10
"""The positions of the fields `version` and `level` in a snapshot's array of cluster metadata.

These positions must never change. An older program might be unable to parse a newer snapshot, but it must still
find these two fields so that it can report the version mismatch.
"""

Sessions = tuple[tuple[MemberId, int, int, tuple[tuple[int, bytes], ...]], ...]
"""The type of the rows that `ClientSessions.dump` returns for a snapshot."""
Keys = tuple[tuple[MemberId, RequestKey, tuple[tuple[RequestKey, Key, bytes], ...]], ...]
"""The type of the rows that `IdempotencyTable.dump` returns for a snapshot."""


@immutable
class _Info:
    """A `MemberInfo` as stored in a snapshot, with the fields of its `Versions` inlined."""

    member: MemberId
    name: Name
    addresses: Addresses
    newest: Version
    oldest: Version
    level: Level


@immutable
class _Cluster:
    """A `ClusterInfo` as stored in a snapshot. The field order is part of the format."""

    cluster: ClusterId
    generation: Generation
    secrets: Annotated[tuple[Secrets, ...], MaxSize(SECRETS_MAX)]
    are_new_secrets_due: bool
    members: tuple[_Info, ...]
    invites: tuple[OpenInvite, ...]
    departed: tuple[MemberId, ...]
    ancestors: tuple[Ancestor, ...]
    former: tuple[_Info, ...]
    version: Version
    level: Level


@immutable
class _Tables:
    """The library's own data as stored in a snapshot: cluster time, metadata and deduplication tables."""

    time_us: int
    sessions: Sessions
    cluster: _Cluster
    keys: Keys


@immutable
class Tables:
    """The decoded contents of a snapshot, other than the state machine's data."""

    time_us: int
    sessions: Sessions
    cluster_info: ClusterInfo
    keys: Keys


def versions_in_untrusted(values: list[Any]) -> tuple[int, int]:
    """Return a snapshot's game rules version and log format version, without parsing its other fields.

    Raises MalformedBytes if either version is missing or invalid.
    """
    cluster = values[CLUSTER_AT] if len(values) > CLUSTER_AT else None
    if type(cluster) is not list or len(cluster) <= LEVEL_AT:
        raise MalformedBytes("the cluster metadata in the snapshot is missing or invalid")
    version, level = cluster[VERSION_AT], cluster[LEVEL_AT]
    if not all(type(each) is int and 0 <= each <= VERSION_MAX for each in (version, level)):
        raise MalformedBytes("the snapshot has an invalid game rules version or log format version")
    return version, level


def read_untrusted(values: list[Any]) -> Tables:
    """Validate and decode the library's part of a snapshot. Raises MalformedBytes if it is invalid."""
    with_keys = values if len(values) > 3 else [*values, []]  # older snapshots have no idempotency table
    found = decoder_of(_Tables, tagged=False)(with_keys)
    cluster = found.cluster
    if not cluster.secrets:
        raise MalformedBytes("snapshot contains no cluster secrets")
    cluster_info = ClusterInfo(
        cluster.cluster,
        cluster.generation,
        cluster.secrets,
        _infos(cluster.members),
        {invite.invite: invite for invite in cluster.invites},
        cluster.departed,
        cluster.are_new_secrets_due,
        cluster.ancestors,
        # Older libraries keep a removed member in `former`, and rely on `departed` to refuse it.
        _infos(row for row in cluster.former if row.member not in cluster.departed),
        cluster.version,
        cluster.level,
    )
    return Tables(found.time_us, found.sessions, cluster_info, found.keys)


def _infos(rows: Iterable[_Info]) -> dict[MemberId, MemberInfo]:
    return {
        row.member: MemberInfo(row.member, row.name, row.addresses, Versions(row.newest, row.oldest, row.level))
        for row in rows
    }


def dump_cluster_info(cluster_info: ClusterInfo) -> list[object]:
    """Convert `cluster_info` to plain values for a snapshot, in the order of the fields of `_Cluster`."""
    members, former = map(_dump_infos, (cluster_info.members, cluster_info.former))
    ancestors = [
        [each.generation, each.index, [[end.term, end.last_index] for end in each.terms]]
        for each in cluster_info.ancestors
    ]
    invites = [[i.invite, i.secret, i.uses, i.expires_at] for i in cluster_info.invites.values()]
    secrets = [[each.version, each.psk, each.entry_key] for each in cluster_info.secrets]
    head = [cluster_info.cluster, cluster_info.generation, secrets, cluster_info.are_new_secrets_due]
    tail = [list(cluster_info.departed), ancestors, former, cluster_info.version, cluster_info.level]
    return [*head, members, invites, *tail]


def _dump_infos(infos: Mapping[MemberId, MemberInfo]) -> list[object]:
    return [
        [info.member, info.name, list(info.addresses), *_dump_versions(info.versions)] for info in infos.values()
    ]


def _dump_versions(versions: Versions) -> tuple[int, int, int]:
    return versions.newest, versions.oldest, versions.level
