"""Names from earlier releases behave like the names that replaced them. Any warning would fail these tests."""

from dataclasses import FrozenInstanceError, replace

import pytest

import failover
from failover import service, testing


def test_renamed_classes_and_functions_keep_their_old_names():
    assert service.ServicePicture is service.ServiceView
    assert testing.Stroke is testing.FaultKind
    assert testing.made_up_member is testing.fake_member_id
    assert failover.Chance is failover.DeterministicRandom


@pytest.mark.parametrize(
    ("cls", "old", "new"),
    [
        (failover.Surroundings, "dice", "rng"),
        (failover.Surroundings, "look_at_computer", "sample_system"),
        (failover.Surroundings, "open_board", "open_mdns"),
        (failover.Surroundings, "open_rendezvous", "open_lan_sockets"),
        (failover.Surroundings, "look_on", "on_start"),
        (failover.Surroundings, "tends_garbage", "freeze_gc"),
        (testing.Faults, "strokes", "kinds"),
        (testing.Faults, "files", "sqlite_fraction"),
        (testing.Link, "late", "reordering"),
        (testing.Link, "late_s", "reordering_s"),
        (testing.Link, "double", "duplication"),
        (testing.Report, "tenures", "host_sessions"),
        (testing.Report, "happened", "counts"),
        (testing.DeterminismReport, "pieces", "chunks"),
        (testing.DeterminismReport, "slowest_piece_ms", "slowest_chunk_ms"),
    ],
)
def test_renamed_fields_keep_their_old_names(cls, old, new):
    value, other = object(), object()
    made = cls(**{old: value})
    assert made == cls(**{new: value})
    assert getattr(made, old) is getattr(made, new) is value
    for name in (old, new):
        assert replace(made, **{name: other}) == cls(**{new: other})


def test_an_old_field_name_is_writable_only_if_the_new_one_is():
    report = testing.Report()
    report.tenures += 2
    assert report.host_sessions == 2
    with pytest.raises((FrozenInstanceError, TypeError)):  # a frozen class with slots raises TypeError
        testing.Faults().strokes = frozenset()


@pytest.mark.parametrize(
    ("old", "new", "value"),
    [
        ("CRASH_SOON", "CRASH_IN_STEP", "crash soon"),
        ("MOVE", "CHANGE_ADDRESS", "move"),
        ("RETURN_ELSEWHERE", "RESTART_AT_NEW_ADDRESS", "return elsewhere"),
    ],
)
def test_renamed_fault_kinds_keep_their_old_names_and_values(old, new, value):
    kind = testing.FaultKind
    assert getattr(kind, old) is kind[old] is kind[new] is kind(value)
