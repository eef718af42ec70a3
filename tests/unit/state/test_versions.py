"""Tests the compatibility checks for rules versions and feature levels, and the log entry that upgrades them."""

from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.encoding.codec import Codec
from failover.errors import MachineFailed, UsageError, WrongVersion
from failover.ids import ClusterId, Generation, LogIndex, MemberId, Term
from failover.net.secrets import Secrets
from failover.raft.messages import Entry
from failover.state import versions
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    ACTIONS,
    FEATURE_LEVEL,
    MIN_LEVEL,
    RECORDS,
    VERSION_MAX,
    Admit,
    AppCommand,
    CloseInvite,
    Founding,
    MemberInfo,
    NewGeneration,
    RemoveMember,
    SystemAction,
    SystemCommand,
    UpdateAddresses,
    UpgradeVersion,
    Versions,
)
from failover.state.replica import Replica
from failover.state.snapshot_format import framed, unframed_untrusted
from failover.state.state_machine import WitnessMachine
from tests.support.tally import A
from tests.unit.state.support.versioned_tally import Rules

B, C = (MemberId(letter * 32) for letter in (b"b", b"c"))
SECRETS = Secrets(1, bytes(32), bytes(32))


class Log:
    """A log that any number of replicas can apply."""

    def __init__(self, founder: Versions) -> None:
        record = Founding(ClusterId(b"c" * 16), Generation(b"g" * 16), MemberInfo(A, "a", (), founder), SECRETS)
        self.records: list[bytes] = [RECORDS.encode(record)]

    def then(self, *what: SystemAction | bytes) -> Log:
        for each in what:
            record = AppCommand(0, None, each) if isinstance(each, bytes) else _system(each)
            self.records.append(RECORDS.encode(record))
        return self

    def applied_by(self, replica: Replica, upto: int | None = None) -> Replica:
        for index in range(replica.applied_index, len(self.records) if upto is None else upto):
            replica.apply(Entry(LogIndex(index + 1), Term(1), self.records[index]))
        return replica


def _system(action: SystemAction) -> SystemCommand:
    return SystemCommand(0, None, ACTIONS.encode(action))


def info(member: MemberId, oldest: int, newest: int, level: int = FEATURE_LEVEL) -> MemberInfo:
    return MemberInfo(member, "x", (), Versions(newest, oldest, level))


def version_of(replica: Replica) -> int:
    assert replica.cluster_info is not None
    return replica.cluster_info.version


# --- compatibility checks ---


def test_every_record_and_action_type_has_a_minimum_feature_level() -> None:
    assert {*RECORDS.kinds.values(), *ACTIONS.kinds.values()} == set(MIN_LEVEL)
    assert max(MIN_LEVEL.values()) <= FEATURE_LEVEL


def test_the_feature_level_of_existing_types_never_changes() -> None:
    assert {kind.__name__ for kind, level in MIN_LEVEL.items() if level == 1} == {
        "CloseInvite",
        "NewSecrets",
        "KeyedCommand",
        "AdmitWitness",
    }


def test_types_appended_without_a_feature_check_have_level_zero() -> None:
    for kind in (
        Founding,
        AppCommand,
        SystemCommand,
        NewGeneration,
        Admit,
        RemoveMember,
        UpdateAddresses,
        UpgradeVersion,
    ):
        assert MIN_LEVEL[kind] == 0


def test_the_feature_gate_error_names_both_levels() -> None:
    cluster_info = ClusterInfo(ClusterId(b"c" * 16), Generation(b"g" * 16), (SECRETS,), {}, {}, level=0)
    assert versions.feature_gate_error(Admit, cluster_info) is None
    assert versions.feature_gate_error(CloseInvite, cluster_info) == (
        "this needs library feature level 1, but the cluster has 0; update the host"
    )


@pytest.mark.parametrize(
    ("machine", "known"),
    [
        (SimpleNamespace(), (1, 1)),
        (SimpleNamespace(version=4), (4, 4)),
        (SimpleNamespace(version=4, oldest_version=2), (4, 2)),
        (WitnessMachine(), (VERSION_MAX, 1)),
    ],
)
def test_versions_are_read_from_the_state_machine(machine: object, known: tuple[int, int]) -> None:
    found = versions.versions_of(machine, 7)  # type: ignore[arg-type]
    assert found == Versions(*known, level=7)


