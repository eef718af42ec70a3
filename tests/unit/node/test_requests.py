"""The bookkeeping of requests, without a running member."""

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
from tests.support.tally import context_of

A, B, C = (MemberId(bytes([letter]) * 32) for letter in b"abc")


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
    """Dissertation, 6.3."""
    sessions, carried_out = ClientSessions(), set()
    for number, open_before in calls:
        caller = Caller(A, 1, number, max(1, number - open_before))
        if sessions.is_new(caller):
            assert number not in carried_out
            carried_out.add(number)
            sessions.add(caller, b"")
        assert all(len(row[3]) <= WINDOW for row in sessions.dump())
