"""No message is lost when a client disconnects, and a client that only half-closes still gets its responses."""

import json
from functools import partial

import pytest
import trio
from trio.testing import memory_stream_pair, wait_all_tasks_blocked

import failover
from failover.http.connection import Connection
from failover.http.messages import HttpError
from failover.http.site import Site
from failover.service.reverse_proxy import MemberAddress, relay
from tests.support.http_client import Client, opened, services
from tests.support.waiting import until

both_ways_to_take = pytest.mark.parametrize("method", ["GET", "POST"])


@pytest.fixture
async def server(world):
    """The HTTP server of a follower, so that a commit takes a round trip. The topic `mail` exists."""
    _, follower = await services(world, 2, settings=failover.Settings.steady())
    async with opened(follower) as served:
        await served.connect().ask("PUT", "/topic", '{"topic": "mail"}')
        yield served


@pytest.fixture(params=["direct", "relayed"])
async def connect(request, server, nursery, monkeypatch):
    """Opens a connection to `server`, either directly or through the monitor's relay."""
    if request.param == "direct":
        return server.connect

    async def open_stream(host, port):
        await trio.sleep(0.001)
        return server.connect().stream

    async def respond(asked):
        try:
            return await relay(MemberAddress("localhost", 1), asked, asked.path)
        except HttpError as refusal:
            return refusal.response

    def connect_to_relay():
        ours, theirs = memory_stream_pair()
        nursery.start_soon(Connection(theirs, Site(respond)).run)
        return Client(ours)

    monkeypatch.setattr(trio, "open_tcp_stream", open_stream)
    return connect_to_relay


async def put(server, *messages):
    for message in messages:
        body = json.dumps({"topic": "mail", "message": message})
        assert (await server.connect().ask("PUT", "/message", body)).status == 200


async def remaining_messages(server):
    """Let all pending work finish, then drain the topic."""
    await trio.sleep(2)
    client, messages = server.connect(), []
    while (reply := await client.ask("GET", "/message/mail")).status == 200:
        messages.append(reply.json()["message"])
    return messages


def raw(method, target):
    return f"{method} {target} HTTP/1.1\r\nhost: localhost\r\n\r\n".encode()


@both_ways_to_take
async def test_a_consumer_that_disconnects_while_waiting_takes_nothing(server, connect, method):
    consumer = connect()
    await consumer.send(method, "/message/mail?wait=30")
    await until(lambda: server.served.waiting == 1)
    await consumer.stream.aclose()
    await trio.sleep(1)
    assert server.served.waiting == 0
    await put(server, "first", "second")
    assert await remaining_messages(server) == ["first", "second"]


@both_ways_to_take
async def test_a_consumer_that_disconnects_right_after_its_request_takes_nothing(server, connect, method):
    await put(server, "first")
    consumer = connect()
    await consumer.send(method, "/message/mail")
    await consumer.stream.aclose()
    assert await remaining_messages(server) == ["first"]


async def test_pipelined_requests_neither_hide_a_disconnect_nor_take_messages(server):
    consumer = server.connect()
    await consumer.stream.send_all(raw("GET", "/message/mail?wait=30"))
    await until(lambda: server.served.waiting == 1)
    await consumer.stream.send_all(raw("GET", "/message/mail?wait=30") * 2)
    await wait_all_tasks_blocked()
    await consumer.stream.aclose()
    await put(server, "first", "second")
    assert await remaining_messages(server) == ["first", "second"]


@both_ways_to_take
async def test_a_consumer_that_disconnects_while_there_is_no_host_takes_nothing(world, server, method):
    await put(server, "first", "second")
    consumer = server.connect()
    world.air.loss = 1.0
    await consumer.send(method, "/message/mail")
    await trio.sleep(2)
    await consumer.stream.aclose()
    world.air.loss = 0.0
    await trio.sleep(5)
    assert await remaining_messages(server) == ["first", "second"]


async def disconnect_during_the_commit(server, monkeypatch, method, then=lambda: None):
    consumer, write = server.connect(), server.served.write

    async def disconnect_and_write(command):
        monkeypatch.setattr(server.served, "write", write)
        await consumer.stream.aclose()
        result = await write(command)
        then()
        return result

    monkeypatch.setattr(server.served, "write", disconnect_and_write)
    await consumer.send(method, "/message/mail")


@pytest.mark.parametrize(("method", "order"), [("GET", ["second", "first"]), ("POST", ["first", "second"])])
async def test_a_message_taken_just_as_its_consumer_disconnects_is_requeued(server, monkeypatch, method, order):
    await put(server, "first", "second")
    await disconnect_during_the_commit(server, monkeypatch, method)
    assert await remaining_messages(server) == order


async def test_a_message_that_cannot_be_requeued_is_logged(world, server, monkeypatch, caplog):
    await put(server, "first")
    await disconnect_during_the_commit(server, monkeypatch, "GET", partial(setattr, world.air, "loss", 1.0))
    await until(lambda: "a message from topic 'mail' may be lost" in caplog.text)


@pytest.mark.parametrize("target", ["/kv?watch", "/log"])
async def test_a_stream_releases_its_slot_when_the_client_disconnects(server, connect, target):
    watcher = connect()
    await watcher.send("GET", target)
    await until(lambda: server.served.waiting == 1)
    await trio.sleep(1)
    await watcher.stream.aclose()
    await until(lambda: server.served.waiting == 0, seconds=1)


async def test_a_write_is_applied_even_if_its_client_disconnects_at_once(server, connect):
    writer = connect()
    await writer.send("PUT", "/kv/color", "blue")
    await writer.stream.aclose()
    await trio.sleep(1)
    assert (await server.connect().ask("GET", "/kv/color")).body == b"blue"


@both_ways_to_take
async def test_a_half_closed_client_gets_every_response_but_does_not_wait(server, connect, method):
    await put(server, "first")
    stream = connect().stream
    await stream.send_all(
        raw(method, "/message/mail") + raw(method, "/message/mail?wait=60") + raw("GET", "/live")
    )
    await stream.send_eof()
    with trio.fail_after(10):
        received = b"".join([data async for data in stream])
    before, *responses = received.split(b"HTTP/1.1 ")
    assert (before, [response[:3] for response in responses]) == (b"", [b"200", b"404", b"200"])
    assert b'"message": "first"' in responses[0]
    assert await remaining_messages(server) == []


async def test_a_request_cut_short_by_a_disconnect_is_not_applied(server):
    stream = server.connect().stream
    await stream.send_all(b"PUT /kv/color HTTP/1.1\r\nhost: localhost\r\ncontent-length: 4\r\n\r\nbl")
    await stream.send_eof()
    assert await stream.receive_some() == b""
    assert (await server.connect().ask("GET", "/kv/color")).status == 404


async def test_more_pipelined_data_than_the_server_reads_ahead_is_all_answered(server):
    stream = server.connect().stream
    request = b"PUT /kv/a HTTP/1.1\r\nhost: localhost\r\ncontent-length: 50000\r\n\r\n" + b"x" * 50_000
    await stream.send_all(request * 6)
    await stream.send_eof()
    assert b"".join([data async for data in stream]).count(b"HTTP/1.1 204") == 6
