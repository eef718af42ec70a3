"""The read-only token allows every read that the full token allows, and nothing else."""

import re

import pytest

from failover.http.member_api.auth import Access, read_only_token
from failover.http.member_api.routes import ROUTES
from tests.support.http_client import TOKEN, opened, services

READ_TOKEN = read_only_token(TOKEN)


@pytest.mark.parametrize("bind", ["127.0.0.1", "0.0.0.0"])
async def test_the_read_only_token_cannot_change_or_consume_anything(world, bind):
    (ann,) = await services(world)
    async with opened(ann, bind=bind) as server:
        for route in ROUTES:
            path = re.sub("{.*}", "1-1", route.path)
            for query, headers in (("", {"authorization": f"Bearer {READ_TOKEN}"}), (READ_TOKEN, {})):
                client = server.connect()
                await client.send(route.method, path + (query and f"?access_token={query}"), **headers)
                is_allowed = route.is_safe and route.access is not Access.PROVEN
                assert (await client.head()).status in ((200, 404) if is_allowed else (403,)), route


@pytest.mark.parametrize("token", [TOKEN, read_only_token("another-clusters-token"), "", "%C3%BC"])
async def test_no_other_token_is_accepted_in_a_url(world, token):
    (ann,) = await services(world)
    async with opened(ann, bind="0.0.0.0") as server:
        assert (await server.connect().ask("GET", f"/kv?access_token={token}")).status == 401