@pytest.mark.parametrize(
    "machine",
    [
        SimpleNamespace(version=0),
        SimpleNamespace(version="2"),
        SimpleNamespace(version=True),
        SimpleNamespace(version=VERSION_MAX + 1),
        SimpleNamespace(version=2, oldest_version=3),
        SimpleNamespace(oldest_version=0),
    ],
)
def test_invalid_state_machine_versions_raise_usage_error(machine: object) -> None:
    with pytest.raises(UsageError, match=r"must be integers with 1 <= oldest_version <= version <= 65535"):
        versions.versions_of(machine, 1)  # type: ignore[arg-type]


def test_the_incompatibility_message_names_both_versions_and_fits_in_a_refusal() -> None:
    for said, played, words in (
        (Versions(1, 1), (2, 1), "uses rules version 2, but this program supports version 1; update the game"),
        (Versions(3, 2), (4, 1), "uses rules version 4, but this program supports versions 2 to 3; update"),
        (Versions(3, 2), (1, 1), "uses rules version 1, but this program supports versions 2 to 3; use an older"),
        (Versions(1, 1, 0), (1, 1), "feature level 1, but this program has level 0; update the game"),
    ):
        reason = versions.incompatibility(said, *played)
        assert reason is not None and words in reason and len(reason) <= 200
    assert versions.incompatibility(Versions(3, 1), 2, 1) is None
    assert versions.incompatibility(Versions(3, 1, 9), 3, 1) is None, (
        "a library supports every feature level below its own"
    )


def test_a_type_of_a_later_release_asks_for_an_update() -> None:
    later = Codec({999: CloseInvite}).encode(CloseInvite(b"i"))
    for decode in (versions.decode_record, versions.decode_action):
        with pytest.raises(WrongVersion, match="update the game"):
            decode(later)


# --- upgrades ---


def test_a_cluster_starts_at_the_newest_version_that_its_creator_supports() -> None:
    replica = Log(Versions(3, 1)).then(b"x").applied_by(Replica(machine := Rules(1, 3)))
    assert version_of(replica) == 3
    assert machine.items == ["to 2", "to 3", "x by 3"], "the initial state is migrated from the oldest version"


def test_each_command_is_applied_under_the_version_in_effect_at_its_index() -> None:
    log = Log(Versions(1, 1)).then(b"x", UpdateAddresses(info(A, 1, 3)), b"y", UpgradeVersion(3, 1), b"z")
    log.applied_by(Replica(machine := Rules(1, 3)))
    assert machine.items == ["x by 1", "y by 1", "to 2", "to 3", "z by 3"]


def test_an_upgrade_stops_at_the_newest_version_that_all_members_support() -> None:
    log = Log(Versions(1, 1)).then(
        Admit(info(B, 1, 2), b""), UpdateAddresses(info(A, 1, 4)), UpgradeVersion(4, 1), b"x"
    )
    replica = log.applied_by(Replica(machine := Rules(1, 4)))
    assert version_of(replica) == 2 and machine.items == ["to 2", "x by 2"]


def test_a_downgrade_before_the_upgrade_entry_keeps_the_version() -> None:
    log = Log(Versions(1, 1)).then(
        UpdateAddresses(info(A, 1, 2)), UpdateAddresses(info(A, 1, 1)), UpgradeVersion(2, 1), b"x"
    )
    log.applied_by(Replica(machine := Rules(1, 2)))
    assert machine.items == ["x by 1"]


def test_a_duplicate_upgrade_is_applied_once_and_the_version_never_decreases() -> None:
    log = Log(Versions(2, 1)).then(
        UpdateAddresses(info(A, 1, 3)), UpgradeVersion(3, 1), UpgradeVersion(3, 1), UpgradeVersion(1, 0), b"x"
    )
    replica = log.applied_by(Replica(machine := Rules(1, 3)))
    assert machine.items == ["to 2", "to 3", "x by 3"]
    assert replica.cluster_info is not None and replica.cluster_info.level == FEATURE_LEVEL


def test_the_upgrade_target_is_a_version_that_every_member_supports() -> None:
    log = Log(Versions(3, 1)).then(Admit(info(B, 3, 5), b""), UpdateAddresses(info(A, 1, 4)))
    assert _known(log.applied_by(Replica(Rules(1, 5)))) == UpgradeVersion(4, FEATURE_LEVEL)
    log.then(UpdateAddresses(info(B, 5, 5)))
    assert _known(log.applied_by(Replica(Rules(1, 5)))) == UpgradeVersion(3, FEATURE_LEVEL)


