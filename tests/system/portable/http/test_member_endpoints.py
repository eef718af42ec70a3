"""`serve_http` on a real socket."""

import pytest
import trio

import failover
from failover.service import ServiceMachine, serve_http
from tests.support.http_client import WITH_TOKEN, Client


async def test_serve_http_reports_its_url_and_raises_if_it_cannot_listen(nursery):
    async with failover.open_member(ServiceMachine(), create=True, bind="127.0.0.1") as member:
        url = await nursery.start(lambda task_status: serve_http(member, port=0, task_status=task_status))
        port = int(url.rpartition(":")[2])
        async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
            client = Client(stream)
            assert (await client.ask("PUT", "/kv/a", "1")).status == 204
            assert (await client.ask("GET", "/kv/a")).body == b"1"
            assert (await client.ask("POST", "/hand-over", **WITH_TOKEN)).status == 403, "there is no token"
        with pytest.raises(failover.PortInUse):
            await serve_http(member, port=port)
        with pytest.raises(failover.BadAddress):
            await serve_http(member, bind="192.0.2.1", port=0, token="a-token-for-tests")
        nursery.cancel_scope.cancel()
