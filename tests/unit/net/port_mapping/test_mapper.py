"""The port mapper creates, renews and removes a mapping on a simulated router, in virtual time."""

import logging
import math
import random
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest
import trio

from failover.net.addresses import Address
from failover.net.port_mapping.mapper import CLOCK_POLL_S, LEASE_S, RENEW_S, RETRY_MAX_S, UNMAP_S, PortMapper
from tests.support.waiting import until
from tests.unit.net.support.fake_router import LOCAL_IP, PROTOCOLS, PUBLIC_IP, FakeRouter

pytestmark = pytest.mark.virtual_time
each_protocol = pytest.mark.parametrize("protocol", PROTOCOLS)
PORT = 7777
MAPPED, TARGET, NEIGHBOR = Address(PUBLIC_IP, PORT), f"{LOCAL_IP}:{PORT}", f"192.168.1.11:{PORT}"


@asynccontextmanager
async def running(
    router: FakeRouter, bind: str = "::", clock: Callable[[], float] = trio.current_time, wait: bool = True
) -> AsyncIterator[PortMapper]:
    mapper = PortMapper(Address(bind, PORT), lambda: None, clock, random.randbytes, router.find)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(mapper.run)
        if wait:
            await mapper.first_attempt_done.wait()
        yield mapper
        nursery.cancel_scope.cancel()


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]


@each_protocol
async def test_a_mapping_has_a_finite_lease_is_renewed_and_is_removed(protocol):
    router = FakeRouter((protocol,))
    async with running(router) as mapper:
        for _ in range(5):
            assert (mapper.address, router.forwarded) == (MAPPED, {PORT: TARGET})
            assert router.leases[PORT][1] <= trio.current_time() + LEASE_S
            await trio.sleep(LEASE_S / 2)
    assert router.forwarded == {}


async def test_a_router_with_all_protocols_is_asked_only_with_pcp():
    router = FakeRouter()
    async with running(router) as mapper:
        assert (mapper.address, router.requests) == (MAPPED, 2)


@pytest.mark.parametrize("protocol", ["PCP", "NAT-PMP"])
async def test_a_short_lease_is_renewed_before_it_expires(protocol):
    router = FakeRouter((protocol,), lease_max_s=10)
    async with running(router):
        for _ in range(60):
            await trio.sleep(1)
            assert router.forwarded == {PORT: TARGET}


@each_protocol
async def test_lost_requests_are_retransmitted(protocol):
    async with running(FakeRouter((protocol,), datagrams_to_lose=4)) as mapper:
        assert mapper.address == MAPPED


@each_protocol
async def test_a_restarted_router_with_a_new_address_is_mapped_again(protocol):
    router = FakeRouter(("UPnP",))
    async with running(router) as mapper:
        router.protocols, router.external_ip, router.leases = (protocol,), "11.22.9.1", {}
        await trio.sleep(RENEW_S + 10)
        assert (mapper.address, router.forwarded) == (Address("11.22.9.1", PORT), {PORT: TARGET})
    assert router.forwarded == {}


@each_protocol
async def test_a_network_change_replaces_the_mapping_without_waiting_for_the_renewal(protocol):
    router = FakeRouter((protocol,))
    async with running(router) as mapper:
        router.local_ip = "192.168.1.50"
        mapper.on_network_change()
        await trio.sleep(2)
        assert (mapper.address, router.forwarded) == (MAPPED, {PORT: f"192.168.1.50:{PORT}"})


async def test_the_mapping_is_renewed_soon_after_the_computer_wakes():
    router, asleep_s = FakeRouter(), 0
    async with running(router, clock=lambda: trio.current_time() + asleep_s):
        await trio.sleep(1)
        asleep_s, router.leases = 3600, {}
        await trio.sleep(CLOCK_POLL_S)
        assert router.forwarded == {PORT: TARGET}


@each_protocol
async def test_the_address_outlasts_unanswered_renewals_only_until_the_lease_expires(protocol):
    router = FakeRouter((protocol,))
    async with running(router) as mapper:
        router.protocols = ()
        await trio.sleep(LEASE_S - 10)
        assert mapper.address == MAPPED
        await trio.sleep(20)
        assert mapper.address is None


@each_protocol
async def test_a_port_that_another_computer_holds_is_left_alone(protocol):
    router = FakeRouter((protocol,), leases={PORT: (NEIGHBOR, math.inf)})
    async with running(router) as mapper:
        port = mapper.address.port
        await trio.sleep(3 * RENEW_S)
        assert router.forwarded == {PORT: NEIGHBOR, port: TARGET}
    assert router.forwarded == {PORT: NEIGHBOR}


