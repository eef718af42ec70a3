"""The monitor proxies its page's requests to the configured members, and grants no additional permissions."""

from functools import partial

import pytest
import trio

import failover
from failover.service import ServiceMachine, serve_http, serve_monitor
from tests.support.http_client import TOKEN, WITH_TOKEN, Client


async def connect(url):
    return Client(await trio.open_tcp_stream("127.0.0.1", int(url.rpartition(":")[2])))


async def test_the_monitor_proxies_requests_to_its_members(nursery):
    started = []
    async with failover.open_member(ServiceMachine(), create=True, bind="127.0.0.1") as member:
        url = await nursery.start(partial(serve_http, member, port=0, token=TOKEN))
        (closed,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
        unreachable = f"http://127.0.0.1:{closed.socket.getsockname()[1]}"
        await closed.aclose()
        serve = partial(serve_monitor, [url, unreachable], port=0, token=TOKEN, start=started.append)
        monitor_url = await nursery.start(serve)
        monitor = await connect(monitor_url)
        assert b'data-members="/at/0 /at/1"' in (await monitor.ask("GET", "/")).body

        written = await monitor.ask("PUT", "/at/0/kv/a%20b", "1", if_none_match="*")
        assert written.status == 204
        read = await monitor.ask("GET", "/at/0/kv/a%20b?stale")
        assert (read.body, read.headers["etag"]) == (b"1", written.headers["etag"])
        assert (await monitor.ask("PUT", "/at/0/kv/a%20b", "2", if_none_match="*")).status == 412
        head = await monitor.ask("HEAD", "/at/0/kv/a%20b")
        assert (head.status, head.headers["content-length"], head.body) == (200, "1", b"")
        assert (await monitor.ask("HEAD", "/at/0/log")).headers["content-type"] == "text/event-stream"
        await monitor.stream.aclose()
        monitor = await connect(monitor_url)  # a stream is the last response on its connection
        assert (await monitor.ask("GET", "/at/1/status")).status == 502
        assert (await monitor.ask("GET", "/at/2/status")).status == 404
        assert (await monitor.ask("GET", "/status")).status == 404

        assert (await monitor.ask("POST", "/at/0/hand-over")).status == 401
        assert (await monitor.ask("POST", "/at/1/start")).status == 401
        assert (await monitor.ask("POST", "/at/1/start", **WITH_TOKEN)).status == 202
        assert started == [1]
        assert (await monitor.ask("GET", "/at/0/status", origin="http://evil.example")).status == 403

        await monitor.send("GET", "/at/0/kv?watch")
        assert (await monitor.head()).headers["content-type"] == "text/event-stream"
        assert (await monitor.event())["key"] == "a b"
        await monitor.stream.aclose()
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("members", [[], ["10.0.0.1:7701"], ["ftp://10.0.0.1:7701"], ["http://10.0.0.1:x"]])
async def test_invalid_member_urls_are_rejected(members):
    with pytest.raises(failover.UsageError):
        await serve_monitor(members, port=0)
