"""The `/kv` endpoints: reads and writes through different members, conditional writes, listing and watching."""

import pytest
import trio

from tests.support.http_client import opened, services
from tests.support.world import settled


@pytest.fixture
async def two(world):
    """Return one connection to the host and one to another member."""
    ann, ben = await services(world, 2)
    async with opened(ann) as at_ann, opened(ben) as at_ben:
        yield at_ann.connect(), at_ben.connect()


async def test_a_write_through_one_member_is_read_through_another_at_once(two):
    host, other = two
    for turn in range(5):
        assert (await other.ask("PUT", "/kv/a%2Fb/%C3%BC", f"{turn}")).status == 204
        reply = await host.ask("GET", "/kv/a%2Fb/%C3%BC")
        assert (reply.status, reply.body) == (200, b"%d" % turn)
        assert (await other.ask("GET", "/kv/a%2Fb/%C3%BC?stale")).body == b"%d" % turn, "sees its own write"
    assert (await other.ask("DELETE", "/kv/a%2Fb/%C3%BC")).status == 204
    assert (await host.ask("GET", "/kv/a%2Fb/%C3%BC")).status == 404


async def test_only_one_of_two_competing_conditional_writes_succeeds(two):
    host, other = two
    assert (await host.ask("PUT", "/kv/seat", "ann", if_none_match="*")).status == 204
    assert (await other.ask("PUT", "/kv/seat", "ben", if_none_match="*")).status == 412
    tag = (await other.ask("GET", "/kv/seat")).headers["etag"]
    changed = await host.ask("PUT", "/kv/seat", "cleo", if_match=tag)
    assert changed.status == 204
    assert (await other.ask("PUT", "/kv/seat", "ben", if_match=tag)).status == 412
    assert (await other.ask("DELETE", "/kv/seat", if_match=tag)).status == 412
    assert (await other.ask("GET", "/kv/seat", if_none_match=changed.headers["etag"])).status == 304
    assert (await other.ask("DELETE", "/kv/seat", if_match=changed.headers["etag"])).status == 204


async def test_a_write_retried_through_another_member_is_applied_once(two):
    host, other = two
    tag = (await host.ask("PUT", "/kv/coins", "5")).headers["etag"]
    for client in (host, other, host):
        assert (await client.ask("PUT", "/kv/coins", "4", if_match=tag, idempotency_key="pay-1")).status == 204
    assert (await host.ask("PUT", "/kv/coins", "3", idempotency_key="pay-1")).status == 422
    assert (await host.ask("GET", "/kv/coins")).body == b"4"


async def test_concurrent_writes_share_log_entries_but_succeed_or_fail_independently(world, nursery):
    (ann,) = await services(world)
    async with opened(ann) as door:
        tag = (await door.connect().ask("PUT", "/kv/seat", "free")).headers["etag"]
        before = ann.member.status().commit_index
        taken = []

        async def take(name):
            reply = await door.connect().ask("PUT", "/kv/seat", name, if_match=tag)
            taken.append(reply.status)
            assert (await door.connect().ask("PUT", f"/kv/{name}", "x" * 30_000)).status == 204

        async with trio.open_nursery() as takers:
            for number in range(20):
                takers.start_soon(take, f"client {number}".replace(" ", "-"))
        assert sorted(taken) == [204] + [412] * 19
        assert len(ann.member.state.dictionary) == 21
        assert ann.member.status().commit_index - before < 20


async def test_keys_are_listed_by_prefix_with_pagination(two):
    host, _ = two
    for key in ("b/2", "a", "b/1", "b/3", "c"):
        await host.ask("PUT", f"/kv/{key}", key)
    await host.ask("PUT", "/kv/b%2Fraw", b"\xff")
    first = (await host.ask("GET", "/kv?prefix=b/&limit=2")).json()
    assert [(entry["key"], entry["value"]) for entry in first["entries"]] == [("b/1", "b/1"), ("b/2", "b/2")]
    rest = (await host.ask("GET", f"/kv?prefix=b/&after={first['next']}")).json()
    assert [entry["key"] for entry in rest["entries"]] == ["b/3", "b/raw"]
    assert (rest["entries"][1]["base64"], rest["next"]) == ("/w==", None)


async def test_a_watcher_gets_the_current_entries_and_then_each_change(world):
    ann, ben = await services(world, 2)
    async with opened(ann) as at_ann, opened(ben) as at_ben:
        writer, watcher = at_ann.connect(), at_ben.connect()
        await writer.ask("PUT", "/kv/a1", "old")
        await settled([ann, ben])
        await watcher.send("GET", "/kv?prefix=a&watch")
        assert (await watcher.head()).headers["content-type"] == "text/event-stream"
        assert (await watcher.event())["value"] == "old"
        assert await watcher.event() == "event: present"
        await writer.ask("PUT", "/kv/b", "not asked for")
        await writer.ask("PUT", "/kv/a2", "new")
        assert (await watcher.event())["value"] == "new"
        await writer.ask("DELETE", "/kv/a1")
        assert await watcher.event() == {"key": "a1", "value": None}


