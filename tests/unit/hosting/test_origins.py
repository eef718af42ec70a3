"""A foreign web page cannot play as the local player, and no other client is refused or delayed."""

import pytest

from failover import UsageError
from failover.hosting.carrier.origins import OriginCheck, checked_origins

LISTED = checked_origins([" HTTPS://Example.org:443/play/ ", "https://bücher.example", "http://10.0.0.5:8000"])
BROWSER = "User-Agent: Mozilla/5.0\r\n"


def request(headers, target="/"):
    return f"GET {target} HTTP/1.1\r\n{headers}\r\n".encode()


def forwarded(data, read_size):
    """Return what reaches the server if the library reads a limited number of bytes at a time."""
    check = OriginCheck(LISTED)
    for at in range(0, len(data), read_size):
        if not check.allows(data[at : at + read_size]):
            assert check.refused
            return data[:at]
    return data


@pytest.mark.parametrize("read_size", [1, 7, 65_536])
@pytest.mark.parametrize(
    "data",
    [
        request("Origin: http://localhost:8000\r\n"),
        request("origin:http://127.0.0.1\r\n"),
        request("Origin: http://[::1]:80\r\n"),
        request("Origin: https://example.org\r\n"),
        request("Origin: https://xn--bcher-kva.example\r\n"),
        request("Origin: http://10.0.0.5:8000\r\n"),
        request("Host: game.example\r\nUser-Agent: Python\r\n"),
        request(f"Host: 127.0.0.1:20000\r\n{BROWSER}Sec-Fetch-Site: none\r\n"),
        request(f"{BROWSER}Sec-Fetch-Site: cross-site\r\nReferer: http://localhost/\r\n"),
        request("") + b"Origin: https://evil.test\r\n",
        b"GET sword\nOrigin: https://evil.test\n\n",
        b"G",
        b"\x80\x04 pickled\nOrigin: x\n",
    ],
)
def test_these_pass_at_once(data, read_size):
    assert forwarded(data, read_size) == data


@pytest.mark.parametrize("read_size", [1, 7, 65_536])
@pytest.mark.parametrize(
    "data",
    [
        request("Origin: https://evil.test\r\n"),
        request("ORIGIN:\tnull\r\n"),
        request("Origin: http://example.org\r\n"),
        request("Origin: https://example.org:8443\r\n"),
        request("Origin: http://localhost.evil.test\r\n"),
        request("Origin: http://127.0.0.1.evil.test\r\n"),
        request("Origin: http://localhost@evil.test\r\n"),
        request("Origin: http://[\r\n"),
        request("Origin: http://localhost\r\nOrigin: https://evil.test\r\n"),
        request("Origin: https://evil.test\r\n").replace(b"GET", b"OPTIONS"),
        request(f"Host: rebound.test:20000\r\n{BROWSER}"),
        request(f"Host: 127.0.0.1\r\n{BROWSER}Referer: https://evil.test/page\r\n"),
        request(f"Host: 127.0.0.1\r\n{BROWSER}Sec-Fetch-Site: cross-site\r\n"),
    ],
)
def test_the_server_never_gets_the_end_of_these(data, read_size):
    assert b"\r\n\r\n" not in forwarded(data, read_size)


@pytest.mark.parametrize("padded", ["target", "header"])
def test_padding_cannot_hide_the_origin(padded):
    padding = "a" * 200_000
    origin = "Origin: https://evil.test\r\n"
    data = request(origin, f"/{padding}") if padded == "target" else request(f"Cookie: {padding}\r\n{origin}")
    assert b"\r\n\r\n" not in forwarded(data, 30_000)


@pytest.mark.parametrize("origins", ["https://example.org", ["example.org"], ["*"], [7], None])
def test_a_faulty_list_is_explained(origins):
    with pytest.raises(UsageError, match="origins must be a list of URLs"):
        checked_origins(origins)
