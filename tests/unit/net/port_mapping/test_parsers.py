"""The parsers of router replies and of routing tables."""

import sys
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.errors import MalformedBytes
from failover.net.port_mapping import gateway, pcp, upnp
from tests.simulation.fuzz.targets.router_replies import NONCE, PARSERS, PCP_MAP, PMP_MAP, parse_description
from tests.unit.net.support.fake_router import ROUTER_IP, description, search_response


@pytest.mark.parametrize(("parse", "valid"), PARSERS, ids=range(len(PARSERS)))
@given(data=st.data())
def test_a_damaged_reply_raises_only_malformed_bytes(parse, valid, data):
    assert parse(valid)
    start = data.draw(st.integers(0, len(valid)))
    end = data.draw(st.integers(start, len(valid)))
    with suppress(MalformedBytes):
        parse(valid[:start] + data.draw(st.binary(max_size=8)) + valid[end:])


def test_a_reply_to_another_request_is_rejected():
    assert pcp.parse_pcp_map_untrusted(PCP_MAP, NONCE, 7777)[:3] == (0, 600, 7778)
    for nonce, port in ((bytes(12), 7777), (NONCE, 7000)):
        with pytest.raises(MalformedBytes):
            pcp.parse_pcp_map_untrusted(PCP_MAP, nonce, port)
    with pytest.raises(MalformedBytes):
        pcp.parse_pmp_map_untrusted(PMP_MAP, 7000)


@pytest.mark.parametrize(
    "url",
    [
        "http://192.168.1.66:5000/root.xml",
        "http://router.example/root.xml",
        f"http://{ROUTER_IP}@192.168.1.66/root.xml",
        f"https://{ROUTER_IP}/root.xml",
        f"http://{ROUTER_IP}:99999/root.xml",
        f"http://{ROUTER_IP}/a b",
        f"http://{ROUTER_IP}/{'a' * 300}",
        "http://[/",
    ],
)
def test_only_a_plain_http_url_on_the_gateway_is_accepted(url):
    with pytest.raises(MalformedBytes):
        upnp.parse_search_response_untrusted(search_response(url), ROUTER_IP)
    with pytest.raises(MalformedBytes):
        parse_description(description(url))


def test_another_upnp_device_on_the_router_is_ignored():
    media_server = search_response().replace(b"InternetGatewayDevice", b"MediaServer")
    with pytest.raises(MalformedBytes):
        upnp.parse_search_response_untrusted(media_server, ROUTER_IP)


@pytest.mark.parametrize(
    ("base", "url", "expected"),
    [
        ("", "/control?a=1&amp;b=2", (5000, "/control?a=1&b=2")),
        ("", "control", (5000, "/igd/control")),
        ("", f"http://{ROUTER_IP}/control", (80, "/control")),
        (f"http://{ROUTER_IP}:49000", "control", (49000, "/control")),
    ],
)
def test_a_control_url_is_resolved_against_the_base(base, url, expected):
    assert [service.control for service in parse_description(description(url, base=base))] == [expected]


@pytest.mark.parametrize("document", [b'<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>', b"<a>" * 50 + b"</a>" * 50])
def test_entities_and_deep_nesting_are_rejected(document):
    with pytest.raises(MalformedBytes):
        upnp.parse_xml_untrusted(document)


def test_padding_and_invalid_text_in_a_description_are_tolerated():
    document = b"\xef\xbb\xbf\r\n" + description("/control").replace(b"<device>", b"<device><n>\xe9</n>") + b"\0"
    assert len(parse_description(document)) == 1


@pytest.mark.skipif(sys.byteorder != "little", reason="the sample is from a little-endian computer")
def test_the_linux_default_route_with_the_lowest_metric_wins():
    header = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n"
    lan = "eth0 0001A8C0 00000000 0001 0 0 0 00FFFFFF 0 0 0\n"
    wifi = "wlan0 00000000 0100000A 0003 0 0 600 00000000 0 0 0\n"
    cable = "eth0 00000000 0101A8C0 0003 0 0 100 00000000 0 0 0\n"
    vpn = "tun0 00000000 00000000 0001 0 0 50 00000000 0 0 0\n"
    assert gateway.parse_linux_routes(header + lan + wifi + cable) == "192.168.1.1"
    assert gateway.parse_linux_routes(header + lan) is None
    assert gateway.parse_linux_routes(header + cable + vpn) is None


@pytest.mark.parametrize(
    ("line", "expected"),
    [("    gateway: 192.168.1.1\n", "192.168.1.1"), ("    gateway: index: 18 utun3\n", None), ("", None)],
)
def test_the_gateway_is_read_from_the_bsd_route_command(line, expected):
    output = f"   route to: default\ndestination: default\n       mask: default\n{line}  interface: en0\n"
    assert gateway.parse_bsd_route(output) == expected
