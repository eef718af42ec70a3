"""Tests `start_member`, for programs with their own loop, in real time with real sockets and a real disk."""

import annotationlib
import inspect
import threading
from concurrent.futures import Future
from contextlib import closing

import pytest
import trio

import failover
from tests.support.instrumentation import RELAXED
from tests.support.tally import member, new_replica
from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, until, wait_for
from tests.support.world import Ledger


def test_a_synchronous_program_creates_joins_commits_and_resumes(tmp_path):
    woken = threading.Event()
    with failover.start_member(
        Ledger(), create=True, storage=tmp_path / "one.db", bind="127.0.0.1", settings=RELAXED, wake=woken.set
    ) as first:
        wait_for(lambda: first.is_host)
        assert woken.is_set()
        assert failover.BecomeHost in {type(event) for event in first.poll()}
        ticket = first.invite().result(DEADLINE_S)
        with failover.start_member(Ledger(), ticket=ticket, bind="127.0.0.1", settings=RELAXED) as second:
            replies = [second.request(b"%d" % number) for number in range(10)]
            assert sorted(reply.result(DEADLINE_S) for reply in replies) == [
                b"%d" % number for number in range(10)
            ]
            second.read_barrier().result(DEADLINE_S)
            assert len(second.state) == 10
            assert second.status().result(DEADLINE_S).host == first.id
            assert not second.is_host
            assert second.epoch is None
            second.leave().result(DEADLINE_S)
            wait_for(lambda: len(first.status().result(DEADLINE_S).members) == 1)
        assert first.epoch is not None
        identity = first.id
    with failover.start_member(Ledger(), storage=tmp_path / "one.db", bind="127.0.0.1") as again:
        assert again.id == identity
        wait_for(lambda: again.is_host)
        assert len(again.state) == 10


def test_an_idempotency_key_survives_a_restart(tmp_path):
    with failover.start_member(Ledger(), create=True, storage=tmp_path / "one.db", bind="127.0.0.1") as member:
        key = member.new_key()
        assert member.request(b"once", key=key).result(DEADLINE_S) == b"0"
    with failover.start_member(Ledger(), storage=tmp_path / "one.db", bind="127.0.0.1") as again:
        assert again.new_key() > key
        assert again.request(b"once", key=key).result(DEADLINE_S) == b"0"
        with pytest.raises(failover.UsageError):
            again.request(b"something else", key=key).result(DEADLINE_S)
        assert again.state == (b"once",)


def test_a_member_that_cannot_open_raises_in_the_callers_thread(tmp_path):
    with pytest.raises(failover.StorageMissing):
        failover.start_member(Ledger(), storage=tmp_path / "new.db", bind="127.0.0.1")
    with pytest.raises(failover.BadAddress):
        failover.start_member(Ledger(), create=True, bind="256.0.0.1")
    with pytest.raises(TypeError):
        failover.start_member(Ledger(), create=True, prot=7)


def test_closing_before_starting_returns_and_makes_start_raise_closed(tmp_path):
    member = failover.MemberThread(
        Ledger(), {"create": True, "bind": "127.0.0.1", "storage": tmp_path / "game.db"}
    )
    thread = threading.Thread(target=member.close, daemon=True)
    thread.start()
    thread.join(30)
    assert not thread.is_alive()
    with pytest.raises(failover.Closed):
        member.start()
    assert not list(tmp_path.iterdir())


def test_a_hand_over_between_threads():
    with failover.start_member(Ledger(), create=True, bind="127.0.0.1", settings=RELAXED) as first:
        wait_for(lambda: first.is_host)
        ticket = first.invite().result(DEADLINE_S)
        with failover.start_member(Ledger(), ticket=ticket, bind="127.0.0.1", settings=RELAXED) as second:
            wait_for(lambda: [m.votes for m in first.status().result(DEADLINE_S).members] == [True, True])
            first.request(b"commits the new membership").result(DEADLINE_S)
            first.hand_over(second.id).result(DEADLINE_S)
            wait_for(lambda: second.is_host)
            assert not first.is_host
            assert first.request(b"after").result(DEADLINE_S) == b"1"


def test_calls_after_close_raise_closed():
    member = failover.start_member(Ledger(), create=True, bind="127.0.0.1")
    wait_for(lambda: member.is_host)
    member.close()
    member.close()
    with pytest.raises(failover.Closed):
        member.request(b"late").result(DEADLINE_S)
    assert isinstance(member.poll()[-1], failover.Stopped)


def test_a_call_in_flight_raises_outcome_unknown_when_the_member_closes():
    received = threading.Event()

    async def ignore(host: failover.Host) -> None:
        async for _ in host.requests():
            received.set()

    first = failover.start_member(Ledger(), create=True, bind="127.0.0.1", serve=ignore)
    wait_for(lambda: first.is_host)
    future: Future[bytes] = first.request(b"never answered")
    assert received.wait(DEADLINE_S)
    first.close()
    with pytest.raises(failover.OutcomeUnknown):  # `Closed` would wrongly promise that the request had no effect
        future.result(DEADLINE_S)


