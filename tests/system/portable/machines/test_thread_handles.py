"""Tests the thread-based dictionary and queue handles in real time, with real sockets and a real disk."""

import threading

import pytest

import failover
from failover.machines import ABSENT, Change, NotHeld, start_dictionary, start_queue
from tests.support.waiting import DEADLINE_S


def test_a_synchronous_program_reads_writes_watches_and_resumes_a_dictionary(tmp_path):
    with start_dictionary(storage=tmp_path / "one.db", create=True, bind="127.0.0.1") as first:
        first.set("a", 1).result(DEADLINE_S)
        assert first["a"] == 1
        ticket = first.member.invite().result(DEADLINE_S)
        with start_dictionary(ticket=ticket, bind="127.0.0.1") as second:
            watch, since = second.watch("a", "b"), second.latest().result(DEADLINE_S)
            assert dict(since) == {"a": 1}
            woken = threading.Event()
            with second.calling(woken.set):
                assert first.compare_and_set("b", ABSENT, 2).result(DEADLINE_S)
                assert woken.wait(DEADLINE_S)
            assert first.transact({"b": 2}, {"a": ABSENT, "c": 3}).result(DEADLINE_S)
            assert second.update(lambda draft: draft["c"]).result(DEADLINE_S) == 3
            assert watch.poll() == [Change("a", 1, ABSENT), Change("b", ABSENT, 2)]
            assert second.watch(since=since).poll()[-1] == Change("c", ABSENT, 3)
            second.delete("c").result(DEADLINE_S)
            assert "c" not in second
            with pytest.raises(failover.UsageError):
                second.set("a", object()).result(DEADLINE_S)
            # So that the first member is a quorum by itself when it restarts.
            second.member.leave().result(DEADLINE_S)
    with start_dictionary(storage=tmp_path / "one.db", bind="127.0.0.1") as again:
        assert dict(again.latest().result(DEADLINE_S)) == {"b": 2}
    with pytest.raises(failover.Closed):
        again.set("a", 1).result(DEADLINE_S)


def test_a_synchronous_program_puts_gets_and_acknowledges_queue_items(tmp_path):
    with start_queue(storage=tmp_path / "one.db", create=True, bind="127.0.0.1", hold_s=600) as first:
        ticket = first.member.invite().result(DEADLINE_S)
        with start_queue(ticket=ticket, bind="127.0.0.1", hold_s=600) as second:
            waiting = second.get("jobs")
            first.put("jobs", "sweep").result(DEADLINE_S)
            item = waiting.result(DEADLINE_S)
            assert (item.value, item.topic, item.is_held) == ("sweep", "jobs", True)
            second.nack(item).result(DEADLINE_S)
            with pytest.raises(NotHeld):
                second.done(item).result(DEADLINE_S)
            again = first.get("jobs", timeout=DEADLINE_S).result(DEADLINE_S)
            assert again.number == item.number
            assert first.get("jobs", timeout=0.05).result(DEADLINE_S) is None
            first.done(again).result(DEADLINE_S)
            first.put("jobs", "dust").result(DEADLINE_S)
            assert second.get("jobs").result(DEADLINE_S).value == "dust"
        # Closing the queue requeues its item long before `hold_s` expires.
        assert first.get("jobs").result(DEADLINE_S).value == "dust"
        assert (first.view.ready_count, first.view.held_count) == (0, 1)


def test_start_queue_raises_for_invalid_options():
    with (
        pytest.raises(failover.UsageError, match="hold_s"),
        start_queue(create=True, bind="127.0.0.1", hold_s=0.1),
    ):
        pytest.fail("it opened")
