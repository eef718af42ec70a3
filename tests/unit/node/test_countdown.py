"""The decision between counting down and waiting, as a table of cases."""

from dataclasses import replace

import pytest

from failover.node.recovery.pauses.countdown import Facts, Wait, decide

DUE = Facts(
    delay_s=5,
    paused_s=5.5,
    disturbance=None,
    has_partner=True,
    partner_has_quorum=False,
    silence_s=6,
    is_disk_failing=False,
    lost_entries=0,
    can_begin=True,
)

CASES = {
    "the delay has passed": ({}, 0),
    "the silence has just begun": ({"silence_s": 0.5, "paused_s": 0}, 5),
    "contact may still resume": ({"silence_s": 5}, 1),
    "a datagram restarts the countdown": ({"silence_s": 0}, 5),
    "datagrams keep restarting it": ({"silence_s": 0.5, "paused_s": 7}, Wait.PARTNER_RESPONDS),
    "those datagrams stop": ({"silence_s": 3, "paused_s": 60}, 3),
    "this computer may be the cause": ({"disturbance": Wait.FROZEN}, Wait.FROZEN),
    "a resumed game has no partner yet": ({"disturbance": Wait.STARTED, "has_partner": False}, Wait.STARTED),
    "two peers were lost": ({"has_partner": False, "silence_s": None}, Wait.SEVERAL_PEERS),
    "this member has no vote": ({"partner_has_quorum": True}, Wait.PARTNER_HAS_QUORUM),
    "the partner has forked": ({"silence_s": None}, Wait.PARTNER_CONTINUED),
    "a confirmed move is missing": ({"lost_entries": 1}, Wait.LOSS),
    "a loss prevents the countdown from starting": ({"lost_entries": 1, "silence_s": 1}, Wait.LOSS),
    "the fork could not be stored": ({"is_disk_failing": True}, Wait.DISK),
    "a promise may expire in time": ({"can_begin": False, "silence_s": 2}, 4),
    "the core still refuses at the end": ({"can_begin": False}, Wait.REFUSED),
}


@pytest.mark.parametrize("case", CASES)
def test_a_member_counts_down_or_has_a_reason_to_wait(case):
    changes, expected = CASES[case]
    assert decide(replace(DUE, **changes)) == expected
