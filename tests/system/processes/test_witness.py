"""Crashes each part of a cluster of two players and a witness, with real processes and storage files.

elections.md has a table of these cases. tests/simulation/test_witness_recovery.py covers all of them in virtual
time, so CI runs only some of them here.
"""

import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.support.instrumentation import RELAXED
from tests.system.processes.support.cluster_checks import check_exactly_once, events_of, wait_for_event
from tests.system.processes.support.witness_process import start_witness
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster


class Trio:
    """Two players and a witness."""

    def __init__(self, cluster: Cluster, stack: ExitStack, tmp_path) -> None:
        self.cluster = cluster
        self.stack = stack
        self.folder = tmp_path / "witness"
        ticket = cluster.host.ask("invite", uses=1)["ticket"]
        self.witness = stack.enter_context(start_witness(self.folder, ticket))
        self.witness.expect("joined; listening on")
        self.wait_until_complete()

    def wait_until_complete(self) -> None:
        """Wait until the cluster would survive a failure and both players have applied the same entries."""

        def look() -> bool:
            statuses = [child.ask("status") for child in self.cluster.members]
            host = self.cluster.host.ask("status")
            same = {(each["applied"], each["host"]) for each in statuses}
            return len(statuses) == 2 and host["survives"] == 1 and len(same) == 1

        self.cluster.wait_for(look, "the cluster is not complete")

    def start_witness_again(self) -> None:
        """Restart the witness from its folder, without a ticket."""
        self.witness = self.stack.enter_context(start_witness(self.folder))
        self.witness.expect("resumed; listening on")


@pytest.fixture
def three(open_cluster, tmp_path) -> Iterator[Trio]:
    with ExitStack() as stack:
        yield Trio(open_cluster(2), stack, tmp_path)


def request(child: Child, body: str) -> None:
    assert child.ask("request", body=body)["reply"] == "1"


def test_the_other_player_becomes_host_when_the_host_crashes(three, tmp_path):
    host, other = three.cluster.host, three.cluster.others[0]
    assert sorted(kind for kind, _ in host.ask("status")["members"].values()) == ["voter", "voter", "witness"]
    request(other, "before")
    hosted = len(events_of(other, "BecomeHost"))  # nonzero if this player created the cluster
    host.kill()
    three.cluster.forget_member(host)
    wait_for_event(other, "BecomeHost", after=hosted)
    request(other, "after")
    three.cluster.members.append(host)
    three.cluster.bring_back(host)
    three.wait_until_complete()
    assert check_exactly_once(three.cluster, tmp_path) == 2


@pytest.mark.long
def test_the_host_continues_when_the_other_player_crashes(three, tmp_path):
    host, other = three.cluster.host, three.cluster.others[0]
    request(host, "before")
    other.kill()
    for number in range(10):
        request(host, f"meanwhile {number}")
    three.cluster.bring_back(other)
    three.wait_until_complete()
    assert check_exactly_once(three.cluster, tmp_path) == 11


@pytest.mark.long
def test_a_crashed_witness_resumes_from_its_storage_file(three, tmp_path):
    host, other = three.cluster.host, three.cluster.others[0]
    three.witness.kill()
    for number in range(10):
        request(other, f"meanwhile {number}")
    three.start_witness_again()
    three.wait_until_complete()
    host.kill()
    request(other, "after")
    three.cluster.bring_back(host)
    three.wait_until_complete()
    assert check_exactly_once(three.cluster, tmp_path) == 11


@pytest.mark.long
def test_nothing_is_committed_while_the_host_and_the_witness_are_down(three, tmp_path):
    host, other = three.cluster.host, three.cluster.others[0]
    request(other, "before")
    three.witness.kill()
    host.kill()
    wait_for_event(other, "QuorumLost")
    asked = other.send("request", body="meanwhile")
    assert other.ask("request", body="impatient", within_s=0.5)["refused"] == "NotHost"
    assert not other.ask("look")["is_host"]
    three.start_witness_again()
    assert other.wait(asked)["reply"] == "1", "the witness and the remaining player must form a quorum"
    three.cluster.bring_back(host)
    three.wait_until_complete()
    check_exactly_once(three.cluster, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("first_back", ["host", "other"])
def test_after_both_players_crash_the_first_to_return_hosts_with_all_committed_entries(
    three, tmp_path, first_back
):
    host, other = three.cluster.host, three.cluster.others[0]
    for number in range(10):
        request(other, f"before {number}")
    host.kill()
    other.kill()
    three.witness.expect("quorum lost")
    back, late = (host, other) if first_back == "host" else (other, host)
    three.cluster.forget_member(late)
    back = three.cluster.bring_back(back)
    wait_for_event(back, "BecomeHost")
    counts = back.ask("counts")["counts"]
    assert counts == {f"before {number}": 1 for number in range(10)}
    request(back, "after")
    three.cluster.members.append(late)
    three.cluster.bring_back(late)
    three.wait_until_complete()
    assert check_exactly_once(three.cluster, tmp_path) == 11


@pytest.mark.long
def test_the_witness_supplies_committed_entries_that_the_surviving_player_lacks(three, tmp_path):
    """The other player is suspended while the host and the witness commit. Then the host crashes."""
    host, other = three.cluster.host, three.cluster.others[0]
    hosted = len(events_of(other, "BecomeHost"))  # nonzero if this player created the cluster
    other.signal(signal.SIGSTOP)
    for number in range(20):
        request(host, f"unseen {number}")
    host.kill()
    three.cluster.forget_member(host)
    other.signal(signal.SIGCONT)
    wait_for_event(other, "BecomeHost", after=hosted)
    assert other.ask("counts")["counts"] == {f"unseen {number}": 1 for number in range(20)}
    request(other, "after")
    three.cluster.members.append(host)
    three.cluster.bring_back(host)
    three.wait_until_complete()
    assert check_exactly_once(three.cluster, tmp_path) == 21


@pytest.mark.long  # tests/integration/api/test_witness.py covers this in virtual time
def test_a_terminated_witness_gives_up_its_vote_and_regains_it_on_restart(three):
    host, other = three.cluster.host, three.cluster.others[0]
    assert three.witness.stop(signal.SIGTERM) == 0
    assert "will resume its games when restarted" in three.witness.lines[-1]
    three.cluster.wait_for(lambda: host.ask("status")["survives"] == 0, "the witness is still a voter")
    request(other, "meanwhile")
    three.start_witness_again()
    three.wait_until_complete()


@pytest.mark.long
def test_a_suspended_witness_does_no_harm(three, tmp_path):
    other = three.cluster.others[0]
    three.witness.send_signal(signal.SIGSTOP)
    time.sleep(1.5 * RELAXED.timing.promise_s)
    request(other, "while it sleeps")
    three.witness.send_signal(signal.SIGCONT)
    three.wait_until_complete()
    assert check_exactly_once(three.cluster, tmp_path) == 1