def _known(replica: Replica) -> UpgradeVersion:
    assert replica.cluster_info is not None
    return replica.cluster_info.supported_by_all()


def test_an_old_program_stops_at_an_unsupported_upgrade_with_its_state_intact() -> None:
    log = Log(Versions(1, 1)).then(b"x", UpdateAddresses(info(A, 1, 2)), UpgradeVersion(2, 1), b"y")
    replica = Replica(machine := Rules(1, 1))
    with pytest.raises(WrongVersion, match="uses rules version 2, but this program supports version 1"):
        log.applied_by(replica)
    assert machine.items == ["x by 1"] and version_of(replica) == 1


def test_a_migration_that_raises_stops_the_member_with_its_index() -> None:
    class Clumsy(Rules):
        def migrate(self, version: int) -> None:
            raise KeyError("seat")

    log = Log(Versions(1, 1)).then(UpdateAddresses(info(A, 1, 2)), UpgradeVersion(2, 1))
    with pytest.raises(MachineFailed, match=r"migrate\(2\) raised at log index 3: KeyError") as failed:
        log.applied_by(Replica(Clumsy(1, 2)))
    assert failed.value.index == 3


STEPS = st.lists(
    st.one_of(
        st.builds(
            lambda who, newest: UpdateAddresses(info(who, 1, newest)), st.sampled_from([A, B]), st.integers(1, 4)
        ),
        st.builds(UpgradeVersion, st.integers(1, 4), st.just(1)),
        st.binary(min_size=1, max_size=1).filter(bytes.isalnum),
    ),
    max_size=12,
)


@given(STEPS, st.integers(1, 4), st.integers(0, 14))
def test_compatible_programs_reach_the_same_state_from_the_log_or_a_snapshot(
    steps: list[SystemAction | bytes], known: int, restored_at: int
) -> None:
    log = Log(Versions(1, 1)).then(Admit(info(B, 1, 1), b""), *steps)
    newest = log.applied_by(Replica(everything := Rules(1, 4)))
    replica = log.applied_by(Replica(Rules(1, 4)), upto=min(2 + restored_at, len(log.records)))
    other = Replica(machine := Rules(1, known))
    try:
        other.restore(replica.applied_index, replica.snapshot())
        log.applied_by(other)
    except WrongVersion:
        assert version_of(newest) > known
        assert machine.items == everything.items[: len(machine.items)]
    else:
        assert machine.items == everything.items and other.cluster_info == newest.cluster_info
        assert version_of(newest) <= known


# --- snapshots ---


def raised() -> tuple[Log, Replica]:
    log = Log(Versions(1, 1)).then(b"x", UpdateAddresses(info(A, 1, 2)), UpgradeVersion(2, 1), b"y")
    return log, log.applied_by(Replica(Rules(1, 2)))


def test_a_snapshot_holds_the_cluster_version_and_every_members_versions() -> None:
    log, replica = raised()
    restored = Replica(machine := Rules(1, 2))
    restored.restore(replica.applied_index, replica.snapshot())
    assert restored.cluster_info == replica.cluster_info
    log.then(b"z").applied_by(restored)
    assert machine.items == ["x by 1", "to 2", "y by 2", "z by 2"]


def test_a_snapshot_with_a_newer_rules_version_is_rejected_before_any_change() -> None:
    _, replica = raised()
    old = Log(Versions(1, 1)).then(b"mine").applied_by(Replica(machine := Rules(1, 1)))
    with pytest.raises(WrongVersion, match="uses rules version 2"):
        old.restore(replica.applied_index, replica.snapshot())
    assert machine.items == ["mine by 1"] and old.applied_index == 2


def test_a_snapshot_with_a_future_feature_level_is_rejected_whatever_it_contains() -> None:
    """A future snapshot may have more and longer tables, but the rules version and feature level keep their
    positions.
    """
    _, replica = raised()
    (time_us, sessions, cluster_info, *more), first = unframed_untrusted(pieces := iter(replica.snapshot()))
    cluster_info[5], cluster_info[10] = "nobody knows", 99
    other = framed([time_us, sessions, [*cluster_info, "more"], *more, ["even", "this"]], first, pieces)
    with pytest.raises(WrongVersion, match=f"feature level 99, but this program has level {FEATURE_LEVEL}"):
        Replica(Rules(1, 2)).restore(LogIndex(5), other)
