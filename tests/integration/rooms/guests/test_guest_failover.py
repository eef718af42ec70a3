"""A guest's moves count once, and the guest keeps the seat, whichever member fails."""

import random

import pytest
import trio

from failover.rooms import saved_rooms
from failover.rooms.guests.gateway import MOVES_LOST, MOVES_MISSING
from failover.rooms.host.guest_presence import ABSENT_S
from tests.integration.rooms.support.phones import Parlor
from tests.support.tiers import long


async def match(wifi, count, names=("Ann", "Bob")):
    screens = await wifi.screens(count)
    guests = [await wifi.guest(screens[0], name) for name in names]
    await screens[0].room.start()
    return screens, guests


def seen_by(laptop):
    laptop.seen()
    return laptop.room.view


async def test_a_retry_through_another_member_gets_the_first_reply_after_the_host_has_crashed(wifi):
    (first, second, _), (ann, _) = await match(wifi, 3)
    assert (await ann.move("say", word="one"))["value"] == 1
    assert (await ann.move("say", word="two"))["value"] == 2
    await first.crash()
    ann.laptop = second
    await second.until(lambda room: not room.is_paused)
    assert (await ann.repeat("say", word="two"))["value"] == 2
    assert (await ann.look())["view"]["words"] == ann.events == ["one", "two"]


async def test_a_late_copy_of_a_rejected_or_overtaken_call_is_never_run(wifi):
    _, (ann, bob) = await match(wifi, 1)
    assert (await ann.move("say", word="second"))["rejected"] == "Not that word."
    await bob.move("say", word="first")
    assert (await ann.repeat("say", word="second"))["rejected"] == "Not that word."
    await ann.call("move", number=5, move="say", match=1, arguments={"word": "fifth"})
    late = await ann.call("move", number=4, move="say", match=1, arguments={"word": "fourth"})
    assert (late["status"], late["number"]) == (409, 5)
    assert (await ann.look())["view"]["words"] == ["first", "fifth"]


async def test_two_tabs_that_use_the_same_number_do_not_get_each_others_reply(wifi):
    _, (ann, _) = await match(wifi, 1)
    call = {"number": 1, "move": "say", "match": 1}
    assert (await ann.call("move", id="left", arguments={"word": "a"}, **call))["value"] == 1
    assert (await ann.call("move", id="right", arguments={"word": "b"}, **call))["status"] == 409


async def test_a_repeated_join_takes_one_seat(wifi):
    first, second = await wifi.screens(2)
    ann = wifi.phone(first)
    twin = wifi.phone(second)
    twin.token = ann.token

    async def join(phone):
        assert (await phone.join("Ann"))["status"] == 200

    async with trio.open_nursery() as nursery:
        nursery.start_soon(join, ann)
        nursery.start_soon(join, twin)
    assert [each["name"] for each in (await ann.look())["players"]] == ["Ann"]


@pytest.mark.parametrize("seed", [0, *long(*range(1, 40))])
async def test_every_move_counts_once_while_members_crash_and_return(wifi, seed):
    screens, guests = await match(wifi, 3, ("Ann", "Bob", "Cat"))
    rng, ticket, is_over = random.Random(seed), screens[0].room.ticket, False
    sent = {guest: [] for guest in guests}

    async def play(guest):
        while not is_over:
            sent[guest].append(word := f"{guest.token[-1]}.{len(sent[guest])}")
            guest.number += 1
            response = {}
            while response.get("status") != 200:
                guest.laptop = rng.choice(screens)
                with trio.move_on_after(rng.choice((0.002, 0.01, 4))):  # give up with the call in flight
                    response = await guest.repeat("say", word=word)
                await trio.sleep(0.05)
            before = guest.revision
            guest.laptop = rng.choice(screens)
            assert (await guest.poll(wait=False)).get("revision", before) >= before
            assert guest.state["seat"] == guests.index(guest)
            await trio.sleep(rng.uniform(0, 0.5))

    async with trio.open_nursery() as nursery:
        for guest in guests:
            nursery.start_soon(play, guest)
        for _ in range(3):
            await trio.sleep(rng.uniform(0, 1))
            victim = next((at for at, each in enumerate(screens) if each.room.is_host and rng.random() < 0.7), 1)
            await screens[victim].crash()
            await trio.sleep(rng.uniform(0, 3))
            screens[victim] = await wifi.screen(f"TV{victim + 1}", ticket)
            await screens[victim].until(lambda room: room.failures_survived)
        is_over = True
    for guest in guests:
        guest.laptop = screens[0]
        words = (await guest.look())["view"]["words"]
        assert [each for each in words if each[0] == guest.token[-1]] == sent[guest]
        assert guest.events == words


