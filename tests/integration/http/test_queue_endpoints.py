"""The queue endpoints deliver each message to one consumer, and redeliver it unless it is acknowledged in time."""

import pytest
import trio

from failover.machines.dictionary_machine import Command
from failover.machines.service.state import TOPICS
from failover.service import queue_of
from tests.support.http_client import opened, services


@pytest.fixture
async def two(world):
    """Return one connection to the host and one to another member."""
    ann, ben = await services(world, 2)
    async with opened(ann) as at_ann, opened(ben) as at_ben:
        yield at_ann.connect(), at_ben.connect()


async def put(client, message, topic="mail", **headers):
    return await client.ask("PUT", "/message", f'{{"topic": "{topic}", "message": {message}}}', **headers)


async def test_messages_are_delivered_unchanged_in_fifo_order(two):
    host, other = two
    assert (await other.ask("PUT", "/topic", '{"topic": "mail"}')).json() == {"success": True}
    assert (await host.ask("PUT", "/topic", '{"topic": "mail"}')).json()["success"] is False
    for message in ('"hello"', '{"to": ["ben", null, 1.5]}', "12345678901234567890123"):
        assert (await put(other, message)).json() == {"success": True}
    assert (await host.ask("GET", "/topic")).json() == {"success": True, "topics": ["mail"]}
    assert (await host.ask("GET", "/message/mail")).json() == {"success": True, "message": "hello"}
    assert (await other.ask("GET", "/message/mail")).json()["message"] == {"to": ["ben", None, 1.5]}
    assert (await host.ask("GET", "/message/mail")).json()["message"] == 12345678901234567890123
    assert (await host.ask("GET", "/message/mail")).json()["success"] is False


async def test_a_topic_must_be_created_before_it_is_used(two):
    assert (await put(two[0], 1)).status == 404
    assert (await two[0].ask("GET", "/message/mail")).status == 404
    assert (await two[0].ask("PUT", "/topic", '{"topic": ""}')).status == 400
    assert (await two[0].ask("PUT", "/topic", "mail")).status == 400


async def test_a_message_put_twice_with_the_same_idempotency_key_is_queued_once(two):
    host, _ = two
    await host.ask("PUT", "/topic", '{"topic": "mail"}')
    for client in two:
        assert (await put(client, 1, idempotency_key="k")).json() == {"success": True}
    assert (await host.ask("GET", "/topic/mail")).json() == {"success": True, "waiting": 1}
    assert (await host.ask("GET", "/topic/else")).status == 404


async def test_a_message_is_acknowledged_through_any_member_or_redelivered_after_its_timeout(two):
    host, other = two
    await host.ask("PUT", "/topic", '{"topic": "jobs"}')
    await put(host, 1, "jobs")
    taken = (await other.ask("POST", "/message/jobs?hold=5")).json()
    assert (taken["message"], taken["hold"]) == (1, 5)
    assert (await host.ask("POST", "/message/jobs")).status == 404
    await trio.sleep(4)
    assert (await host.ask("POST", f"/taken/{taken['id']}/keep")).status == 200
    await trio.sleep(4)
    again = (await host.ask("POST", "/message/jobs?wait=10")).json()
    assert again["message"] == 1, "the visibility timeout has expired"
    assert (await other.ask("POST", f"/taken/{taken['id']}/done")).status == 409
    assert (await other.ask("POST", f"/taken/{again['id']}/back")).status == 200
    last = (await host.ask("POST", "/message/jobs")).json()
    assert (await other.ask("POST", f"/taken/{last['id']}/done")).status == 200
    assert (await host.ask("POST", "/message/jobs")).status == 404


async def test_a_long_poll_returns_as_soon_as_a_message_arrives(two, nursery):
    host, other = two
    await host.ask("PUT", "/topic", '{"topic": "mail"}')

    async def put_later():
        await trio.sleep(3)
        await put(host, '"late"')

    nursery.start_soon(put_later)
    began = trio.current_time()
    assert (await other.ask("GET", "/message/mail?wait=20")).json()["message"] == "late"
    assert trio.current_time() - began < 4


async def test_python_and_http_clients_share_the_queue_and_http_clients_keep_their_messages(world):
    (ann,) = await services(world)
    async with opened(ann) as at_ann, queue_of(ann.member) as queue:
        client = at_ann.connect()
        await queue.put("jobs", {"a": 1})
        taken = (await client.ask("POST", "/message/jobs?hold=60")).json()
        assert taken["message"] == {"a": 1}
        await trio.sleep(20)
        assert (await client.ask("POST", f"/taken/{taken['id']}/done")).status == 200


async def test_a_malformed_message_id_is_rejected(two):
    for name in ["", "1", "1-", "-1", "1-2-3", "a-b", "1" * 30 + "-1"]:
        assert (await two[0].ask("POST", f"/taken/{name}/done")).status in (400, 404), name


@pytest.mark.parametrize(
    ("sent", "stored"),
    [
        ("12345678901234567.89", "12345678901234567.89"),
        ('{ "b": [1.0, 1E2],\n "a": "x \\" }, y" }', '{"b":[1.0,1E2],"a":"x \\" }, y"}'),
        ('"' + "ж" * 29_000 + '"', '"' + "ж" * 29_000 + '"'),
        ('"' + "\\u0436" * 10_500 + '"', '"' + "ж" * 10_500 + '"'),
        ('"\\ud800\\n"', '"\\ud800\\n"'),
    ],
    ids=["digits", "spaces", "UTF-8", "escapes", "unpaired surrogate"],
)
async def test_a_message_keeps_its_digits_and_is_stored_as_utf_8(world, sent, stored):
    (ann,) = await services(world)
    async with opened(ann) as server:
        client = server.connect()
        await client.ask("PUT", "/topic", '{"topic": "mail"}')
        assert (await client.ask("PUT", "/message", f' {{"message": {sent}, "topic": "mail"}} ')).status == 200
        reply = await client.ask("GET", "/message/mail")
        assert reply.body.decode() == f'{{"success": true, "message": {stored}}}\n'


async def test_the_flags_of_the_service_are_not_listed_as_topics(world):
    (ann,) = await services(world)
    await ann.member.request(bytes([TOPICS]) + Command((), ((b"\0flag", b""),)).encode())
    async with opened(ann) as server:
        assert (await server.connect().ask("GET", "/topic")).json()["topics"] == []