INVALID_REQUESTS = [
    ("PUT", "/kv/a", b"x" * 60_001, {}, 413),
    ("PUT", "/kv/" + "k" * 1_025, b"", {}, 400),
    ("PUT", "/kv/", b"", {}, 404),
    ("PUT", "/kv/%FF", b"", {}, 400),
    ("PUT", "/kv/a", b"", {"if_match": "*"}, 412),
    ("PUT", "/kv/a", b"", {"if_match": '"abc"'}, 412),
    ("PUT", "/kv/a", b"", {"content_range": "bytes 0-0/2"}, 400),
    ("GET", "/kv?prefx=a", b"", {}, 400),
    ("GET", "/kv?watch=maybe", b"", {}, 400),
    ("GET", "/kv?limit=1.5", b"", {}, 400),
    ("GET", "/kv?limit=1&limit=2", b"", {}, 400),
    ("PUT", "/topic", b'{"topic": "\\u0000paused"}', {}, 400),
    ("PUT", "/message", b'{"topic": "\\u0000paused", "message": 1}', {}, 400),
    ("GET", "/topic/%00paused", b"", {}, 400),
    ("DELETE", "/topic/%00paused", b"", {}, 400),
    ("GET", "/message/%00paused", b"", {}, 400),
    ("PUT", "/kv/a", b"", {"idempotency_key": "k" * 129}, 400),
    ("PUT", "/kv/a", b"", {"idempotency_key": "k" * 129, "if_match": '"abc"'}, 400),
    ("GET", "/kv?limit=0", b"", {}, 400),
    ("GET", "/kv?limit=nan", b"", {}, 400),
    ("GET", "/kv?" + "a=1&" * 17, b"", {}, 400),
    ("PATCH", "/kv/a", b"", {}, 405),
    ("GET", "/else", b"", {}, 404),
]


async def test_an_invalid_request_is_rejected_with_an_explanation(two):
    for method, path, body, headers, status in INVALID_REQUESTS:
        reply, request = await two[0].ask(method, path, body, **headers), (method, path, headers)
        assert reply.status == status, request
        assert len(reply.json()["error"]) > 10, request
        assert (await two[0].ask("GET", "/live")).status == 200, f"the connection is unusable after {request}"


async def test_a_misspelled_query_parameter_is_rejected_but_a_foreign_one_is_ignored(two):
    assert (await two[0].ask("PUT", "/kv/a?t=1&client=old", "1")).status == 204
    assert (await two[0].ask("GET", "/kv?nocache=1&_=2")).status == 200
    assert "did you mean 'watch'?" in (await two[0].ask("GET", "/kv?Wacth")).json()["error"]


async def test_without_a_host_reads_time_out_and_suggest_a_stale_read(world):
    ann, ben = await services(world, 2)
    async with opened(ann) as at_ann:
        client = at_ann.connect()
        await client.ask("PUT", "/kv/a", "1")
        world.air.cut.add(ben.address)
        await trio.sleep(5)  # until the host's lease has expired
        reply = await client.ask("GET", "/kv/a")
        assert reply.status == 503
        assert "stale" in reply.json()["error"]
        assert (await client.ask("GET", "/kv/a?stale")).body == b"1"
        assert (await client.ask("PUT", "/kv/a", "2")).status in (503, 504)
        assert (await client.ask("GET", "/host")).status == 503


async def test_a_put_that_offers_http_2_stores_its_value(two):
    """Java's default client and `curl --http2` send these headers."""
    host, other = two
    offer = {"connection": "Upgrade, HTTP2-Settings", "upgrade": "h2c", "http2_settings": "AAMAAABk"}
    assert (await host.ask("PUT", "/kv/color", "blue", **offer)).status == 204
    assert (await other.ask("GET", "/kv/color")).body == b"blue"


async def test_false_turns_a_flag_off_and_cache_busters_are_ignored(two):
    assert (await two[0].ask("GET", "/kv?watch=false&stale=false&_=1")).json() == {"entries": [], "next": None}
    assert (await two[0].ask("GET", "/live?from=balancer")).status == 200


async def test_an_idempotency_key_is_the_same_with_and_without_quotes(two):
    assert (await two[0].ask("PUT", "/kv/a", "1", idempotency_key='"k1"')).status == 204
    assert (await two[0].ask("PUT", "/kv/a", "2", idempotency_key="k1")).status == 422


async def test_each_write_times_out_ten_seconds_after_it_arrived(world):
    ann, ben = await services(world, 2)
    async with opened(ben) as at_ben, trio.open_nursery() as writers:
        world.air.cut.add(ann.address)
        await trio.sleep(10)  # until ben has given up on the host

        async def write(delay_s, size):
            await trio.sleep(delay_s)
            began = trio.current_time()
            assert (await at_ben.connect().ask("PUT", "/kv/a", b"x" * size)).status == 503
            assert 9 <= trio.current_time() - began <= 10.1

        for delay_s, size in [(0, 40_000)] * 4 + [(2, 1), (2.1, 1), (8, 1)]:
            writers.start_soon(write, delay_s, size)
