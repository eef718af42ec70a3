"""A client for the port mapping actions of a UPnP Internet Gateway Device (IGD), versions 1 and 2.

An SSDP search returns the URL of the router's device description. That XML document names the control URL of the
WAN connection service, which accepts SOAP actions.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv4Address
from typing import NamedTuple, NoReturn
from urllib.parse import urljoin, urlsplit
from xml.parsers import expat

from failover.errors import MalformedBytes
from failover.net.addresses import LOW_PORT, Address
from failover.net.port_mapping.gateway import Gateway
from failover.net.port_mapping.protocol import (
    ALLOW_MAPPING,
    Mapping,
    MappingFailed,
    NoPublicAddress,
    require_public,
)

SSDP_GROUP = Address("239.255.255.250", 1900)
DEVICE_TYPE = "urn:schemas-upnp-org:device:InternetGatewayDevice:1"
"""The search target. A version 2 device also responds to a search for version 1."""
DESCRIPTION = "failover"
"""The name of the mapping in the router's user interface."""
SERVICES_MAX = 4
PORT_ATTEMPTS_MAX = 4
XML_DEPTH_MAX = 32
_SERVICE_TYPE = re.compile(r"urn:schemas-upnp-org:service:WAN(IP|PPP)Connection:[12]")
_INVALID_ARGUMENTS, _NO_SUCH_ENTRY, _CONFLICT, _ONLY_PERMANENT_LEASES = 402, 714, 718, 725
_ENVELOPE = (
    '<?xml version="1.0"?>\r\n<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/" '
    's:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/">'
    '<s:Body><u:{action} xmlns:u="{service}">{arguments}</u:{action}></s:Body></s:Envelope>\r\n'
)


class Location(NamedTuple):
    """An HTTP resource on the gateway. It has no host, so that it cannot refer to any other computer."""

    port: int
    path: str


class Service(NamedTuple):
    """A WAN connection service of the router."""

    type: str
    control: Location


class ActionRefused(MappingFailed):
    """The router responded to an action with a UPnP error code, or an HTTP error status."""

    def __init__(self, code: int) -> None:
        if code == _ONLY_PERMANENT_LEASES:
            super().__init__("the router grants only permanent mappings")
        else:
            remedy = "" if code == _INVALID_ARGUMENTS else ALLOW_MAPPING  # no setting makes it accept a lease
            super().__init__(f"the router refused the request (UPnP error {code})", remedy)
        self.code = code


class UpnpClient:
    """Implements `MappingClient` with UPnP IGD.

    Args:
        gateway: The router.
        port: The local UDP port.
        entropy: Returns random bytes, for choosing another external port if the first is taken.
    """

    def __init__(self, gateway: Gateway, port: int, entropy: Callable[[int], bytes]) -> None:
        self._gateway, self._port, self._entropy = gateway, port, entropy
        self._external_port = port
        self._services: list[Service] = []
        self._mapped_on: Service | None = None
        """The service that may hold a mapping of `_external_port`."""

    async def discover(self) -> None:
        ip = self._gateway.ip
        search = (
            f'M-SEARCH * HTTP/1.1\r\nHOST: {SSDP_GROUP}\r\nMAN: "ssdp:discover"\r\nMX: 1\r\n'
            f"ST: {DEVICE_TYPE}\r\n\r\n"
        ).encode()
        # Some routers respond only to multicast. The unicast copy works where multicast is filtered, and makes a
        # stateful firewall on this computer accept the reply.
        location = await self._gateway.ask(
            [(search, Address(ip, SSDP_GROUP.port)), (search, SSDP_GROUP)],
            lambda data: parse_search_response_untrusted(data, ip),
        )
        try:
            _, description = await self._gateway.http(*location)
            self._services = parse_description_untrusted(description, ip, location)
        except MalformedBytes as error:
            raise _invalid_reply(error) from None

    async def map(self, lease_s: int) -> Mapping:
        service, ip = await self._connected_service()
        for _ in range(PORT_ATTEMPTS_MAX):
            if await self._add(service, lease_s):
                return Mapping(Address(ip, self._external_port), lease_s, "UPnP")
            # Some routers report a conflict with this client's own mapping instead of renewing it.
            if await self._is_own(service, if_unknown=False):
                await self._call(service, "DeletePortMapping", self._key())
            else:
                self._mapped_on = None
                self._external_port = LOW_PORT + int.from_bytes(self._entropy(4), "big") % (65_536 - LOW_PORT)
        raise ActionRefused(_CONFLICT)

    async def unmap(self) -> None:
        # The lease may have expired while this computer slept, and another computer may have the port now. Many
        # routers would let this client delete that computer's mapping.
        if (service := self._mapped_on) is not None and await self._is_own(service, if_unknown=True):
            await self._call(service, "DeletePortMapping", self._key())
        self._mapped_on = None

    async def _connected_service(self) -> tuple[Service, str]:
        """Return the first service with a public address, and that address.

        A DSL router typically lists both an IP and a PPP connection, of which only one is in use.
        """
        failure: MappingFailed = NoPublicAddress(None)
        for service in self._services:
            try:
                values = await self._call(service, "GetExternalIPAddress", {})
                with suppress(ValueError):  # the address is empty while the connection is down
                    if int(ip := IPv4Address(values.get("NewExternalIPAddress", ""))):
                        return service, require_public(ip)
            except (ActionRefused, NoPublicAddress) as error:
                failure = error
        raise failure

    async def _add(self, service: Service, lease_s: int) -> bool:
        """Request the mapping, and return False if the external port is taken."""
        arguments = self._key() | {
            "NewInternalPort": self._port,
            "NewInternalClient": self._gateway.local_ip,
            "NewEnabled": 1,
            "NewPortMappingDescription": DESCRIPTION,
            "NewLeaseDuration": lease_s,
        }
        before, self._mapped_on = self._mapped_on, service
        try:
            await self._call(service, "AddPortMapping", arguments)
        except ActionRefused as error:
            self._mapped_on = before
            if error.code == _CONFLICT:
                return False
            raise
        return True

    async def _is_own(self, service: Service, *, if_unknown: bool) -> bool:
        """Return whether the external port is mapped to the local port, or `if_unknown` if the query fails."""
        try:
            entry = await self._call(service, "GetSpecificPortMappingEntry", self._key())
        except ActionRefused as error:
            return if_unknown and error.code != _NO_SUCH_ENTRY
        target = entry.get("NewInternalClient"), entry.get("NewInternalPort")
        return target == (self._gateway.local_ip, str(self._port))

    def _key(self) -> dict[str, object]:
        return {"NewRemoteHost": "", "NewExternalPort": self._external_port, "NewProtocol": "UDP"}

    async def _call(self, service: Service, action: str, arguments: dict[str, object]) -> dict[str, str]:
        """Invoke a SOAP action and return its results. Routers require the arguments in the specified order."""
        elements = "".join(f"<{name}>{value}</{name}>" for name, value in arguments.items())
        body = _ENVELOPE.format(action=action, service=service.type, arguments=elements).encode()
        headers = [("Content-Type", 'text/xml; charset="utf-8"'), ("SOAPAction", f'"{service.type}#{action}"')]
        try:
            status, response = await self._gateway.http(*service.control, headers, body)
        except MalformedBytes as error:
            raise _invalid_reply(error) from None
        try:
            values = {name: text for record in parse_xml_untrusted(response) for name, text in record.items()}
        except MalformedBytes:  # the status is enough for the actions that have no results
            values = {}
        if status != 200:
            code = values.get("errorCode", "")
            raise ActionRefused(int(code) if re.fullmatch(r"[0-9]{3}", code) else status)
        return values


