"""A member that is killed right after sending a request can retry it with its idempotency key."""

import random
import time

import pytest

from failover import Settings
from tests.system.processes.support.cluster_checks import wait_until_equal

ROUNDS = 3


def test_a_killed_requester_retries_with_its_key_and_nothing_is_applied_twice(open_cluster):
    """The kill comes at a random point between request and reply. In every third round, the host is killed too."""
    cluster = open_cluster(3, Settings())
    dice = random.Random(1)
    heard: dict[str, str] = {}
    for kill in range(1, ROUNDS + 1):
        host = cluster.host
        asker = next(child for child in cluster.members if child is not host)
        keys = {f"{asker.name} {kill:02} {number}": asker for number in range(5)}
        for key in keys:
            asker.send("request_with_key", body=f"do {key}", key=f"{kill:02} {key}")
        time.sleep(dice.choice((0.0, 0.0, 0.001, 0.002, 0.005, 0.02)))
        dead = [asker, host] if kill % 3 == 0 else [asker]
        for child in dead:
            child.kill()
        back = [cluster.bring_back(child) for child in dead]
        for key in keys:
            first = back[0].ask("request_with_key", body=f"do {key}", key=f"{kill:02} {key}")["reply"]
            again = back[0].ask("request_with_key", body=f"do {key}", key=f"{kill:02} {key}")["reply"]
            assert first == again
            heard[f"do {key}"] = first
    cluster.wait_until_complete()
    wait_until_equal(cluster)
    assert set(heard.values()) == {"1"}, "a request was applied more than once"
    for child in cluster.members:
        assert child.ask("counts")["counts"] == dict.fromkeys(heard, 1)


@pytest.mark.long  # tests/integration/api/test_request_keys.py covers this in virtual time
def test_reusing_a_key_for_another_body_is_refused_after_a_full_cluster_restart(open_cluster):
    cluster = open_cluster(3, Settings())
    asker = cluster.others[0]
    assert asker.ask("request_with_key", body="buy", key="1")["reply"] == "1"
    dead = list(cluster.members)
    for child in dead:
        child.kill()
    back = {child: cluster.bring_back(child) for child in dead}
    assert back[asker].ask("request_with_key", body="sell", key="1")["refused"] == "UsageError"
    assert back[asker].ask("request_with_key", body="buy", key="1")["reply"] == "1"
    wait_until_equal(cluster)
    assert cluster.members[0].ask("counts")["counts"] == {"buy": 1}