async def test_a_member_that_is_cut_off_never_shows_an_older_view(wifi):
    (_, second, _), (ann, _) = await match(wifi, 3)
    await ann.look()
    wifi.party.air.lose(second.transport.address)
    await ann.move("say", word="one")
    await ann.look()
    ann.laptop = second
    assert (await ann.poll())["status"] == 503
    await second.until(lambda room: room.is_paused)
    assert (await ann.post("ping"))["is_paused"]
    response = await ann.poll()
    assert response["interruption"] and response["revision"] == ann.revision and "state" not in response


async def test_a_guest_learns_why_the_game_is_interrupted(wifi):
    laptops, guests = await match(wifi, 2)
    first, second = (each.room._link.name for each in laptops)

    async def interruptions():
        await trio.sleep(10)
        return [(await guest.poll())["interruption"] for guest in guests]

    for guest, laptop in zip(guests, laptops, strict=True):
        guest.laptop = laptop
    assert await interruptions() == ["", ""]
    laptops[0].turn_wifi_off()
    assert await interruptions() == [
        f"The game is paused: {first}'s computer is offline. Check its Wi-Fi or network cable.",
        f"The game is paused: waiting for {first} to reconnect.",
    ]
    for guest in guests:
        await guest.laptop.room.continue_alone()
        await guest.move("say", word="one")
    laptops[0].turn_wifi_on()
    assert (await interruptions())[0].startswith(f"The game has split: {second} continued separately.")


async def test_a_guest_learns_whose_disk_is_full(wifi):
    laptops, (ann, _) = await match(wifi, 2)
    laptops[1].disk.fill()
    assert (await ann.move("say", word="one"))["status"] == 503
    for ann.laptop in laptops:
        assert "the disk of TV2's computer is full" in (await ann.poll())["interruption"]


async def test_a_guest_learns_through_any_member_that_a_rejoin_has_discarded_its_move(wifi):
    laptops, guests = await match(wifi, 2)
    await trio.sleep(2)
    laptops[0].turn_wifi_off()
    await trio.sleep(3)
    for guest, laptop in zip(guests, laptops, strict=True):
        guest.laptop = laptop
        await laptop.room.continue_alone()
        await guest.move("say", word="one")
    laptops[0].turn_wifi_on()
    await laptops[0].until(lambda room: room.is_split)
    guests[0].laptop = laptops[1]
    assert (await guests[0].post("poll", confirmed=guests[0].number))["announcements"] == [MOVES_MISSING]
    guests[0].laptop = laptops[0]
    await laptops[0].room.rejoin()
    await trio.sleep(5)
    for guest, expected in zip(guests, ([MOVES_LOST], []), strict=True):
        confirmed = guest.number
        await guest.call("move", move="say", match=1, arguments={"word": "two"}, confirmed=confirmed)
        for guest.laptop in laptops:
            assert (await guest.post("poll", confirmed=confirmed))["announcements"] == expected
        assert (await guest.repeat("say", word="two"))["rejected"] is None


