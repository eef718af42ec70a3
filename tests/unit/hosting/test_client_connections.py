"""Which ends of a client's connections make its exit something other than a quit."""

import pytest
import trio

from failover.hosting.carrier.packets import Frame, Kind
from failover.hosting.carrier.pipe import Pipe
from failover.hosting.client.connections import Connections

EXIT_AT = 100.0
MAP = (0, 0.1, "server")
POLLS = [(second, second + 0.01, "server") for second in range(100)]
CASES = {
    "one connection, closed by the client": ([(0, 100, "client")], False),
    "one connection, closed by the server": ([(0, 99.9, "server")], True),
    "a dialog before the exit": ([(0, 50, "server")], True),
    "turned away at once": ([MAP], True),
    "a map, and a quit": ([MAP, (1, 100, "client")], False),
    "a map, and a quit at once": ([MAP, (99.9, 100, "client")], False),
    "a map, and a lost game": ([MAP, (1, 99.9, "server")], True),
    "a map, and a game that is lost after two moves": ([MAP, (99.8, 99.9, "server", 2)], True),
    "a slow map, and a lost game": ([(0, 5, "server"), (5, 99.9, "server")], True),
    "a slow map beside the game, and a quit": ([(0, 100, "client"), (1, 6, "server")], False),
    "a lost game beside a chat": ([(0, 99.9, "server"), (1, 100, "client")], True),
    "a lost game beside polls": ([(0, 90, "server"), *POLLS], True),
    "a reconnection, and a quit": ([(0, 50, "server"), (51, 100, "client")], False),
    "polls": (POLLS, False),
    "polls, of which the last gets no answer": ([*POLLS, (99.5, 99.6, "server", 1, False)], True),
    "keep-alive timeouts": ([(0, 20, "server"), (30, 50, "server"), (60, 90, "server")], False),
}
"""When each connection opens and ends, who closes it, its number of requests, and whether it is answered."""


@pytest.mark.parametrize("case", CASES)
async def test_only_the_loss_of_a_session_that_the_client_has_not_outlived_counts(autojump_clock, case):
    history, is_lost = CASES[case]
    connections = Connections()

    async def use(opened_at, ended_at, closer, request_count=1, is_answered=True):
        await trio.sleep_until(opened_at)
        pipe = Pipe(1, lambda frame: None)
        pipe.request_count = request_count
        pipe.is_answered = is_answered
        connections.add(pipe)
        await trio.sleep_until(ended_at)
        if closer == "server":
            pipe.on_frame_untrusted(Frame(Kind.FIN, 1))
        pipe.on_end()

    async with trio.open_nursery() as nursery:
        for each in history:
            nursery.start_soon(use, *each)
    assert connections.has_lost_one(EXIT_AT) == is_lost
