"""HTTP authorization: loopback needs no token but rejects cross-site requests; other addresses require the
token.
"""

import pytest

import failover
from failover.http.member_api.auth import Access, Auth
from failover.http.messages import HttpError, Request
from tests.support.http_client import TOKEN, WITH_TOKEN, opened, services
from tests.support.waiting import until
from tests.support.world import crash


def status(access=Access.USERS, bind="127.0.0.1", token=TOKEN, **headers):
    """Return the HTTP status for a request with these headers, which is 200 if it is authorized."""
    named = {name.replace("_", "-").encode(): value.encode() for name, value in headers.items()}
    try:
        Auth(bind, token).check(Request("GET", b"/kv", named), access)
    except HttpError as refusal:
        return refusal.response.status
    return 200


@pytest.mark.parametrize("host", ["localhost:7701", "127.0.0.1:7701", "[::1]:7701", "127.0.0.1", "LOCALHOST"])
def test_local_requests_need_no_token(host):
    assert status(host=host) == 200
    assert status(host=host, origin=f"http://{host}", sec_fetch_site="same-origin") == 200
    assert status(host=host, token=None) == 200


@pytest.mark.parametrize(
    "headers",
    [
        {"host": "evil.example:7701"},  # DNS rebinding
        {"host": "localhost.evil.example"},
        {"host": "localhost:7701", "origin": "https://evil.example"},
        {"host": "localhost:7701", "origin": "null"},
        {"host": "localhost:7701", "origin": "http://localhost:8000"},  # another local web server
        {"host": "localhost:7701", "sec_fetch_site": "cross-site"},  # an <img> request has no Origin header
        {"host": "localhost:7701", "sec_fetch_site": "same-site"},
    ],
)
def test_cross_site_requests_are_rejected_unless_they_have_the_token(headers):
    assert status(**headers) == 403
    assert status(**headers, **WITH_TOKEN) == 200


def test_a_server_on_a_public_address_requires_the_token():
    for bind in ("0.0.0.0", "::", "10.0.0.1"):
        assert status(bind=bind, host="localhost") == 401
        assert status(bind=bind, host="10.0.0.1", **WITH_TOKEN) == 200
        assert status(bind=bind, authorization="Bearer of-bad-news-for-you") == 401
        assert status(Access.ANYBODY, bind) == 200, "health checks of load balancers"


def test_admin_endpoints_require_the_token_even_on_loopback():
    assert status(Access.PROVEN, host="localhost") == 401
    assert status(Access.PROVEN, host="localhost", token=None) == 403
    assert status(Access.PROVEN, host="localhost", **WITH_TOKEN) == 200


def test_a_wrong_token_is_rejected_even_where_no_token_is_required():
    assert status(host="localhost", authorization="Bearer wrong") == 401
    assert status(host="localhost", authorization="Basic " + TOKEN) == 401


@pytest.mark.parametrize(("bind", "token"), [("0.0.0.0", None), ("127.0.0.1", "short"), ("127.0.0.1", "ä" * 20)])
def test_a_server_does_not_start_with_an_invalid_token_or_without_a_required_one(bind, token):
    with pytest.raises(failover.UsageError):
        Auth(bind, token)


async def test_the_token_authorizes_hand_over_stop_and_remove(world):
    ann, ben = await services(world, 2)
    stopped = []
    async with opened(ann, stop=lambda: stopped.append("ann")) as at_ann, opened(ben) as at_ben:
        client = at_ann.connect()
        for path in ("/hand-over", "/stop", f"/members/{ben.member.id.hex()}/remove"):
            assert (await client.ask("POST", path)).status == 401
            assert (await client.ask("GET", path)).status == 405
        assert (await client.ask("POST", "/hand-over?to=nobody", **WITH_TOKEN)).status == 404
        assert (await client.ask("POST", "/hand-over?to=ben", **WITH_TOKEN)).status == 202
        await until(lambda: ben.member.is_host)
        assert (await at_ben.connect().ask("GET", "/host")).status == 200
        assert (await client.ask("GET", "/host")).status == 503
        assert (await client.ask("POST", "/stop", **WITH_TOKEN)).status == 202
        assert stopped == ["ann"]
        assert (await at_ben.connect().ask("POST", "/stop", **WITH_TOKEN)).status == 409
        removed = await at_ben.connect().ask("POST", f"/members/{ann.member.id.hex()[:8]}/remove", **WITH_TOKEN)
        assert removed.status == 200
        await until(lambda: len(ben.member.status().members) == 1)


async def test_a_member_that_was_left_behind_can_be_removed_by_name(world):
    ann, ben = await services(world, 2)
    await crash(world, ann)
    await until(lambda: ben.events(failover.QuorumLost))
    await ben.member.continue_alone()
    async with opened(ben) as at_ben:
        assert (await at_ben.connect().ask("POST", "/members/ann/remove", **WITH_TOKEN)).status == 200
    assert ben.member.status().left_behind == ()