def _invalid_reply(error: MalformedBytes) -> MappingFailed:
    return MappingFailed(f"the router sent an invalid UPnP reply ({error})")


def parse_search_response_untrusted(data: bytes, gateway_ip: str) -> Location:
    """Return the location of the device description in an SSDP response from an Internet Gateway Device."""
    status, *lines = data.decode("latin-1").splitlines() or [""]
    fields = {name.strip().lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
    # A router may also run other UPnP devices, such as a media server, and some of those respond to any search.
    if status.split()[1:2] != ["200"] or ":InternetGatewayDevice:" not in fields.get("st", ""):
        raise MalformedBytes("SSDP response")
    return _locate_untrusted("", fields.get("location", ""), gateway_ip)


def parse_description_untrusted(data: bytes, gateway_ip: str, location: Location) -> list[Service]:
    """Return the WAN connection services in the device description that was fetched from `location`."""
    records = parse_xml_untrusted(data)
    own_url = f"http://{gateway_ip}:{location.port}{location.path}"
    base = next((record["URLBase"] for record in records if record.get("URLBase")), own_url)
    services = [
        Service(record["serviceType"], _locate_untrusted(base, record["controlURL"], gateway_ip))
        for record in records
        if _SERVICE_TYPE.fullmatch(record.get("serviceType", "")) and "controlURL" in record
    ]
    if not services:
        raise MalformedBytes("no WAN connection service")
    return services[:SERVICES_MAX]


def _locate_untrusted(base: str, url: str, gateway_ip: str) -> Location:
    """Resolve a URL, which must be plain HTTP and name the gateway by its IP address."""
    try:
        parts = urlsplit(urljoin(base, url))
        port = parts.port or 80
    except ValueError:
        raise MalformedBytes("URL") from None
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    if parts.scheme != "http" or parts.hostname != gateway_ip or not re.fullmatch(r"/[!-~]{0,255}", path):
        raise MalformedBytes("URL outside the router")
    return Location(port, path)


def parse_xml_untrusted(data: bytes) -> list[dict[str, str]]:
    """Return one record for each XML element that has children, which maps the children's names to their text.

    Namespace prefixes are dropped, because routers use them inconsistently. A document type declaration is
    rejected, which rules out entity expansion.
    """
    records: list[dict[str, str]] = []
    open_elements: list[tuple[dict[str, str], list[str]]] = [({}, [])]

    def start(name: str, attributes: object) -> None:
        if len(open_elements) > XML_DEPTH_MAX:
            raise MalformedBytes("XML depth")
        open_elements.append(({}, []))

    def add_text(text: str) -> None:
        open_elements[-1][1].append(text)

    def end(name: str) -> None:
        children, text = open_elements.pop()
        if children:
            records.append(children)
        open_elements[-1][0][name.rpartition(":")[2]] = "".join(text).strip()

    def reject_doctype(*_: object) -> NoReturn:
        raise MalformedBytes("XML document type")

    parser = expat.ParserCreate("ISO-8859-1")  # the values of interest are ASCII, and this accepts other bytes
    parser.StartElementHandler, parser.EndElementHandler = start, end
    parser.CharacterDataHandler = add_text
    parser.StartDoctypeDeclHandler = reject_doctype
    try:
        parser.Parse(data.removeprefix(b"\xef\xbb\xbf").strip(b"\0 \t\r\n"), True)
    except expat.ExpatError:
        raise MalformedBytes("XML") from None
    return records
