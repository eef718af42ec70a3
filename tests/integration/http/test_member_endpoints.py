"""A member's HTTP API: status, metrics and log endpoints, and the handling of clients that misbehave."""

import logging
import re
from contextlib import ExitStack

import pytest
import trio
from trio.testing import memory_stream_pair, wait_all_tasks_blocked

from failover.http.connection import IDLE_TIMEOUT_S, REQUEST_TIMEOUT_S
from failover.http.connection_limiter import RESERVE, ConnectionLimiter
from failover.http.member_api.app_state import WAITING_MAX
from failover.http.member_api.routes import ROUTES
from failover.http.request_reader import BODY_SIZE_MAX, HEADERS_SIZE_MAX
from tests.support.http_client import Client, opened, services
from tests.support.paths import ROOT


@pytest.fixture
async def client(world):
    """Return a connection to a single-member cluster."""
    (ann,) = await services(world)
    async with opened(ann) as door:
        yield door.connect()


async def test_health_checks_return_200_and_status_returns_the_details(client):
    for path in ("/host", "/ready", "/live"):
        assert (await client.ask("GET", path)).status == 200
        head = await client.ask("HEAD", path)
        assert (head.status, head.body) == (200, b"")
    status = (await client.ask("GET", "/status")).json()
    assert (status["role"], status["name"], status["members"][0]["kind"]) == ("leader", "ann", "voter")
    assert status["timeline"][0]["event"]["reason"] == "founded"
    assert status["term"] >= 1


async def test_a_head_request_for_a_stream_gets_no_body(client):
    await client.send("HEAD", "/kv?watch")
    with trio.fail_after(5):
        received = b"".join([data async for data in client.stream])
    assert received.startswith(b"HTTP/1.1 200") and received.partition(b"\r\n\r\n")[2] == b""


async def test_metrics_are_served_in_prometheus_format(client):
    text = (await client.ask("GET", "/metrics")).body.decode()
    assert "failover_is_host 1.0" in text
    text = (await client.ask("GET", "/metrics")).body.decode()
    assert 'failover_http_answers_total{method="GET",status="200"} 1.0' in text


async def test_openapi_lists_every_route_and_the_pages_load_no_external_resources(client):
    paths = (await client.ask("GET", "/openapi.json")).json()["paths"]
    assert {(route.method.lower(), route.path) for route in ROUTES} == {
        (method, path) for path, methods in paths.items() for method in methods
    }
    for page in ("/", "/status.js", "/page.css", "/docs", "/docs.js"):
        reply = await client.ask("GET", page)
        assert reply.status == 200
        assert "default-src 'self'" in reply.headers["content-security-policy"]
        assert not re.search(rb"""(src|href|url|import|fetch)\b[\s=(]*["']?(https?:)?//""", reply.body)


def test_the_http_reference_lists_every_route():
    page = (ROOT / "docs" / "services" / "http-api.md").read_text(encoding="utf-8")
    for route in ROUTES:
        if route.path.startswith("/taken/"):
            assert f"`/{route.path.rpartition('/')[2]}`" in page or f"`POST {route.path}`" in page
        else:
            assert re.search(rf"`{route.method} {re.escape(route.path)}[`?]", page), route


async def test_the_log_is_streamed_live_at_the_requested_level(world):
    (ann,) = await services(world)
    log = logging.getLogger("failover")
    before = log.level
    async with opened(ann) as door:
        client = door.connect()
        await client.send("GET", "/log?level=debug")
        assert (await client.head()).status == 200
        log.debug("a <b>detail</b>")
        event = await client.event()
        assert (event["level"], event["text"]) == ("debug", "a <b>detail</b>")
        log.log(5, "every message")
        log.warning("trouble")
        assert (await client.event())["text"] == "trouble"
        assert (await door.connect().ask("GET", "/log?level=loud")).status == 400
    assert log.level == before


async def test_an_oversized_request_is_rejected_before_its_body_is_sent(client):
    head = f"PUT /kv/a HTTP/1.1\r\nhost: localhost\r\ncontent-length: {BODY_SIZE_MAX + 1}\r\n\r\n"
    await client.stream.send_all(head.encode())
    assert b"413" in await client.stream.receive_some()


async def test_oversized_headers_are_rejected(client):
    await client.stream.send_all(b"GET / HTTP/1.1\r\nhost: localhost\r\na: " + b"a" * (HEADERS_SIZE_MAX + 1))
    assert b"431" in await client.stream.receive_some()