async def test_closing_does_not_delete_a_mapping_that_another_computer_has_taken_over():
    router = FakeRouter(("UPnP",))
    async with running(router):
        router.leases[PORT] = NEIGHBOR, math.inf
    assert router.forwarded == {PORT: NEIGHBOR}


async def test_the_port_is_kept_if_the_router_reports_a_renewal_as_a_conflict():
    router = FakeRouter(("UPnP",), conflicts_with_own_mapping=True)
    async with running(router) as mapper:
        await trio.sleep(2.5 * LEASE_S)
        assert (mapper.address, router.forwarded) == (MAPPED, {PORT: TARGET})


async def test_a_disconnected_wan_service_is_skipped():
    async with running(FakeRouter(("UPnP",), control_urls=("/unused", "/control"))) as mapper:
        assert mapper.address == MAPPED


@each_protocol
async def test_cancellation_before_the_reply_arrives_still_removes_the_mapping(protocol):
    router = FakeRouter((protocol,))
    async with running(router, wait=False) as mapper:
        while not router.forwarded:  # noqa: ASYNC110  # the fake router signals no event
            await trio.sleep(0.001)
        assert mapper.address is None
    assert router.forwarded == {}


@each_protocol
async def test_an_unresponsive_router_delays_closing_only_briefly(protocol):
    router = FakeRouter((protocol,))
    async with running(router):
        router.protocols, closed_at = (), trio.current_time()
    assert trio.current_time() - closed_at == pytest.approx(UNMAP_S)


@pytest.mark.slow
@each_protocol
@pytest.mark.parametrize("external_ip", ["192.168.0.2", "100.64.0.7", "127.0.0.1", "224.0.0.1", "0.0.0.0"])
async def test_an_external_address_that_is_not_public_is_logged_once_and_not_used(protocol, external_ip, caplog):
    router = FakeRouter((protocol,), external_ip)
    async with running(router) as mapper:
        assert (mapper.address, router.forwarded) == (None, {})
        await trio.sleep(3 * RETRY_MAX_S)
    [warning] = warnings(caplog)
    assert "(double NAT); use a relay" in warning
    assert (external_ip in warning) == (external_ip != "0.0.0.0")


@pytest.mark.parametrize(
    ("router", "cause"),
    [
        (FakeRouter(()), "does not respond to UPnP, NAT-PMP or PCP; enable UPnP"),
        (FakeRouter(replies_from="192.168.1.66"), "does not respond"),
        (FakeRouter(("PCP",), refusal=2), "refused the request (PCP error 2)"),
        (FakeRouter(("NAT-PMP",), refusal=2), "refused the request (NAT-PMP error 2)"),
        (FakeRouter(("NAT-PMP",), refusal=3), "reports no public address"),
        (FakeRouter(("PCP",), lease_max_s=0), "grants no port"),
        (FakeRouter(("UPnP",), refusal=402), "refused the request (UPnP error 402); use a relay"),
        (FakeRouter(("UPnP",), refusal=606), "refused the request (UPnP error 606); allow port mapping"),
        (FakeRouter(("UPnP",), refusal=718), "refused the request (UPnP error 718)"),
        (FakeRouter(("UPnP",), refusal=725), "only permanent mappings"),
        (FakeRouter(("UPnP",), control_urls=("http://192.168.1.66/control",)), "URL outside the router"),
        (FakeRouter(("UPnP",), raw_http_response=b"nonsense\r\n\r\n"), "invalid UPnP reply"),
        (FakeRouter(("UPnP",), raw_http_response=b"HTTP/1.1 200 OK\r\n\r\n" + bytes(200_000)), "response size"),
        (FakeRouter(("UPnP",), raw_http_response=b"HTTP/1.1 200 OK\r\n"), "did not complete a UPnP request"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
async def test_a_failure_is_logged_with_its_cause(router, cause, caplog):
    async with running(router) as mapper:
        assert (mapper.address, router.forwarded) == (None, {})
    [warning] = warnings(caplog)
    assert cause in warning


async def test_a_router_that_enables_port_mapping_later_is_found_with_few_requests():
    router = FakeRouter(())
    async with running(router) as mapper:
        await trio.sleep(3600)
        assert router.requests < 250
        router.protocols = ("UPnP",)
        await until(lambda: mapper.address == MAPPED, RETRY_MAX_S + 5)


@pytest.mark.parametrize(("bind", "local_ip", "warned"), [("127.0.0.1", LOCAL_IP, 1), ("::", "11.22.1.10", 0)])
async def test_nothing_is_sent_for_a_loopback_socket_or_a_public_computer(bind, local_ip, warned, caplog):
    router = FakeRouter(local_ip=local_ip)
    async with running(router, bind) as mapper:
        assert (mapper.address, router.requests, len(warnings(caplog))) == (None, 0, warned)
