"""Only a token or an owner at a computer gives a phone a guest's seat, and with it the guest's secrets."""

import re

import pytest
import trio

from failover.rooms import InvalidMove, SeatMoved, SeatRequested, saved_rooms
from failover.rooms.host import guest_presence
from failover.rooms.host.claims import CLAIMS_MAX, FORMER_PHONES_MAX
from failover.rooms.player.requests import send_command
from failover.rooms.protocol import commands
from tests.integration.rooms.support.phones import Parlor


@pytest.fixture
async def table(wifi):
    """A screen, and a match between Ann and Bob."""
    screen = await wifi.screen("TV")
    guests = [await wifi.guest(screen, name) for name in ("Ann", "Bob")]
    await screen.room.start()
    return screen, *guests


def requests(laptop):
    laptop.seen()
    return laptop.room.seat_requests


async def hand_over(wifi, screen, name="Ann"):
    phone = wifi.phone(screen)
    await phone.join(name)
    await screen.room.approve(*requests(screen))
    return phone


async def status(phone):
    return (await phone.poll(wait=False))["status"]


@pytest.mark.parametrize(
    ("name", "wait_s"),
    [
        ("Ann", 50),
        pytest.param("Ann", 660, marks=pytest.mark.long),
        (" ANN", 10),
        ("Ann\u200b", 10),
        ("\u200fAnn\ufe0f", 10),
    ],
)
async def test_neither_a_name_nor_an_address_nor_any_wait_gives_a_phone_the_seat(
    wifi, table, name, wait_s, monkeypatch
):
    monkeypatch.setattr(Parlor, "guest_away_s", 20)
    screen, ann, bob = table
    ann.is_locked = bob.is_locked = True
    await trio.sleep(wait_s)
    other = wifi.phone(screen, ann.ip)
    with trio.fail_after(0.5):
        response = await other.join(name)
    assert response["status"] == 409
    assert f"seat back: show request {response['seat_request']} at TV's computer" in response["error"]
    assert (await other.poll())["seat_request"] == response["seat_request"]
    assert (await other.move("whisper"))["status"] == 410
    assert b"hand of" not in other.received
    assert (await ann.look())["view"]["hand"] == "hand of Ann"


async def test_an_approval_moves_the_seat_and_everyone_is_told(wifi, table):
    screen, ann, bob = table
    await ann.move("whisper")
    borrowed = wifi.phone(screen)
    number = (await borrowed.join("ann"))["seat_request"]
    (request,) = screen.seen(SeatRequested)
    assert (request.name, request.number, request.is_connected) == ("Ann", number, True)
    await screen.room.approve(request)
    assert screen.seen(SeatMoved) == [SeatMoved("Ann")]
    assert (await bob.poll())["announcements"] == ["Ann's seat has moved to another phone."]
    assert (await borrowed.poll())["announcements"] == ["Your seat has moved to this phone."]
    assert (borrowed.state["view"]["hand"], borrowed.events) == ("hand of Ann", [])
    refusal = await ann.move("say", word="x")
    assert (refusal["status"], refusal["former_name"]) == (410, "Ann")


async def test_the_old_token_takes_the_seat_back_even_after_a_kick_and_its_calls_still_run_once(wifi, table):
    screen, ann, bob = table
    await ann.move("say", word="one")
    await ann.move("say", word="two")
    impostor = await hand_over(wifi, screen)
    await impostor.move("say", word="three")
    await screen.room.kick("Bob")
    assert (await ann.join("Ann"))["status"] == 200
    assert (await ann.repeat("say", word="two"))["rejected"] is None
    assert (await ann.look())["view"]["words"] == ["one", "two", "three"]
    refusal = await impostor.poll()
    assert refusal["has_seat_moved"] and "former_name" not in refusal
    ann.event = 0
    assert (await ann.poll(wait=False))["events"] == []
    assert (await impostor.join("Ann"))["status"] == 403
    assert await status(bob) == 410


async def test_the_first_phone_can_take_the_seat_back_after_any_number_of_approvals(wifi, table):
    screen, ann, _ = table
    phones = [await hand_over(wifi, screen) for _ in range(2 * FORMER_PHONES_MAX)]
    assert len(screen.room._link.member.state.room.former_phones) == FORMER_PHONES_MAX
    assert (await phones[-2].join("Ann"))["status"] == 200
    assert (await ann.join("Ann"))["status"] == 200
    assert (await phones[-2].join("Ann"))["status"] == 409


async def test_a_second_approval_shuts_out_an_impostor_and_repeats_no_call(wifi, table):
    screen, _, _ = table
    impostor = await hand_over(wifi, screen)
    borrowed = await hand_over(wifi, screen)
    await borrowed.move("say", word="one")
    await borrowed.move("say", word="two")
    await impostor.join("Ann")
    await borrowed.join("Ann")
    await screen.room.approve(*requests(screen))
    assert (await impostor.join("Ann"))["status"] == 409
    await borrowed.repeat("say", word="two")
    assert (await borrowed.look())["view"]["words"] == ["one", "two"]


async def test_a_guest_who_is_the_owner_only_while_a_phone_is_dark_cannot_empty_its_seat(wifi, table, monkeypatch):
    monkeypatch.setattr(Parlor, "guest_away_s", 20)
    screen, ann, bob = table
    ann.is_locked = True
    await trio.sleep(10)
    state = await bob.look()
    assert state["player"]["is_owner"]
    assert "While Ann is away" in (await bob.call("kick", player=state["players"][0]["id"]))["rejected"]
    await trio.sleep(Parlor.guest_away_s)
    assert (await bob.call("kick", player=state["players"][0]["id"]))["rejected"] is None
    await screen.until(lambda room: room.players[0].has_left)


