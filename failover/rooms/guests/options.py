"""Where a gateway listens, and the address and the reverse proxy through which guests reach it."""

import ipaddress
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from failover import UsageError
from failover.http.messages import HttpError, Request

SECURE = "https://"
"""Precedes a reverse proxy's address in `RoomState.gateways`."""
_DEFAULT_PORTS = {"http": 80, "https": 443}
IpNetwork = ipaddress.IPv4Network | ipaddress.IPv6Network


@dataclass(frozen=True)
class PublicUrl:
    """The value of `guest_url`."""

    is_secure: bool
    host: str
    """An IP address without brackets, or a name in lowercase ASCII."""
    port: int | None
    """None stands for the port on which the gateway listens."""

    def address(self, own_port: int) -> str:
        """Return the entry for `RoomState.gateways`."""
        address = join_address(self.host, self.port or own_port)
        if self.is_secure:
            return SECURE + address.removesuffix(":443")
        return address


class Client(NamedTuple):
    """The sender of a request, as far as the rate limits are concerned. It is never a credential."""

    address: str
    is_forwarded: bool = False


@dataclass(frozen=True)
class GatewayOptions:
    """The options of a room whose names start with `guest_`."""

    bind: str
    port: int | None = None
    url: PublicUrl | None = None
    proxies: tuple[IpNetwork, ...] = ()

    @classmethod
    def parse(cls, options: Mapping[str, Any]) -> GatewayOptions:
        """Read a room's keyword arguments. Raises UsageError for a wrong value."""
        bind = options.get("guest_bind", options.get("bind", "::"))
        port = options.get("guest_port")
        if port is not None and (type(port) is not int or not 0 <= port < 2**16):
            raise UsageError(f"guest_port must be an integer from 0 to 65,535, got {port!r}")
        try:
            ipaddress.ip_address(str(bind))
        except ValueError:
            raise UsageError(f"guest_bind must be one of this computer's IP addresses, got {bind!r}") from None
        return cls(bind, port, _parse_url(options.get("guest_url")), _parse_proxies(options.get("guest_proxy")))

    def check_host(self, request: Request) -> None:
        """Refuse a name that a website could point at this computer to become its origin (DNS rebinding)."""
        host = re.sub(r":\d*$", "", request.header(b"host")).lower()
        if host == "localhost" or host.endswith(".local"):
            return
        if self.url is not None and host.removesuffix(".") == self.url.host:
            return
        try:
            ipaddress.ip_address(host.strip("[]"))
        except ValueError:
            raise HttpError(421, "Open this page by the computer's IP address, or by its guest_url.") from None

    def is_proxy(self, address: str) -> bool:
        """Return whether an IP address belongs to a configured proxy."""
        if not self.proxies:
            return False
        try:
            ip = ipaddress.ip_address(address)
        except ValueError:
            return False
        return any(ip in each for each in self.proxies)

    def client_of(self, request: Request) -> Client:
        """Return who has sent a request.

        Each proxy appends its peer's address to `X-Forwarded-For`. The last entry that is not a configured proxy
        is therefore the client, which may have made up all the earlier ones.
        """
        peer = request.client.address
        if not self.is_proxy(peer):
            return Client(peer)
        for entry in reversed(request.header(b"x-forwarded-for").split(",")):
            ip = _forwarded_ip(entry.strip())
            if ip is None:
                break
            if not self.is_proxy(str(ip)):
                return Client(_subscriber(ip), is_forwarded=True)
        return Client(peer, is_forwarded=True)


def join_address(host: str, port: int) -> str:
    if ":" in host:
        return f"[{host}]:{port}"
    return f"{host}:{port}"


def origin_of(address: str) -> str:
    """Return the start of the URL for an entry of `RoomState.gateways`."""
    if address.startswith(SECURE):
        return address
    return f"http://{address}"


def _forwarded_ip(entry: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    with_port = re.fullmatch(r"\[(.*)\](?::\d+)?|([\d.]+):\d+", entry)  # some proxies add it
    try:
        ip = ipaddress.ip_address((with_port[1] or with_port[2]) if with_port else entry)
    except ValueError:
        return None
    return getattr(ip, "ipv4_mapped", None) or ip


def _subscriber(ip: ipaddress.IPv4Address | ipaddress.IPv6Address) -> str:
    """Return an IPv4 address, or else the prefix within which one home can choose any IPv6 address."""
    if ip.version == 4:
        return str(ip)
    return str(ipaddress.IPv6Network((int(ip), 56), strict=False))


def _parse_url(value: object) -> PublicUrl | None:
    if value is None or value == "":
        return None
    if isinstance(value, str):
        with suppress(ValueError):
            return _split_url(value.strip())
    raise UsageError(
        'guest_url must be an address without a path, such as "192.168.1.5:8350" or "https://party.example.org", '
        f"got {value!r}"
    )


def _split_url(text: str) -> PublicUrl:
    with suppress(ValueError):
        return PublicUrl(False, str(ipaddress.ip_address(text)), None)
    url = urlsplit(text if "://" in text else f"//{text}")
    host = (url.hostname or "").encode("idna").decode().removesuffix(".")
    has_extras = url.path.strip("/") or url.query or url.fragment or "@" in url.netloc
    if url.scheme not in ("", *_DEFAULT_PORTS) or has_extras or url.port == 0:
        raise ValueError(text)
    if ":" in host:
        host = str(ipaddress.IPv6Address(host))
    elif not re.fullmatch(r"[a-z0-9_.-]+", host):
        raise ValueError(text)
    return PublicUrl(url.scheme == "https", host, url.port or _DEFAULT_PORTS.get(url.scheme))


def _parse_proxies(value: Any) -> tuple[IpNetwork, ...]:
    entries = value.replace(",", " ").split() if isinstance(value, str) else value or ()
    try:
        return tuple(ipaddress.ip_network(str(each).strip(), strict=False) for each in entries)
    except ValueError, TypeError:
        raise UsageError(
            f'guest_proxy must be an IP address such as "127.0.0.1", a network, or a list of them, got {value!r}'
        ) from None
