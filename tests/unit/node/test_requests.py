"""Tests exactly-once requests: sequence numbers, the deduplication window, and the outcome that the caller
sees.
"""

from __future__ import annotations

from types import SimpleNamespace

import pytest
import trio
import trio.testing
from hypothesis import given
from hypothesis import strategies as st

import failover
from failover.ids import MemberId, Term
from failover.messages import Answer, Verdict
from failover.node.requests.client import RequestClient
from failover.state.deduplication import WINDOW, ClientSessions
from failover.state.log_records import Caller
from tests.unit.support.tally import context_of, member

pytestmark = pytest.mark.virtual_time

A, B, C = (MemberId(bytes([letter]) * 32) for letter in b"abc")


async def refusing(host: failover.Host) -> None:
    async for request in host.requests():
        if request.body == b"no":
            request.refuse("because")
        elif request.body != b"wait":
            await request.propose()


async def test_many_refusals_do_not_block_later_requests() -> None:
    async with member(found=True, serve=refusing) as alone:
        await alone.request(b"a")
        for _ in range(WINDOW + 10):
            with pytest.raises(failover.Refused):
                await alone.request(b"no", timeout=5)
        assert await alone.request(b"b", timeout=5) == b"2"


async def test_one_long_pending_request_does_not_make_other_outcomes_unknown() -> None:
    async with member(found=True, serve=refusing) as alone, trio.open_nursery() as nursery:

        async def give_up_after(seconds: float) -> None:
            with pytest.raises(failover.OutcomeUnknown):
                await alone.request(b"wait", timeout=seconds)

        nursery.start_soon(give_up_after, 0.3)
        await trio.testing.wait_all_tasks_blocked(0.0)
        for number in range(WINDOW + 10):
            assert await alone.request(b"a", timeout=5) == str(number + 1).encode()


async def test_a_refused_request_is_not_resent_to_the_next_host(nursery) -> None:
    """The refusal and the new host can arrive in one iteration of the main loop, before the caller resumes."""
    sent, heard = [], []
    loop = SimpleNamespace(send=lambda to, message: sent.append(message))
    requests = RequestClient(context_of(me=A, loop=loop), 1)

    async def call() -> None:
        with pytest.raises(failover.Refused):
            await requests.request(b"a", timeout_s=5.0)
        heard.append("refused")

    requests.set_host(B, Term(1))
    nursery.start_soon(call)
    await trio.testing.wait_all_tasks_blocked()
    (ask,) = sent
    requests.on_answer(B, Answer(ask.term, ask.session, ask.number, Verdict.REFUSED, b"no"))
    requests.set_host(C, Term(2))
    await trio.testing.wait_all_tasks_blocked()
    assert (len(sent), heard) == (1, ["refused"])


@given(st.lists(st.tuples(st.integers(1, 300), st.integers(0, 40)), max_size=60))
def test_no_sequence_number_is_applied_twice_and_the_session_table_is_bounded(
    calls: list[tuple[int, int]],
) -> None:
    sessions, carried_out = ClientSessions(), set()
    for number, open_before in calls:
        caller = Caller(A, 1, number, max(1, number - open_before))
        if sessions.is_new(caller):
            assert number not in carried_out
            carried_out.add(number)
            sessions.add(caller, b"")
        assert all(len(row[3]) <= WINDOW for row in sessions.dump())
