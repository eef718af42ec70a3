"""A fuzz target for the parsers of a router's PCP, NAT-PMP and UPnP replies."""

from contextlib import suppress
from functools import partial

from failover.errors import MalformedBytes
from failover.net.port_mapping import pcp, upnp
from tests.unit.net.support.fake_router import ROUTER_IP, description, search_response

NONCE = bytes(range(12))
LOCATION = upnp.Location(5000, "/igd/root.xml")
PCP_MAP = bytes.fromhex(
    f"02810000 00000258 {'00' * 16} {NONCE.hex()} 11000000 1e61 1e62 {'00' * 10} ffff 0b160101"
)
PMP_MAP = bytes.fromhex("0081 0000 00000001 1e61 1e62 00000258")
parse_description = partial(upnp.parse_description_untrusted, gateway_ip=ROUTER_IP, location=LOCATION)
PARSERS = [
    (pcp.parse_pcp_announce_untrusted, b"\x02\x80" + bytes(22)),
    (partial(pcp.parse_pcp_map_untrusted, nonce=NONCE, port=7777), PCP_MAP),
    (pcp.parse_pmp_address_untrusted, bytes.fromhex("0080 0000 00000001 0b160101")),
    (partial(pcp.parse_pmp_map_untrusted, port=7777), PMP_MAP),
    (partial(upnp.parse_search_response_untrusted, gateway_ip=ROUTER_IP), search_response()),
    (parse_description, b'<?xml version="1.0" encoding="utf-8"?>' + description("/control")),
]
"""Each parser, with a reply that it accepts."""


def run(data: bytes) -> None:
    """Pass the input to every parser, each of which may raise only `MalformedBytes`."""
    for parse, _ in PARSERS:
        with suppress(MalformedBytes):
            parse(data)


def seeds() -> list[bytes]:
    return [valid for _, valid in PARSERS]