async def test_requests_for_one_seat_do_not_block_another_and_a_kick_ends_them(wifi, table):
    screen, _, _ = table
    for _ in range(5 * CLAIMS_MAX):
        await wifi.phone(screen).join("Ann")
    assert "seat_request" in await wifi.phone(screen).join("Bob")
    await screen.room.kick("Bob")
    assert requests(screen) == ()


async def test_an_approval_reaches_only_the_phone_that_shows_its_number(wifi, table):
    screen, _, _ = table
    impostor, borrowed = wifi.phone(screen), wifi.phone(screen)
    await impostor.join("Ann")
    number = (await borrowed.join("Ann"))["seat_request"]
    assert (await borrowed.join("Ann"))["seat_request"] == number
    wrong, right = requests(screen)
    assert wrong.number != right.number == number
    await screen.room.approve(right)
    await screen.room.decline(wrong)
    assert (await status(borrowed), await status(impostor)) == (200, 410)
    assert "seat_request" not in await impostor.poll()
    with pytest.raises(InvalidMove, match="no longer asking"):
        await screen.room.approve(wrong)


async def test_a_guest_cannot_approve_even_as_the_owner_and_neither_can_a_computer_that_is_no_owner(wifi):
    screen = await wifi.screen("TV")
    ann = await wifi.guest(screen, "Ann")
    ada, ben = [await wifi.screen(name, screen.room.ticket, plays=True) for name in ("Ada", "Ben")]
    assert (await wifi.phone(screen).join("Ben"))["error"] == "Another player has that name."
    second_tab = wifi.phone(screen)
    await second_tab.join("Ann")
    await trio.sleep(1)
    (request,) = requests(ada)
    assert requests(ben) == ()
    with pytest.raises(InvalidMove, match="owner"):
        await ben.room.approve(request)
    assert (await ann.look())["player"]["is_owner"]
    member = screen.room._link.member
    caller = commands.Caller(member.state.room.guests[ada.room.players[0].id].token_hash, "", 0.0)
    await send_command(member, commands.GuestCall(caller, 1, "", commands.AnswerClaim(request.id, True)))
    assert await status(second_tab) == 410


async def test_a_request_ends_when_its_phone_takes_another_name_or_after_a_while(wifi, monkeypatch):
    monkeypatch.setattr(guest_presence, "CLAIM_S", 20)
    screen = await wifi.screen("TV")
    await wifi.guest(screen, "Sam")
    other = wifi.phone(screen)
    await other.join("Sam")
    assert (await other.join("Sam B"))["status"] == 200
    assert requests(screen) == ()
    responses = [await wifi.phone(screen).join("Sam") for _ in range(CLAIMS_MAX + 1)]
    assert "Too many phones" in responses[-1]["error"]
    assert len({each.number for each in requests(screen)}) == CLAIMS_MAX
    await trio.sleep(guest_presence.CLAIM_S + 1)
    assert requests(screen) == ()


async def test_a_request_and_the_right_to_take_a_seat_back_survive_a_crash(wifi, table):
    screen, ann, _ = table
    await hand_over(wifi, screen)
    borrowed = wifi.phone(screen)
    await borrowed.join("Bob")
    await screen.crash()
    resumed = await wifi.screen("TV", saved_rooms(Parlor)[0])
    await resumed.room.approve(*requests(resumed))
    await ann.join("Ann")
    assert [(await each.look())["view"]["hand"] for each in (ann, borrowed)] == ["hand of Ann", "hand of Bob"]


async def test_an_unchanged_program_approves_on_a_page_that_only_its_computer_can_use(wifi, capsys):
    async def http(url, head):
        async with wifi.connect(url, "127.0.0.1") as stream:
            await stream.send_all(f"{head}\r\nConnection: close\r\n\r\n".encode())
            return b"".join([chunk async for chunk in stream]).decode()

    screen = await wifi.screen("TV")
    await wifi.guest(screen, "<b>Ann")
    borrowed = wifi.phone(screen)
    error = (await borrowed.join("<b>Ann"))["error"]
    url = re.search(r"open (http://127.0.0.1:\d+) on this computer", capsys.readouterr().err)[1]
    assert url in error
    host = f"Host: {url.removeprefix('http://')}"
    page = await http(url, f"GET / HTTP/1.1\r\n{host}")
    assert "&lt;b&gt;Ann" in page and "<b>Ann" not in page
    approve = f"POST {re.search('/approve/[0-9a-f]+', page)[0]} HTTP/1.1\r\n"
    await http(screen.url, f"{approve}{host}\r\nOrigin: {url}")  # as through a tunnel to the guests' port
    await http(url, f"{approve}{host}\r\nOrigin: http://10.0.0.1:8350")
    await http(url, f"{approve}Host: evil.example\r\nOrigin: http://evil.example")
    await http(url, f"{approve.replace('POST', 'GET')}{host}\r\nOrigin: {url}")
    assert await status(borrowed) == 410
    assert "The seat has moved" in await http(url, f"{approve}{host}\r\nOrigin: {url}")
    assert await status(borrowed) == 200


async def test_a_name_keeps_a_regional_flag_and_loses_its_direction_marks(wifi):
    scotland = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
    phone = await wifi.guest(await wifi.screen("TV"), f"\u200fIsla {scotland}\U000e0041")
    assert phone.state["player"]["name"] == f"Isla {scotland}?"
