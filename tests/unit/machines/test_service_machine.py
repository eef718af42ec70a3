"""`ServiceMachine` combines an independent dictionary and queue, and deduplicates writes by idempotency key."""

import json
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

import failover
from failover.machines import dictionary_machine as entries
from failover.machines import queue_machine
from failover.machines.changes import DONE, EMPTY, MALFORMED, NOT_HELD, UNMET, read_reply
from failover.machines.coding import number, sized
from failover.machines.service.idempotency_cache import KEY_REUSED, IdempotencyCache
from failover.machines.service.receipts import FINISH, GIVE_BACK, KEEP, pop, receive, settle
from failover.machines.service.state import DICTIONARY, ONCE, QUEUE, many, split_batch_reply
from failover.service import ServiceMachine
from tests.support.machine_driver import ANN, BEN, CORRUPTIONS, Log, copied

STORED = [json.loads(path.read_text("utf-8")) for path in sorted((Path(__file__).parent / "data").glob("*.json"))]
"""Golden data: commands as earlier versions logged them, their replies, and the resulting snapshot."""


def write(key, value, expected=None):
    conditions = () if expected is None else ((key, entries.value_hash(expected)),)
    return number(DICTIONARY, 1) + entries.Command(conditions, ((key, value),)).encode()


def put(topic, body):
    return number(QUEUE, 1) + queue_machine.encode(queue_machine.PUT, sized(topic, 1), sized(body))


def once(key, command):
    return number(ONCE, 1) + sized(key, 1) + command


def code_of(reply):
    return read_reply(reply)[0]


def item_of(reply):
    """Return the receipt, number and body of the item in a reply, or the result code if there is no item."""
    code, index, rest = read_reply(reply)
    return (index, rest.number_untrusted(), rest.rest()) if code == DONE else code


def filled():
    machine = ServiceMachine()
    log = Log(machine)
    log(write(b"colour", b"blue"))
    log(put(b"mail", b'"to ann"'))
    log(put(b"mail", b'"to ben"'))
    log(receive(b"mail", 30.0))
    log(once(b"k1", write(b"size", b"7")))
    return machine, log


def test_a_write_with_an_idempotency_key_is_applied_once_whichever_member_sends_it():
    machine, log = filled()
    first = log(once(b"k2", write(b"size", b"8", b"7")), ANN)
    assert code_of(first) == DONE
    assert log(once(b"k2", write(b"size", b"8", b"7")), BEN) == first
    assert code_of(log(write(b"size", b"8", b"7"))) == UNMET
    refused = log(once(b"k3", write(b"size", b"9", b"7")))
    log(write(b"size", b"7"))
    assert log(once(b"k3", write(b"size", b"9", b"7"))) == refused, "a retry fails like the original"
    assert machine.view().dictionary["size"] == b"7"


def test_an_idempotency_key_cannot_be_reused_for_a_different_write():
    machine, log = filled()
    assert log(once(b"k1", write(b"size", b"8")))[0] == KEY_REUSED
    assert machine.view().dictionary["size"] == b"7"


def test_the_oldest_idempotency_keys_are_evicted_first():
    keys = IdempotencyCache(keys_max=100)
    for turn in range(101):
        keys.add(b"%d" % turn, b"write", b"answer")
    assert keys.find(b"0", b"write", 1) is None
    assert keys.find(b"1", b"write", 1) == keys.find(b"100", b"write", 1) == b"answer"


def test_each_write_in_a_batch_succeeds_or_fails_independently():
    machine, log = filled()
    command = many(
        [
            write(b"colour", b"red", b"blue"),
            write(b"colour", b"green", b"blue"),
            once(b"k9", write(b"size", b"8")),
            once(b"k9", write(b"size", b"9")),
            put(b"mail", b"1"),
            b"nonsense",
            b"",
        ]
    )
    answers = split_batch_reply(log(command))
    assert [answer[0] for answer in answers] == [DONE, UNMET, DONE, KEY_REUSED, MALFORMED, MALFORMED, MALFORMED]
    assert (machine.view().dictionary["colour"], machine.view().dictionary["size"]) == (b"red", b"8")
    assert log(command[:-1])[0] == MALFORMED, "a truncated batch is rejected as a whole"


def test_an_item_goes_to_one_consumer_and_is_redelivered_after_its_timeout():
    _, log = filled()
    loan, item, body = item_of(log(receive(b"mail", 30.0)))
    assert body == b'"to ben"'
    assert item_of(log(receive(b"mail", 30.0))) == EMPTY
    log.time = 20.0
    assert code_of(log(settle(KEEP, loan, item), BEN)) == DONE, "any member may extend the timeout"
    log.time = 45.0
    assert item_of(log(receive(b"mail", 30.0)))[2] == b'"to ann"', "its timeout expired at 30 s"
    log.time = 50.0
    assert item_of(log(receive(b"mail", 30.0)))[1:] == (item, body)
    assert code_of(log(settle(FINISH, loan, item))) == NOT_HELD, "another consumer holds the item"


def test_a_nacked_item_is_redelivered_and_an_acked_item_is_deleted():
    machine, log = filled()
    loan, item, _ = item_of(log(receive(b"mail", 30.0)))
    assert code_of(log(settle(GIVE_BACK, loan, item))) == DONE
    loan, again, _ = item_of(log(receive(b"mail", 30.0)))
    assert again == item
    assert code_of(log(settle(FINISH, loan, item))) == DONE
    assert code_of(log(settle(FINISH, loan, item))) == NOT_HELD
    assert item_of(log(receive(b"mail", 30.0))) == EMPTY
    assert len(machine.view().queue.takers) == 1, "only the first consumer remains"


def test_popping_deletes_the_item_and_leaves_no_consumer_behind():
    machine, log = filled()
    assert item_of(log(pop(b"mail")))[2] == b'"to ben"'
    assert item_of(log(pop(b"mail"))) == EMPTY
    assert len(machine.view().queue.takers) == 1


def test_restoring_a_snapshot_gives_the_same_state():
    machine, _ = filled()
    assert copied(machine, ServiceMachine).digest() == machine.digest()


@pytest.mark.parametrize("stored", STORED)
def test_stored_commands_and_snapshots_keep_their_meaning(stored):
    machine = ServiceMachine()
    log = Log(machine)
    replies = [log(bytes.fromhex(command)).hex() for command in stored["commands"]]
    assert replies == stored["replies"]
    assert b"".join(machine.snapshot()).hex() == stored["snapshot"]
    restored = ServiceMachine()
    restored.restore([bytes.fromhex(stored["snapshot"])])
    assert restored.digest() == machine.digest()


@pytest.mark.parametrize("spoil", CORRUPTIONS)
def test_a_damaged_snapshot_is_refused(spoil):
    data = spoil(b"".join(filled()[0].snapshot()))
    with pytest.raises(failover.MalformedBytes):
        ServiceMachine().restore([data])


@given(st.binary(max_size=60))
@example(b"\n")
def test_arbitrary_bytes_get_a_reply_and_malformed_commands_change_nothing(command):
    machine, log = filled()
    before = machine.digest()
    if log(command)[0] == MALFORMED and command[:1] not in (b"\1", b"\2", b"\3", b"\x09"):
        assert machine.digest() == before
