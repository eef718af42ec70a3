"""A machine that is still waiting for its cluster answers probes, and says what it is waiting for."""

import logging

from trio.testing import memory_stream_pair

from failover.http.connection import Connection
from failover.http.member_api.auth import Auth
from failover.http.member_api.log_stream import open_log
from failover.http.member_api.router import api_site
from failover.service.gate import Gate
from tests.support.http_client import TOKEN, WITH_TOKEN, Client


async def test_a_waiting_machine_is_live_but_not_ready(nursery):
    with open_log() as logs:
        ours, theirs = memory_stream_pair()
        nursery.start_soon(Connection(theirs, api_site(Gate(Auth("10.0.0.1", TOKEN), logs).respond)).run)
        client = Client(ours)
        logging.getLogger("failover").warning("1 of 3 machines are reachable")
        for path, status in {"/live": 200, "/ready": 503, "/host": 503, "/status": 401}.items():
            assert (await client.ask("GET", path)).status == status
        reply = await client.ask("GET", "/status", **WITH_TOKEN)
        assert reply.status == 503 and b"1 of 3 machines are reachable" in reply.body
