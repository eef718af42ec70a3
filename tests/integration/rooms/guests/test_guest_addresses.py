"""The QR code holds an address that works, and a reverse proxy can carry guests."""

import json

import pytest
import trio

from failover import UsageError
from failover.rooms import saved_rooms
from failover.rooms.guests import server
from failover.rooms.guests.limits import LIMITS
from failover.rooms.guests.server import ADDRESS_CONNECTIONS_MAX
from tests.integration.rooms.support.phones import Parlor

PROXY = "10.0.9.9"
PUBLIC = {"guest_url": "https://party.example.org", "guest_proxy": PROXY}


async def hello(wifi, code, *, peer=PROXY, forwarded="", host="party.example.org"):
    """Return the status of a request to the first laptop."""
    body = json.dumps({"code": code})
    headers = f"Host: {host}\r\nX-Forwarded-For: {forwarded}\r\nContent-Length: {len(body)}"
    async with wifi.connect("http://10.0.0.1:8350", peer) as stream:
        await stream.send_all(f"POST /api/hello HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode())
        return int((await stream.receive_some())[9:12])


def code_of(laptop):
    return laptop.url.rpartition("/")[2]


@pytest.mark.parametrize(
    ("given", "origin"),
    [
        ("192.168.1.5", "http://192.168.1.5:8350"),
        (" 192.168.1.5:9000\n", "http://192.168.1.5:9000"),
        ("fd00::5", "http://[fd00::5]:8350"),
        ("http://[fd00::5]:81/", "http://[fd00::5]:81"),
        ("HTTPS://Party.Example.org:443/", "https://party.example.org"),
        ("https://bücher.example:8443", "https://xn--bcher-kva.example:8443"),
    ],
)
async def test_the_advertised_address_works_as_people_type_it(wifi, given, origin):
    assert (await wifi.screen("TV", guest_url=given)).url.rpartition("/")[0] == origin


@pytest.mark.parametrize(
    "options",
    [
        *({"guest_url": each} for each in (7, "ftp://a", "https://a/party", "https://", "a b", "a:x", "u@a")),
        *({"guest_proxy": each} for each in (7, "nginx", ["10.0.0.1", None])),
    ],
    ids=repr,
)
async def test_a_wrong_option_is_reported_with_its_value(wifi, options):
    with pytest.raises(UsageError, match=rf"{next(iter(options))} must be .*, got "):
        await wifi.screen("TV", **options)


async def test_only_the_configured_name_is_accepted_in_addition(wifi):
    code = code_of(await wifi.screen("TV", **PUBLIC))
    hosts = ("party.example.org", "PARTY.example.org:443", "10.0.0.1", "example.org", "a.party.example.org")
    assert [await hello(wifi, code, host=each) for each in hosts] == [200, 200, 200, 421, 421]


async def test_https_addresses_are_listed_apart_and_a_resume_keeps_the_port(wifi):
    screen = await wifi.screen("TV", guest_port=9000, **PUBLIC)
    screen.url = f"http://10.0.0.1:9000/{code_of(screen)}"
    ann = await wifi.guest(screen, "Ann")
    assert (ann.state["members"], ann.state["secure_members"]) == (["10.0.0.1:9000"], ["party.example.org"])
    await screen.room.start()
    await screen.crash()
    assert ":9000/" in (await wifi.screen("TV", saved_rooms(Parlor)[0])).url


@pytest.mark.parametrize("stranger", ["203.0.113.7", "203.0.113.7:{}", "2001:db8:0:{}::1"])
async def test_a_strangers_wrong_codes_lock_no_one_out(wifi, stranger):
    code = code_of(await wifi.screen("TV", **PUBLIC))
    statuses = [
        await hello(wifi, "wrong", forwarded=f"198.51.100.{number}, {stranger.format(number % 99)}, {PROXY}")
        for number in range(150)
    ]
    assert statuses.count(403) == LIMITS["guess"][1]
    assert await hello(wifi, code, forwarded="198.51.100.1") == 200


async def test_many_strangers_cannot_lock_out_the_phones_at_home(wifi):
    code = code_of(await wifi.screen("TV", **PUBLIC))
    statuses = [await hello(wifi, "wrong", forwarded=f"198.51.100.{number}") for number in range(150)]
    assert statuses[-1] == 429
    assert await hello(wifi, code, peer="10.0.1.1") == 200


async def test_a_forwarded_address_counts_only_from_a_configured_proxy(wifi, caplog):
    await wifi.screen("TV", guest_url=PUBLIC["guest_url"])
    statuses = [await hello(wifi, "wrong", forwarded=f"198.51.100.{number}") for number in range(30)]
    assert statuses.count(403) == LIMITS["guess"][1]
    assert [f"behind {PROXY}" in each.message for each in caplog.records] == [True]


async def test_a_proxy_may_hold_more_connections_than_a_phone_but_not_all(wifi):
    code = code_of(await wifi.screen("TV", **PUBLIC))
    streams = [wifi.connect("http://10.0.0.1:8350", PROXY) for _ in range(ADDRESS_CONNECTIONS_MAX)]
    await trio.sleep(0.1)
    assert await hello(wifi, code) == 200
    streams += [wifi.connect("http://10.0.0.1:8350", PROXY) for _ in range(2 * ADDRESS_CONNECTIONS_MAX)]
    await trio.sleep(0.1)
    assert [await hello(wifi, code, peer=each) for each in (PROXY, "10.0.1.1")] == [503, 200]


async def test_a_flood_through_the_proxy_does_not_tie_up_its_connections(wifi):
    code = code_of(await wifi.screen("TV", **PUBLIC))
    async with trio.open_nursery() as nursery:
        for _ in range(1000):
            nursery.start_soon(lambda: hello(wifi, "wrong", forwarded="203.0.113.7"))
            await trio.sleep(0.0005)
        assert await hello(wifi, code, forwarded="198.51.100.1") == 200


async def test_the_screen_says_why_there_is_no_address_until_the_network_is_back(wifi, monkeypatch, capsys):
    monkeypatch.setattr(server, "lan_ips", lambda: ["127.0.0.1"])
    screen = await wifi.screen("TV", guest_bind="::")
    await trio.sleep(2)
    assert "network" in screen.room.url_problem
    assert screen.room.url_problem in capsys.readouterr().err
    assert ("::0", 8350) not in wifi.listeners
    monkeypatch.setattr(server, "lan_ips", lambda: ["2001:db8::2"])
    monkeypatch.setattr(server, "lan_problem", lambda ip: "")
    await trio.sleep(5)
    assert (screen.room.url_problem, screen.room.url.split("/")[2]) == ("", "[2001:db8::2]:8350")
    assert ("::0", 8350) in wifi.listeners


async def open_two_screens(wifi, monkeypatch):
    """Return two screens, and the list of the second one's IP addresses, which the test can change."""
    ips = ["10.0.0.2"]
    monkeypatch.setattr(server, "lan_ips", ips.copy)
    monkeypatch.setattr(server, "lan_problem", lambda ip: "" if ip.startswith("10.") else "No Wi-Fi.")
    first = await wifi.screen("TV1")
    second = await wifi.screen("TV2", first.room.ticket, guest_bind="::")
    await trio.sleep(3)  # the members become voters
    return first, second, ips


@pytest.mark.parametrize("offline_ip", ["127.0.0.1", "169.254.0.7"])
async def test_phones_keep_a_laptops_address_until_it_has_another_that_works(wifi, monkeypatch, offline_ip):
    first, _, ips = await open_two_screens(wifi, monkeypatch)
    ann = await wifi.guest(first, "Ann")
    ips[0] = offline_ip
    await trio.sleep(5)
    assert "10.0.0.2:8350" in (await ann.look())["members"]
    ips[0] = "10.0.0.9"
    await trio.sleep(5)
    assert (await ann.look())["members"] == ["10.0.0.1:8350", "10.0.0.9:8350"]


async def test_a_new_address_is_shown_during_a_pause_and_announced_as_soon_as_it_ends(wifi, monkeypatch):
    first, second, ips = await open_two_screens(wifi, monkeypatch)
    ann = await wifi.guest(first, "Ann")
    first.turn_wifi_off()
    for ip in ("127.0.0.1", "10.0.0.9"):
        ips[0] = ip
        await trio.sleep(5)
        assert second.room.url.startswith(f"http://{ip}:")
    assert second.room.url_problem == ""

    first.turn_wifi_on()
    await second.until(lambda room: not room.is_paused)
    await trio.sleep(1)
    assert "10.0.0.9:8350" in (await ann.look())["members"]
