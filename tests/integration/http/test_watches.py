"""A watch can be resumed, and never presents outdated entries as current."""

import pytest
import trio

from failover.cli.watch_reader import WatchReader
from failover.http.member_api.app_state import WAITING_MAX
from tests.support.http_client import opened, services


async def start_watch(server, query="watch", **headers):
    """Return a watching client, and the names and entries of the events before `present`."""
    client, events = server.connect(), []
    await client.send("GET", f"/kv?{query}", **headers)
    while (event := await client.event()) != "event: present":
        events.append(event if isinstance(event, str) else (event["key"], event["value"]))
    return client, events


@pytest.mark.parametrize("query", ["watch", "watch=changes"])
async def test_a_reconnecting_watcher_gets_what_it_missed_or_a_reset(world, query):
    ann, ben = await services(world, 2)
    async with opened(ann) as at_ann, opened(ben) as at_ben:
        writer = at_ann.connect()
        for key in "ab":
            await writer.ask("PUT", f"/kv/{key}", "1")
        first, _ = await start_watch(at_ann, query)
        await first.stream.aclose()
        resume = {"last_event_id": first.last_event_id}
        other, events = await start_watch(at_ben, query, **resume)
        assert (events, other.last_event_id) == ([], first.last_event_id), "an ID is valid on every member"
        await writer.ask("DELETE", "/kv/a")
        await writer.ask("PUT", "/kv/c", "2")
        assert (await start_watch(at_ann, query, **resume))[1] == [("a", None), ("c", "2")]
        everything = ["event: reset", ("b", "1"), ("c", "2")]
        assert (await start_watch(at_ben, query, **resume))[1] == everything
        index = ann.member.state.dictionary.index
        for unknown in ("incomplete", f"{index}-{'0' * 16}"):  # the second is from another cluster
            assert (await start_watch(at_ann, query, last_event_id=unknown))[1] == everything


async def test_a_watcher_that_has_only_part_of_an_update_has_no_id_to_resume_from(world):
    (ann,) = await services(world)
    async with opened(ann) as server:
        watcher, _ = await start_watch(server)
        await server.connect().ask("PUT", "/kv/a", "1")
        received = b""
        while received.count(b"id: ") < 2:
            received += await watcher.stream.receive_some()
        before, change, after, _ = received.split(b"\n\n")
        assert before == b"id: incomplete" != after and change.startswith(b"data: ")


async def test_without_a_host_a_watch_ends_and_cannot_start_unless_it_allows_stale_entries(world):
    ann, ben = await services(world, 2)
    async with opened(ben) as server:
        await server.connect().ask("PUT", "/kv/a", "1")
        (strict, _), (lenient, _) = await start_watch(server), await start_watch(server, "watch&stale")
        world.air.cut.add(ann.address)
        with trio.fail_after(8.1):
            assert await strict.event() == "event: unavailable"
            assert await strict.stream.receive_some() == b""
        assert (await server.connect().ask("GET", "/kv?watch")).status == 503
        assert (await start_watch(server, "watch&stale"))[1] == [("a", "1")]
        assert b"nothing new" in await lenient.stream.receive_some()

        browser = await server.connect().ask("GET", "/kv?watch", accept="text/event-stream")
        assert (browser.status, browser.headers["content-type"]) == (200, "text/event-stream")
        assert browser.body.startswith(b"event: unavailable\n"), "an EventSource retries only after a 200"


async def test_a_watch_continues_through_a_failover(world):
    ann, ben, cleo = await services(world, 3)
    async with opened(ben) as at_ben, opened(cleo) as at_cleo:
        watcher, _ = await start_watch(at_ben)
        world.air.cut.add(ann.address)
        await trio.sleep(20)  # longer than a watch tolerates a missing host
        await at_cleo.connect().ask("PUT", "/kv/a", "1")
        assert (await watcher.event())["value"] == "1"


async def test_closed_watches_free_their_slots(world):
    (ann,) = await services(world)
    async with opened(ann) as server:
        for _ in range(WAITING_MAX + 1):
            await (await start_watch(server))[0].stream.aclose()


def test_the_watch_command_reports_only_the_differences_after_a_reset():
    def stream(start, **etags):
        entries = "".join(f'data: {{"key": "{key}", "etag": "{tag}"}}\n\n' for key, tag in etags.items())
        return f"{start}{entries}event: present\nid: 7\ndata: {{}}\n\n".encode().splitlines(keepends=True)

    reader = WatchReader()
    assert len(list(reader.read(stream("", same=1, changed=1, deleted=1)))) == 3
    assert reader.resume_headers() == {"Last-Event-ID": "7"}
    assert list(reader.read(stream("event: reset\ndata: {}\n\n", same=1, changed=2))) == [
        {"key": "changed", "etag": "2"},
        {"key": "deleted", "value": None},
    ]