@pytest.mark.parametrize("noise", [b"\x16\x03\x01\x02\x00\x01", b"GET / HTTP/1.1\r\n\r\n", b"hello\r\n\r\n"])
async def test_malformed_http_is_rejected_and_the_connection_is_closed(client, noise):
    await client.stream.send_all(noise + b"\r\n\r\n")
    assert b"400" in await client.stream.receive_some()
    with trio.fail_after(5):
        while await client.stream.receive_some():
            pass


@pytest.mark.parametrize(
    ("begin", "seconds", "status"),
    [(b"", IDLE_TIMEOUT_S, b""), (b"PUT /kv/a HTTP/1.1\r\n", REQUEST_TIMEOUT_S, b"HTTP/1.1 408")],
)
async def test_idle_and_slow_clients_are_disconnected_after_a_timeout(client, begin, seconds, status):
    if begin:
        await client.stream.send_all(begin)
    began = trio.current_time()
    assert b"".join([data async for data in client.stream])[:12] == status
    assert seconds - 1 < trio.current_time() - began < seconds + 1


async def test_pipelined_requests_are_answered_in_order(client):
    one = "GET {} HTTP/1.1\r\nhost: localhost\r\n\r\n"
    await client.stream.send_all((one.format("/live") + one.format("/nothing") + one.format("/host")).encode())
    answers = b""
    while answers.count(b"HTTP/1.1") < 3 or not answers.endswith(b"host\n"):
        answers += await client.stream.receive_some()
    assert [part[:3] for part in answers.split(b"HTTP/1.1 ")[1:]] == [b"200", b"404", b"200"]


async def test_closing_a_member_ends_its_streams_and_fails_its_health_checks(world):
    (ann,) = await services(world)
    async with opened(ann) as door:
        watcher, client = door.connect(), door.connect()
        await watcher.send("GET", "/kv?watch")
        assert await watcher.event() == "event: present"
        await ann.close()
        assert await watcher.stream.receive_some() == b""
        for path in ("/live", "/ready", "/host", "/kv/a"):
            assert (await client.ask("GET", path)).status == 503


async def test_concurrent_streams_and_long_polls_are_limited(world):
    (ann,) = await services(world)
    async with opened(ann) as door:
        client = door.connect()
        await client.ask("PUT", "/topic", '{"topic": "mail"}')
        with ExitStack() as stack:
            for _ in range(WAITING_MAX):
                stack.enter_context(door.served.counted())
            for path in ("/log", "/kv?watch", "/message/mail?wait=1"):
                assert (await client.ask("GET", path)).status == 503
        assert (await client.ask("GET", "/message/mail?wait=1")).status == 404


@pytest.fixture
async def connect_limited(world, nursery):
    """Return a function that opens a connection to a server with a limit of two connections."""
    (ann,) = await services(world)
    async with opened(ann) as at_ann:
        limiter = ConnectionLimiter(at_ann.site, count_max=2)

        async def connect():
            mine, its = memory_stream_pair()
            nursery.start_soon(limiter.serve, its)
            await wait_all_tasks_blocked()
            return Client(mine)

        yield connect


@pytest.mark.parametrize("begin", [b"", b"GET /kv HT"], ids=["idle", "slow"])
async def test_at_the_limit_a_new_connection_replaces_the_one_that_has_waited_longest(connect_limited, begin):
    active, waiting = await connect_limited(), await connect_limited()
    await waiting.stream.send_all(begin)
    await trio.sleep(2)  # long enough to count as idle
    assert (await active.ask("GET", "/kv")).status == 200
    assert (await (await connect_limited()).ask("GET", "/kv")).status == 200
    assert await waiting.stream.receive_some() == b""
    assert (await active.ask("GET", "/kv")).status == 200


async def test_when_all_connections_are_busy_only_health_checks_are_answered(connect_limited):
    for _ in range(2):
        watcher = await connect_limited()
        await watcher.send("GET", "/kv?watch")
        assert await watcher.event() == "event: present"
    surplus = [await connect_limited() for _ in range(RESERVE + 1)]
    assert await surplus[0].stream.receive_some() == b"", "the reserve is limited too"
    for path, status in {"/host": 200, "/live": 200, "/ready": 200, "/kv": 503}.items():
        reply = await (await connect_limited()).ask("GET", path)
        assert (reply.status, reply.headers["connection"]) == (status, "close")
