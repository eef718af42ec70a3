"""The interface, result and errors that the port mapping protocols share."""

from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple, Protocol

from failover.net.addresses import Address

ALLOW_MAPPING = "allow port mapping for this computer in the router's settings"
CARRIER_GRADE_NAT = IPv4Network("100.64.0.0/10")


class MappingFailed(Exception):
    """The port was not mapped.

    Args:
        cause: What went wrong.
        remedy: How the player can make the port reachable, or "" if only a relay helps.
    """

    def __init__(self, cause: str, remedy: str = "") -> None:
        super().__init__(f"{cause}; {remedy}, or use a relay" if remedy else f"{cause}; use a relay")
        self.cause, self.remedy = cause, remedy

    @property
    def player_text(self) -> str:
        """The failure and the next step, in a player's words."""
        start = "The router did not open a port for friends in other homes."
        if not self.remedy:
            return f"{start} Let a friend host."
        return f"{start} {self.remedy[0].upper()}{self.remedy[1:]}, and reopen the game. Or let a friend host."


class NoResponse(MappingFailed):
    """The router could not be reached, or sent no valid reply in time."""


class NotSupported(NoResponse):
    """The router ignored a UDP request, as it does if the protocol is missing or disabled."""


class NotBehindNat(MappingFailed):
    """This computer has a public address, so it needs no mapping."""


class NoPublicAddress(MappingFailed):
    """The router has no public address, so a mapping would not be reachable from the internet.

    Args:
        external_ip: The router's private or carrier-grade external address. It is None if the router reports no
            address, which some routers do instead of reporting a private one.
    """

    def __init__(self, external_ip: str | None) -> None:
        cause = (
            f"the router's external address {external_ip} is not public, so it is behind another NAT (double NAT)"
            if external_ip is not None
            else "the router reports no public address, so it is offline or behind another NAT (double NAT)"
        )
        super().__init__(cause)
        self.external_ip = external_ip

    @property
    def player_text(self) -> str:
        if self.external_ip is None:
            cause = "it is offline, or behind a second router or carrier-grade NAT"
        elif IPv4Address(self.external_ip) in CARRIER_GRADE_NAT:
            cause = "your internet provider uses carrier-grade NAT"
        else:
            cause = "it is behind a second router or carrier-grade NAT"
        return f"The router cannot open a port for friends in other homes, because {cause}. Let a friend host."


class Mapping(NamedTuple):
    """A port mapping that the router has granted."""

    address: Address
    """The public address that the router forwards to the local port."""
    lease_s: int
    protocol: str


class MappingClient(Protocol):
    """Maps one local UDP port on one router. `discover` and `map` raise `MappingFailed`."""

    async def discover(self) -> None:
        """Check that the router supports this protocol, without changing anything on the router."""

    async def map(self, lease_s: int) -> Mapping:
        """Create or renew the mapping. A renewal asks for the same external port again."""

    async def unmap(self) -> None:
        """Remove the mapping if one may exist, which includes the case that `map` was cancelled."""


def require_public(ip: IPv4Address) -> str:
    """Return a router's external address as a string, or raise `NoPublicAddress`."""
    if ip.is_unspecified:
        raise NoPublicAddress(None)
    if not ip.is_global or ip.is_multicast:  # `is_global` also excludes the carrier-grade range, 100.64.0.0/10
        raise NoPublicAddress(str(ip))
    return str(ip)