def test_an_async_function_runs_in_the_members_thread():
    async def ask(member: failover.Member) -> bytes:
        member.check_open()
        return await member.request(b"asked inside")

    async def wait(member: failover.Member) -> None:
        await trio.sleep_forever()

    with failover.start_member(Ledger(), create=True, bind="127.0.0.1") as member:
        assert member.run(ask).result(DEADLINE_S) == b"0"
        with pytest.raises(ZeroDivisionError):
            member.run(lambda member: fail()).result(DEADLINE_S)
        waiting, has_begun = member.run(wait), member.run(ask)
        assert has_begun.result(DEADLINE_S) == b"1"
    with pytest.raises(failover.OutcomeUnknown):
        waiting.result(DEADLINE_S)
    with pytest.raises(failover.Closed):
        member.run(ask).result(DEADLINE_S)


async def fail() -> None:
    raise ZeroDivisionError


async def test_check_open_raises_once_the_member_is_closed():
    async with failover.open_member(Ledger(), create=True, bind="127.0.0.1") as member:
        member.check_open()
    with pytest.raises(failover.Closed):
        member.check_open()


def test_opening_and_closing_need_not_block():
    member = failover.MemberThread(Ledger(), {"create": True, "bind": "127.0.0.1"})
    early = member.invite()  # a call waits until the member has opened, and an unreliable message is dropped
    member.start(wait=False)
    member.send_unreliable(b"early")
    ticket = early.result(DEADLINE_S)
    member.close(wait=False).result(DEADLINE_S)
    joiner = failover.MemberThread(Ledger(), {"ticket": ticket, "bind": "127.0.0.1"})
    opened = joiner.start(wait=False)
    joiner.close(wait=False).result(DEADLINE_S)
    assert isinstance(opened.exception(0), failover.Closed)


@pytest.mark.parametrize("can_reopen", [True, *long(False)])
def test_a_member_that_was_given_a_factory_rejoins_by_itself(can_reopen, tmp_path):
    reopening, may_reopen, machines, events = threading.Event(), threading.Event(), [], []

    def new_machine():
        if machines:
            reopening.set()
            assert may_reopen.wait(DEADLINE_S) and can_reopen
        machines.append(Ledger())
        return machines[-1]

    def has_seen(member, kind):
        events.extend(member.poll())
        return any(isinstance(event, kind) for event in events)

    options = {"storage": tmp_path / "ben.db", "bind": "127.0.0.1", "settings": RELAXED}
    with failover.start_member(Ledger(), create=True, bind="127.0.0.1", settings=RELAXED) as ada:
        with failover.start_member(Ledger(), ticket=ada.invite().result(DEADLINE_S), **options) as ben:
            wait_for(lambda: all(each.votes for each in ada.status().result(DEADLINE_S).members))
            ben.request(b"together").result(DEADLINE_S)
            ben._member._parts.engine._peers._context.transmit = lambda data, address: None  # as if it crashed
        wait_for(lambda: has_seen(ada, failover.QuorumLost))
        ada.continue_alone().result(DEADLINE_S)
        ada.request(b"alone").result(DEADLINE_S)
        events.clear()
        with failover.start_member(new_machine, **options) as ben:
            assert reopening.wait(DEADLINE_S)
            reply = ben.request(b"sent while reopening")
            may_reopen.set()
            if can_reopen:
                assert reply.result(DEADLINE_S) == b"2" and has_seen(ben, failover.Rejoined)
                wait_for(lambda: ben.state == (b"together", b"alone", b"sent while reopening"))
            else:
                assert isinstance(reply.exception(DEADLINE_S), failover.Closed)
    has_seen(ben, failover.Stopped)
    errors = [type(event.error) for event in events if isinstance(event, failover.Stopped)]
    assert errors == [failover.Superseded, type(None) if can_reopen else AssertionError]


def test_a_factory_cannot_be_combined_with_objects_that_the_member_closes(tmp_path):
    with closing(failover.SqliteStorage(tmp_path / "game.db")) as storage, pytest.raises(failover.UsageError):
        failover.start_member(Ledger, storage=storage, create=True)


def test_start_member_takes_the_same_options_as_open_member():
    options = [
        list(inspect.signature(each, annotation_format=annotationlib.Format.STRING).parameters.items())
        for each in (failover.open_member, failover.start_member)
    ]
    assert options[0][1:] == options[1][1:]  # `start_member` also takes a factory of state machines


ASKS = failover.Settings(confirm_identity=True, confirm_within_s=20.0)


def test_a_program_with_its_own_loop_can_admit_a_joiner():
    options = {"bind": "127.0.0.1", "settings": ASKS}
    with failover.start_member(new_replica()[1], create=True, **options) as host:
        ticket = host.invite().result(DEADLINE_S)
        assert len(host.invites()) == 1

        async def main() -> None:
            async with trio.open_nursery() as nursery:

                @nursery.start_soon
                async def answers() -> None:
                    asked: list[failover.JoinRequested] = []
                    while not asked:
                        asked = [each for each in host.poll() if isinstance(each, failover.JoinRequested)]
                        await trio.sleep(0.01)
                    host.admit(asked[0].member).result(DEADLINE_S)

                async with member(ticket=ticket) as guest:
                    await until(lambda: len(guest.status().members) == 2)

        trio.run(main)
        assert host.invites() == (), "the single-use invite must be used up"
        assert host.fingerprint == failover.fingerprint(host.id)
