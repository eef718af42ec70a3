"""`If-Match` and `If-None-Match` follow RFC 9110, section 13.1."""

import pytest
import trio

from failover.http.member_api.conditions import etag
from tests.support.http_client import opened, services

TAG, OTHER = etag(b"old"), etag(b"other")
CASES = [
    # If-Match, If-None-Match, the status of a GET, whether a write succeeds if the key exists and if it does not
    (TAG, None, 200, True, False),
    (TAG.strip('"'), None, 200, True, False),
    ("*", None, 200, True, False),
    (f'{OTHER}, "a,b",, {TAG}', None, 200, True, False),
    (OTHER, None, 412, False, False),
    (f"W/{TAG}", None, 412, False, False),
    ("", None, 412, False, False),
    ("nonsense", None, 412, False, False),
    (f'"{"0" * 32}"', None, 412, False, False),
    (None, "*", 304, False, True),
    (None, TAG, 304, False, True),
    (None, f"W/{TAG}", 304, False, True),
    (None, f"{OTHER}, {TAG}", 304, False, True),
    (None, OTHER, 200, True, True),
    (TAG, OTHER, 200, True, False),
    (TAG, "*", 304, False, False),
    (OTHER, TAG, 412, False, False),
]


@pytest.fixture
async def server(world):
    (ann,) = await services(world)
    async with opened(ann) as served:
        yield served


async def test_each_condition_gives_the_status_and_the_effect_that_the_rfc_requires(server):
    client = server.connect()
    for case in CASES:
        match, none_match, read_status, if_present, if_absent = case
        headers = {k: v for k, v in {"if_match": match, "if_none_match": none_match}.items() if v is not None}
        for before, succeeds in ((b"old", if_present), (None, if_absent)):
            for method, after in (("PUT", b"new"), ("DELETE", None)):
                await client.ask("PUT" if before else "DELETE", "/kv/a", before or b"")
                assert (await client.ask("GET", "/kv/a", **headers)).status == (read_status if before else 404), (
                    case
                )
                reply = await client.ask(method, "/kv/a", after or b"", **headers)
                assert reply.status == (204 if succeeds else 412), case
                assert server.served.view.dictionary.get("a") == (after if succeeds else before), case


async def test_a_list_of_tags_may_span_several_header_lines(server):
    client = server.connect()
    await client.ask("PUT", "/kv/a", "old")
    assert (await client.ask("PUT", "/kv/a", "new", if_none_match=TAG, If_None_Match=OTHER)).status == 412


async def test_a_write_whose_condition_cannot_be_honored_has_no_effect(server):
    client = server.connect()
    await client.ask("PUT", "/kv/a", "old")
    assert (await client.ask("PUT", "/kv/a", "new", if_none_match='"unclosed')).status == 400
    assert (await client.ask("PUT", "/kv/a", "new", if_match="*", idempotency_key="k")).status == 422
    assert (await client.ask("GET", "/kv/a")).body == b"old"


@pytest.mark.parametrize(("condition", "successes"), [(f"{TAG}, {OTHER}", 1), ("*", 8)])
async def test_competing_writes_with_a_list_or_a_wildcard_are_atomic(server, condition, successes):
    await server.connect().ask("PUT", "/kv/a", "old")
    statuses = []

    async def write(value):
        statuses.append((await server.connect().ask("PUT", "/kv/a", value, if_match=condition)).status)

    async with trio.open_nursery() as writers:
        for number in range(8):
            writers.start_soon(write, str(number))
    assert sorted(statuses) == [204] * successes + [412] * (8 - successes)