async def test_a_member_reports_that_it_has_another_copy_than_the_one_that_a_guest_has_seen(wifi):
    laptops, (ann, _) = await match(wifi, 2)
    await trio.sleep(2)
    shared = (await ann.poll(wait=False))["basis"]
    laptops[0].turn_wifi_off()
    await trio.sleep(3)
    for laptop in laptops:
        await laptop.room.continue_alone()
    await ann.move("say", word="one")
    own = (await ann.poll(wait=False))["basis"]
    for ann.laptop, is_other in zip(laptops, (False, True), strict=True):
        assert not (await ann.post("ping", basis=shared))["is_other_copy"]
        assert (await ann.post("ping", basis=own))["is_other_copy"] is is_other
    assert (await ann.call("move", move="say", match=1, arguments={"word": "two"}, basis=own))["is_other_copy"]


async def test_a_guest_whose_seat_is_in_another_copy_is_turned_away_only_once_the_split_has_ended(wifi):
    laptops, (ann, _) = await match(wifi, 2)
    home, other = laptops
    await trio.sleep(2)
    home.turn_wifi_off()
    await trio.sleep(3)
    for laptop in laptops:
        await laptop.room.continue_alone()
    await ann.move("say", word="one")
    basis = (await ann.poll(wait=False))["basis"]
    await other.until(lambda room: room.is_owner)
    await other.room.kick("Ann")
    ann.laptop = other
    assert (await ann.post("poll", basis=basis))["status"] == 503
    assert (await ann.call("ready", basis=basis))["is_other_copy"]
    home.turn_wifi_on()
    for laptop in laptops:
        await laptop.until(lambda room: room.is_split)
    assert (await ann.post("poll", basis=basis))["status"] == 503
    await home.room.rejoin()
    await trio.sleep(5)
    assert (await ann.post("poll", basis=basis))["status"] == 410


async def test_losing_a_member_disconnects_no_guest_but_locking_a_phone_does(wifi):
    (first, second, _), (ann, bob) = await match(wifi, 3)
    await first.crash()
    await trio.sleep(2)
    ann.laptop = bob.laptop = second
    await trio.sleep(3 * ABSENT_S)
    assert seen_by(second)["hooks"] == []
    bob.is_locked = True
    await trio.sleep(ABSENT_S + 2)
    assert seen_by(second)["hooks"] == ["Bob disconnected"]
    bob.is_locked = False
    await trio.sleep(3)
    assert seen_by(second)["hooks"] == ["Bob disconnected", "Bob reconnected"]


async def test_a_move_from_a_locked_phone_follows_its_reconnect_and_idle_guests_write_nothing(wifi):
    (screen,), (_, bob) = await match(wifi, 1)
    bob.is_locked = True
    await screen.until(lambda room: room.view["hooks"])
    await bob.move("say", word="back")
    bob.is_locked = False
    assert seen_by(screen)["hooks"] == ["Bob disconnected", "Bob reconnected"]
    await trio.sleep(1)
    index = screen.room._link.member.state.index
    await trio.sleep(30)
    assert screen.room._link.member.state.index == index


@pytest.mark.parametrize("stop", ["close", "crash"])
async def test_the_only_screen_resumes_on_its_port_with_the_same_guests(wifi, stop):
    await wifi._listen("10.0.0.1", 8350)  # another program has the first port, but only for now
    (screen,), (ann, _) = await match(wifi, 1)
    assert screen.room.failures_survived == 0
    await ann.move("say", word="one")
    await getattr(screen, stop)()
    wifi.listeners.clear()
    resumed = await wifi.screen("TV1", saved_rooms(Parlor)[0])
    assert resumed.url == screen.url and ":8351/" in resumed.url
    assert (await ann.repeat("say", word="one"))["value"] == 1
    await trio.sleep(2 * ABSENT_S)
    assert seen_by(resumed) == {"words": ["one"], "hooks": []}


async def test_a_phone_is_told_when_its_address_now_serves_another_room(wifi):
    screen = await wifi.screen("TV1")
    ann = await wifi.guest(screen, "Ann")
    room = (await ann.post("ping"))["room"]
    await screen.close()
    await wifi.screen("TV1")
    assert (await ann.post("poll", room=room))["status"] == 421
