"""Asks the router to forward a UDP port, with PCP, NAT-PMP or UPnP IGD.

mapper.py     chooses a protocol, and creates, renews and removes the mapping
pcp.py        PCP (RFC 6887) and its predecessor NAT-PMP (RFC 6886)
upnp.py       UPnP IGD: SSDP discovery, the device description and SOAP actions
gateway.py    finds the default gateway, and exchanges UDP datagrams and HTTP requests with it
protocol.py   the interface and the errors that the three protocols share

None of the protocols is authenticated, so every reply is untrusted. Replies are bounded in size and time, and are
accepted only from the default gateway. A reply cannot direct a request to any other address.

The protocols are implemented here because the available libraries do not fit. miniupnpc blocks, cannot be
cancelled, speaks only UPnP and has no wheels for Python 3.14. async-upnp-client requires asyncio and aiohttp.
"""
