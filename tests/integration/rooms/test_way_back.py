"""The live game's code or ticket gets a player in, with their seat if they have one, or gives the true reason."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

from failover import NotAdmitted, Settings, StorageFailed, Timing, Unreachable
from failover.messages import Standing
from failover.net.secrets import KNOWN_KEY, SECRETS_MAX
from failover.net.tickets import Ticket
from failover.node.bootstrap import archives, startup
from failover.node.recovery.forks.standings import Standings
from failover.node.recovery.pauses.continuation import Continuation
from failover.rooms import InvalidMove, MoveRejected, MovesDiscarded, Paused, RoomClosed, Split, saved_rooms
from failover.rooms.player.connectivity import SEARCH_S
from failover.rooms.session import departure
from failover.state.log_records import RemoveMember
from tests.support.memory_lan import MemoryLanSockets
from tests.support.relay import Relay
from tests.support.tiers import grid, long, long_except
from tests.support.world import AirTransport
from tests.unit.rooms.support.games import Diary, OpenDiary

TWO = ("Ada", "Ben")


class Evening(OpenDiary):
    max_players = 16
    continue_after_s = 5


def moves(laptop):
    laptop.seen()
    lines = laptop.room.view.lines if laptop.room.view else ()
    return [line.partition(": ")[2] for line in lines if ": " in line]


def notices(laptop):
    return " ".join(map(str, laptop.seen(MoveRejected, RoomClosed)))


def saved(name, **options):
    return [each for each in saved_rooms(Evening, **options) if each.name == name]


def secrets(laptop):
    return laptop.room._link.member._parts.startup.peers.secrets


async def come_and_go(party, invitation, times=SECRETS_MAX + 1):
    for _ in range(times):
        visitor = await party.open(Evening, "Visitor", invitation)
        visitor.room.leave()
        await visitor.close()
        await trio.sleep(1)


async def replace_with(party, old, name):
    """Let a newcomer take over the game from its only connected player, and make a move."""
    new = await party.open(Evening, name, old.room.ticket)
    await trio.sleep(3)
    await old.close()
    await new.room.send(Diary.write, name)
    await trio.sleep(3)
    return new


async def go_offline(laptop, other):
    laptop.turn_wifi_off()
    await other.room.send(Diary.write, "alone")


async def play_offline(laptop):
    await laptop.room.continue_alone()
    await laptop.room.send(Diary.write, "offline")


# --- a player who knows nobody who is left ---


@pytest.mark.parametrize(
    ("way", "has_forked"),
    grid(["code", "ticket", "saved"], [False, True], in_ci=[("code", True), ("saved", False)]),
)
async def test_a_player_who_knows_no_remaining_player_gets_the_seat_back(party, way, has_forked):
    ada, ben = await party.match(Evening, TWO)
    if has_forked:
        await go_offline(ada, ben)
    await ada.close()
    cyn = await replace_with(party, ben, "Cyn")
    target = saved("Ada")[0] if way == "saved" else getattr(cyn.room, way)
    ada = await party.open(Evening, "Ada", target)
    await ada.until(lambda room: "Cyn" in moves(ada))
    assert (ada.room.seat, ada.seen(Split, MovesDiscarded, MoveRejected)) == (0, [])


@pytest.mark.parametrize("has_continued", [*long(False), True])
async def test_an_open_room_finds_the_live_game_by_itself(party, monkeypatch, has_continued):
    ada, ben = await party.match(Evening, TWO)
    await go_offline(ada, ben)
    if has_continued:
        await ada.room.continue_alone()
    monkeypatch.setattr(party.lan, "open", no_lan)
    cyn = await replace_with(party, ben, "Cyn")
    ada.turn_wifi_on()
    await ada.until(lambda room: "Cyn" in moves(ada))
    assert (ada.room.seat, ada.seen(Split), cyn.seen(Split)) == (0, [], [])


def no_lan(bind, *, hears_calls):
    raise Unreachable("there is no LAN")


@pytest.mark.parametrize("way", ["code", *long("ticket")])
async def test_typing_a_code_is_not_consent_to_lose_moves(party, way):
    ada, ben = await party.match(Evening, TWO)
    await go_offline(ada, ben)
    await play_offline(ada)
    await ada.close()
    cyn = await replace_with(party, ben, "Cyn")
    ada = await party.open(Evening, "Ada", getattr(cyn.room, way))
    await trio.sleep(60)
    assert (moves(ada), ada.seen(Split)) == (["offline"], [Split(("Cyn",))])
    await ada.room.rejoin()
    await ada.until(lambda room: moves(ada) == ["alone", "Cyn"])
    assert ada.room.seat == 0 and ada.seen(MovesDiscarded) and saved("Ada", given_up=True)


async def test_a_game_that_cannot_be_verified_is_joined_only_with_consent(party):
    ada, ben = await party.match(Evening, TWO)
    await ada.close()
    await come_and_go(party, ben.room.ticket)
    cyn = await replace_with(party, ben, "Cyn")
    ada = await party.open(Evening, "Ada", saved("Ada")[0])
    await ada.until(lambda room: "enter the code" in str(room.pause))
    await ada.close()
    ada = await party.open(Evening, "Ada", cyn.room.code)
    await ada.until(lambda room: room.is_split)
    assert "cannot verify" in str(ada.seen(Split)[-1])
    await ada.room.rejoin()
    await ada.until(lambda room: moves(ada) == ["Cyn"])
    assert (ada.room.seat, notices(ada)) == (0, "") and saved("Ada", given_up=True)

    await trio.sleep(3)  # from now on, the two vouch for each other
    await cyn.close()
    await come_and_go(party, ada.room.ticket)
    cyn = await party.open(Evening, "Cyn", saved("Cyn")[0])
    await cyn.until(lambda room: moves(cyn) == ["Cyn"])


@pytest.mark.parametrize("has_older_library", [False, True])
async def test_a_player_learns_that_the_typed_game_is_paused_and_joins_it_afterward(
    party, monkeypatch, has_older_library
):
    reason = "Cyn has a newer copy of the game. Ask Cyn to continue"
    if has_older_library:
        monkeypatch.setattr(Continuation, "on_inquiry", lambda *_: None)
        reason = "Cyn's game, to which the code leads, is waiting"
    ada, ben = await party.match(Evening, TWO)
    await go_offline(ada, ben)
    await ada.close()
    cyn = await replace_with(party, ben, "Cyn")
    dev = await party.open(Evening, "Dev", cyn.room.ticket)
    await trio.sleep(3)
    dev.turn_wifi_off()
    await cyn.until(lambda room: room.prompt and room.prompt.find("wait"))
    await cyn.room.prompt.find("wait").choose()
    ada = await party.open(Evening, "Ada", cyn.room.ticket)
    await ada.until(lambda room: reason in str(room.pause))
    dev.turn_wifi_on()
    await ada.until(lambda room: "Cyn" in moves(ada))


async def test_a_copy_that_runs_alone_repeats_the_lookup_of_a_typed_code(party, monkeypatch):
    ada, ben = await party.match(Evening, TWO)
    await go_offline(ada, ben)
    await play_offline(ada)
    await ada.close()
    cyn = await replace_with(party, ben, "Cyn")
    with monkeypatch.context() as patch:
        patch.setattr(MemoryLanSockets, "call", lambda *_: None)
        ada = await party.open(Evening, "Ada", cyn.room.code)
        await trio.sleep(10)
    await ada.until(lambda room: room.is_split)


async def test_a_player_who_missed_a_kick_and_many_departures_needs_no_code(party):
    ada, ben, _ = await party.match(Evening)
    await ben.close()
    await ada.room.kick("Cyn")
    await come_and_go(party, ada.room.ticket)
    ben = await party.open(Evening, "Ben", saved("Ben")[0])
    await ben.until(lambda room: room.seat == 1 and not room.is_paused)


@pytest.mark.parametrize("way", ["code", "ticket"])
async def test_a_saved_room_does_not_wait_for_an_answer(party, way):
    ada, ben = await party.match(Evening, TWO)
    target = getattr(ben.room, way)
    await ben.close()
    await ada.close()
    durations = []
    for each in (saved("Ada")[0], target):
        began = trio.current_time()
        ada = await party.open(Evening, "Ada", each)
        durations.append(trio.current_time() - began)
        await ada.close()
    assert durations[1] < durations[0] + 0.5


async def test_a_paused_copy_lets_the_live_game_answer_their_code_first(party):
    ada, ben = await party.match(Evening, TWO)
    await go_offline(ada, ben)  # only the members' traffic is cut, so Ada still serves the code
    await trio.sleep(5)
    for number in range(6):
        assert moves(await party.open(Evening, f"Guest {number}", ben.room.code)) == ["alone"]


async def test_a_ticket_does_not_name_a_player_who_has_another_copy(party):
    ada, _, cyn = await party.match(Evening)
    await go_offline(cyn, ada)
    await cyn.until(lambda room: room.is_paused)
    await play_offline(cyn)
    cyn.turn_wifi_on()
    await ada.until(lambda room: room.is_split)
    await trio.sleep(1)
    assert cyn.room.player.id not in [each.member for each in Ticket.parse(ada.room.ticket).contacts]


# --- a player who joined after a fork ---


class Trio(Evening):
    max_players = 3


@pytest.mark.parametrize("is_full", [False, *long(True)])
async def test_a_late_joiner_can_follow_her_partner_into_the_other_game(party, is_full):
    ada, ben = await party.match(Trio, TWO)
    await go_offline(ada, ben)
    await play_offline(ada)
    dev = await party.open(Trio, "Dev", ben.room.ticket)
    await dev.room.send(Diary.write, "Dev")
    await trio.sleep(3)
    ada.turn_wifi_on()
    await ben.until(lambda room: room.is_split)
    await trio.sleep(10)
    if is_full:
        await party.open(Trio, "Eve", ada.room.ticket)
    await ben.room.rejoin()
    await dev.until(lambda room: room.is_split)
    await trio.sleep(20)
    assert moves(dev) == ["alone", "Dev"]
    await dev.room.rejoin()
    await dev.until(lambda room: dev.seen(MoveRejected) or moves(dev) == ["offline"])
    if is_full:
        assert "The room is full." in notices(dev) and moves(dev) == ["alone", "Dev"]
    else:
        assert dev.room.seat == 2 and saved("Dev", given_up=True)


# --- kicks ---


class PatientEvening(Evening):
    continue_after_s = None


@pytest.mark.parametrize(
    ("absence", "game"), grid(["closed", "offline"], [Evening, PatientEvening], in_ci=[("offline", Evening)])
)
async def test_a_pause_suggests_the_current_code_if_nothing_else_leads_to_the_game(party, game, absence):
    ada, ben = await party.match(game, TWO)
    old_code = ben.room.code
    await ben.room.send(Diary.write, "Ben")
    if absence == "closed":
        await ben.close()
    else:
        ben.turn_wifi_off()
        await ada.until(lambda room: room.is_paused)
        await ada.room.continue_alone()
    dev = await party.open(game, "Dev", old_code)
    await trio.sleep(3)
    await ada.close()
    await dev.until(lambda room: room.is_owner)
    await dev.room.kick("Ada")
    await trio.sleep(20)

    if absence == "closed":
        ben = await party.open(game, "Ben", old_code)
    else:
        ben.turn_wifi_on()
    await trio.sleep(5)
    assert ben.room.is_paused
    assert not any(each.advice for each in ben.seen(Paused))
    await trio.sleep(15)
    assert "the code that they see" in str(ben.seen(Paused)[-1])
    assert "the code that they see" in ben.room.prompt.text
    assert ben.room.pause.missing == ("Ada",)

    await ben.close()
    ben = await party.open(game, "Ben", dev.room.code)
    await ben.until(lambda room: not room.is_paused and room.phase == "playing")
    await ben.room.send(Diary.write, "back")
    assert (ben.room.seat, moves(ben)) == (1, ["Ben", "back"])


@pytest.mark.long
async def test_a_pause_suggests_no_code_while_the_newer_game_is_connected_but_paused(party):
    ada, ben = await party.match(PatientEvening, TWO)
    await ben.close()
    dev = await party.open(PatientEvening, "Dev", ada.room.code)
    await trio.sleep(3)
    await ada.close()
    eve = await party.open(PatientEvening, "Eve", dev.room.ticket)
    await trio.sleep(3)
    eve.turn_wifi_off()
    await dev.until(lambda room: room.is_paused)
    ben = await party.open(PatientEvening, "Ben", dev.room.code)
    await trio.sleep(2 * SEARCH_S)
    assert [each.advice for each in ben.seen(Paused) if each.advice] == [
        "Dev joined after you and is also waiting. Ask Dev who is missing now."
    ]
    await dev.close()
    await ben.until(lambda room: "the code that they see" in room.prompt.text)


async def test_the_suggestion_is_made_once_and_ends_with_its_pause(party):
    ada, ben = await party.match(PatientEvening, TWO)
    for offline_s in (40, 5):
        ben.turn_wifi_off()
        await trio.sleep(offline_s)
        ben.turn_wifi_on()
        await ada.until(lambda room: not room.is_paused)
        await trio.sleep(5)
    assert [bool(each.advice) for each in ada.seen(Paused)] == [False, True, False]


@pytest.mark.parametrize("departures", [*long(0), SECRETS_MAX + 1])
async def test_a_player_who_was_kicked_after_a_fork_is_told_and_keeps_an_archive(party, departures):
    ada, ben = await party.match(Evening, TWO)
    await ben.room.send(Diary.write, "shared")
    await go_offline(ben, ada)
    await ada.room.kick("Ben")
    await come_and_go(party, ada.room.ticket, departures)
    ben.turn_wifi_on()
    await ben.until(lambda room: room.is_closed)
    assert notices(ben) == "You were removed from the room."
    assert moves(await party.open(Evening, "Ben", saved("Ben", given_up=True)[0])) == ["shared"]


async def test_a_kicked_player_is_told_even_if_his_snapshot_predates_his_own_fork(party):
    settings = Settings(timing=Timing(snapshot_entries=40, kept_entries=2))
    ada = await party.open(PatientEvening, "Ada", settings=settings)
    ben = await party.open(PatientEvening, "Ben", ada.room.code, settings=settings)
    await ada.room.start()
    for _ in range(settings.timing.snapshot_entries):
        await ada.room.send(Diary.write, "shared")
        await trio.sleep(0.1)
    ada.turn_wifi_off()
    for laptop in (ada, ben):
        await laptop.until(lambda room: room.is_paused)
        await laptop.room.continue_alone()
    await ada.room.kick("Ben")
    cyn = await party.open(PatientEvening, "Cyn", ben.room.ticket)
    await ben.room.send(Diary.write, "apart")
    await trio.sleep(3)
    await ben.close()
    await cyn.close()
    ada.turn_wifi_on()
    [room] = [each for each in saved_rooms(PatientEvening) if each.name == "Ben"]
    ben = await party.open(PatientEvening, "Ben", room, settings=settings)
    await ben.until(lambda room: room.prompt and "you were removed from Ada's game" in room.prompt.text)


async def test_a_player_who_was_kicked_before_the_host_restarted_is_told(party):
    ada, ben = await party.match(Evening, TWO)
    code = ada.room.code
    await ben.close()
    await ada.room.kick("Ben")
    await come_and_go(party, ada.room.ticket)
    await ada.close()
    await party.open(Evening, "Ada", code, at=ada.transport.address)
    with pytest.raises(NotAdmitted, match="no longer in this room"):
        await party.open(Evening, "Ben", code)


async def test_a_kick_in_another_copy_ends_no_game_that_has_its_own_moves(party):
    ada, ben = await party.match(Evening, TWO)
    await go_offline(ben, ada)
    await play_offline(ben)
    await ada.room.kick("Ben")
    ben.turn_wifi_on()
    await trio.sleep(60)
    assert notices(ben).count("you were removed from Ada's game.") == 1
    await ben.room.send(Diary.write, "on")
    await ben.close()
    again = await party.open(Evening, "Ben", ada.room.code)
    assert moves(again) == ["alone"] and "as a new player" in notices(again)
    assert again.room.player.id != ben.room.player.id and len(saved("Ben")) == 2


async def test_a_copy_that_is_turned_away_is_kept_even_if_closing_would_delete_it(party, monkeypatch):
    ada, ben = await party.match(Evening, TWO)
    await go_offline(ben, ada)
    await play_offline(ben)
    await ada.room.kick("Ben")
    await ben.until(lambda room: room.is_owner)
    await ben.room.kick("Ada")
    await ben.close()
    [own] = saved("Ben")
    monkeypatch.setattr(departure, "_should_leave", lambda *_, **__: True)  # as after a finished match
    assert moves(await party.open(Evening, "Ben", ada.room.code)) == ["alone"]
    assert own.path.exists()


async def test_a_kick_in_another_copy_does_not_cost_the_seat_in_the_original(party):
    ada, ben, cyn = await party.match(Evening)
    for laptop in (ada, ben, cyn):
        await laptop.close()
    ada = await party.open(Evening, "Ada", saved("Ada")[0], at=ada.transport.address)
    await ada.room.continue_alone()
    await ada.until(lambda room: room.is_owner and room.ticket)
    await ada.room.kick("Ben")
    ben = await party.open(Evening, "Ben", saved("Ben")[0], at=ben.transport.address)
    await ben.until(lambda room: "removed from Ada's game" in str(room.pause))
    await ada.close()
    await party.open(Evening, "Cyn", saved("Cyn")[0], at=cyn.transport.address)
    await ben.until(lambda room: room.seat == 1 and not room.is_paused)


@pytest.mark.parametrize("is_compacted", [False, True])
async def test_a_player_who_is_kicked_while_connected_can_continue_the_archive(party, is_compacted):
    ada, ben, _ = await party.match(Evening)
    await ben.room.send(Diary.write, "mine")
    if is_compacted:  # a snapshot falls between the removal and its notice
        parts = ben.room._link.member._parts
        parts.replica.cluster_info, _ = parts.replica.cluster_info.after(RemoveMember(ben.room.player.id))
        parts.snapshots.take()
        await trio.sleep(0.5)
    await ada.room.kick("Ben")
    await ben.until(lambda room: room.is_closed)
    assert saved("Ben") == []
    ben = await party.open(Evening, "Ben", saved("Ben", given_up=True)[0])
    await ben.room.send(Diary.write, "again")
    assert (moves(ben), ben.room.player.name) == (["mine", "again"], "Ben")


async def test_a_saved_room_that_cannot_be_archived_is_kept(party, monkeypatch, caplog):
    def fail(*arguments):
        raise StorageFailed("the disk is full")

    ada, ben = await party.match(Evening, TWO)
    monkeypatch.setattr(archives, "write_archive", fail)
    await ada.room.kick("Ben")
    await ben.until(lambda room: room.is_closed)
    [kept] = saved("Ben")
    again = await party.open(Evening, "Ben", ada.room.code)
    assert not again.room.is_closed and kept.path.exists() and "the disk is full" in caplog.text


async def test_an_owner_who_has_just_returned_can_kick_the_host(party):
    ada, ben = await party.match(Evening, TWO)
    await ada.close()
    await trio.sleep(2)
    ada = await party.open(Evening, "Ada", ben.room.code)
    await ada.room.kick("Ben")
    await ben.until(lambda room: room.is_closed)
    assert notices(ben) == "You were removed from the room."


async def test_a_double_click_on_kick_is_no_error(party):
    ada, _, _ = await party.match(Evening)
    for reply in [ada.room.kick("Ben"), ada.room.kick("Ben")]:
        await reply


class WithPhones(Evening):
    guests = True


@pytest.mark.parametrize("is_listed", [False, True])
async def test_a_screen_cannot_kick_the_creator_of_a_listed_room(wifi, is_listed):
    ada, ben = await wifi.party.lobby(WithPhones, TWO, listed=is_listed)
    await ada.room.start()
    screen = await wifi.party.open(WithPhones, "TV", ada.room.code, plays=False)
    if is_listed:
        await ada.until(lambda room: room.seat_requests)
        await ada.room.approve(ada.room.seat_requests[0])
    await screen.until(lambda room: room.is_owner)
    await screen.room.kick("Ben")
    await trio.sleep(3)
    await ada.crash()  # the screen continues alone, and so becomes the earliest member
    await screen.until(lambda room: room.is_host)
    if is_listed:
        with pytest.raises(InvalidMove, match="who created this listed room"):
            await screen.room.kick("Ada")
    else:
        await screen.room.kick("Ada")
    assert ben.room.is_closed


async def test_the_creator_is_protected_in_a_room_from_an_older_library(wifi, monkeypatch):
    monkeypatch.setattr("failover.rooms.guests.server.public_id_for", lambda creator: "0123456789abcdef")
    ada = await wifi.party.open(WithPhones, "Ada", listed=True, plays=False)
    for name, plays in (("TV", False), ("Eve", True)):
        stranger = await wifi.party.open(WithPhones, name, ada.room.code, plays=plays)
        if not plays:
            await ada.until(lambda room: room.seat_requests)
            await ada.room.approve(ada.room.seat_requests[0])
        await stranger.until(lambda room: room.is_owner)
        with pytest.raises(InvalidMove, match="who created this listed room"):
            await stranger.room.kick("Ada")
        ada.seen()
        await ada.room.kick(name)


# --- strangers ---


async def forge_room(party, monkeypatch, ticket):
    """Create a room with the cluster id from a ticket."""
    with monkeypatch.context() as patch:
        patch.setattr(startup, "ClusterId", lambda _: Ticket.parse(ticket).cluster)
        return await party.open(Evening, "Eve")


@pytest.mark.parametrize("claim", long_except([Standing.MEMBER, Standing.REMOVED], Standing))
async def test_a_matching_cluster_id_earns_nothing(party, monkeypatch, claim):
    ada, ben = await party.match(Evening, TWO)
    await ada.room.send(Diary.write, "private")
    eve = await forge_room(party, monkeypatch, ada.room.ticket)
    await ada.close()
    await ben.close()
    [original] = saved("Ada")
    with monkeypatch.context() as patch:
        patch.setattr(Standings, "_standing_of", lambda *_: claim)
        fooled = await party.open(Evening, "Ada", eve.room.ticket)
        await trio.sleep(30)
        assert fooled.room.is_split == (claim in (Standing.MEMBER, Standing.UNKNOWN))
        assert ada.room.player.id not in [each.id for each in eve.room._link.member.members]
        await fooled.close()
    await party.open(Evening, "Ben", saved("Ben")[0], at=ben.transport.address)
    ada = await party.open(Evening, "Ada", original)
    await ada.until(lambda room: moves(ada) == ["private"])
    assert not list(original.path.parent.glob("*.archive"))


async def test_a_player_who_joins_a_forged_game_brings_it_no_secret_and_no_other_player(party, monkeypatch):
    ada, ben, cyn = await party.match(Evening)
    eve = await forge_room(party, monkeypatch, ada.room.ticket)
    await come_and_go(party, eve.room.ticket, 1)
    own_secrets = secrets(ada)
    for laptop in (ada, ben, cyn):
        await laptop.close()
    ada = await party.open(Evening, "Ada", eve.room.ticket)
    await ada.until(lambda room: room.is_split)
    await ada.room.rejoin()
    await ada.until(lambda room: room.phase == "lobby" and room.ticket)
    assert not set(secrets(ada)) & set(own_secrets)
    ben = await party.open(Evening, "Ben", ada.room.ticket)
    await ben.until(lambda room: room.is_split)
    assert "cannot verify" in str(ben.seen(Split)[-1])


async def test_a_name_reclaims_no_seat(party):
    ada, ben = await party.match(Evening, TWO)
    await ben.close()
    saved("Ben")[0].delete()
    assert (await party.open(Evening, "Ben", ada.room.code)).room.seat == 2


# --- shared tickets ---


async def test_a_ticket_outlives_departures_and_a_restart_but_not_a_kick(party, monkeypatch):
    ada, ben = await party.match(Evening, TWO)
    ticket = ada.room.ticket
    first = secrets(ada)[0]
    monkeypatch.setattr("failover.rooms.session.arrival.renew_ticket", no_lookup)
    await ben.close()
    await come_and_go(party, ticket)
    assert first.psk not in [each.psk for each in secrets(ada)]
    await ada.close()
    ada = await party.open(Evening, "Ada", saved("Ada")[0], at=ada.transport.address)
    await party.open(Evening, "Cyn", ticket)
    ada.seen()
    await ada.room.kick("Cyn")
    with pytest.raises(Unreachable):
        await party.open(Evening, "Dev", ticket)


async def test_a_visitor_who_leaves_at_once_keeps_no_seat(party, monkeypatch):
    monkeypatch.setattr("failover.rooms.host.server.PRESENCE_POLL_S", 5.0)
    ada = await party.open(Evening, "Ada")
    await come_and_go(party, ada.room.ticket, 1)
    await ada.until(lambda room: len(room.players) == 1)


async def no_lookup(code, **options):
    raise Unreachable("the game is in another home")


async def test_a_ticket_outlives_the_players_that_it_names(party):
    ada = await party.open(Evening, "Ada")
    ticket = ada.room.ticket
    await party.open(Evening, "Ben", ticket)
    await ada.close()
    assert (await party.open(Evening, "Cyn", ticket)).room.seat == 1


async def test_the_invite_for_known_keys_admits_no_stranger(party, monkeypatch):
    monkeypatch.setattr(Ticket, "has_invite", True)  # a stranger would skip the joiner's own check
    ada = await party.open(Evening, "Ada")
    ticket = Ticket.parse(ada.room.ticket)
    forged = replace(ticket, invite_id=KNOWN_KEY.invite_id, invite_secret=KNOWN_KEY.invite_secret)
    with pytest.raises(Unreachable, match="no response"):
        await party.open(Evening, "Eve", forged.text())


# --- through a relay ---


@pytest.fixture
async def relay(party, nursery, monkeypatch):
    """Put every player in a separate home, from which only the relay is reachable."""
    air = party.air
    relay = Relay(SimpleNamespace(air=air, _nursery=nursery))
    carry = air.carry

    def carry_to_or_from_relay(data, source, target):
        if relay.address in (source, target):
            carry(data, source, target)

    monkeypatch.setattr(air, "carry", carry_to_or_from_relay)
    monkeypatch.setattr(MemoryLanSockets, "call", lambda *_: None)
    monkeypatch.setattr("failover.node.discovery.short_codes.UdpTransport", lambda _: air.transport())
    monkeypatch.setattr("failover.node.recovery.forks.game_search.UdpTransport", AirTransport)
    return relay


async def test_a_copy_that_runs_alone_does_not_answer_its_own_lookup_on_the_relay(party, relay):
    ada = await party.open(Evening, "Ada", relay=relay.name)
    ben = await party.open(Evening, "Ben", ada.room.ticket)
    await ada.room.start()
    await trio.sleep(3)
    await go_offline(ada, ben)
    await play_offline(ada)
    await (await replace_with(party, ben, "Dev")).close()
    await ada.close()
    ada = await party.open(Evening, "Ada", saved("Ada")[0])
    cyn = await replace_with(party, ada, "Cyn")  # Cyn and Dev have never met, so only the code connects them
    await cyn.close()
    dev = await party.open(Evening, "Dev", cyn.room.code)  # only the saved room names the relay
    await trio.sleep(30)  # long enough to spend every lookup on its own tickets
    await party.open(Evening, "Cyn", saved("Cyn")[0])
    await dev.until(lambda room: room.is_split)
    await dev.room.rejoin()
    await dev.until(lambda room: moves(dev) == ["offline", "Cyn"])


async def test_a_ticket_whose_players_have_left_is_renewed_on_its_own_relay(party, relay):
    ada = await party.open(Evening, "Ada", relay=relay.name)
    ticket = ada.room.ticket
    await party.open(Evening, "Ben", ticket)
    await ada.close()
    assert (await party.open(Evening, "Cyn", ticket, relay="11.0.0.2")).room.seat == 1


# --- the player's choice of company ---


async def kick_a_player_who_plays_on(party):
    """Return Ada, who has kicked Mal, and Mal, who runs a copy in which the absent Ben still has a seat."""
    ada, ben, mal = await party.match(Evening, ("Ada", "Ben", "Mal"))
    await ben.close()
    await trio.sleep(3)
    await go_offline(mal, ada)
    await play_offline(mal)
    await ada.room.kick("Mal")
    party.air.blocked = {frozenset((ada.transport.address, mal.transport.address))}
    mal.turn_wifi_on()
    return ada, ben, mal


@pytest.mark.parametrize("way", ["code", *long("ticket")])
async def test_a_new_code_leads_to_its_game_even_if_another_copy_answers_first(party, way):
    ada, ben, _ = await kick_a_player_who_plays_on(party)
    slow_path = frozenset((ada.transport.address, ben.transport.address))
    party.air.blocked.add(slow_path)
    ben = await party.open(Evening, "Ben", getattr(ada.room, way), at=ben.transport.address)
    await trio.sleep(2)
    party.air.blocked.remove(slow_path)
    await ben.until(lambda room: moves(ben))
    await trio.sleep(20)
    assert (moves(ben), ben.room.seat, ada.seen(Split)) == (["alone"], 1, [])


async def test_a_new_code_whose_game_does_not_respond_leads_to_another_copy_only_by_choice(party):
    ada, ben, _ = await kick_a_player_who_plays_on(party)
    ticket = ada.room.ticket
    await ada.crash()
    ben = await party.open(Evening, "Ben", ticket, at=ben.transport.address)
    await trio.sleep(60)
    assert (moves(ben), ben.seen(Split)) == ([], [Split(("Mal",))])
    await ben.room.prompt.find("rejoin").choose()
    await ben.until(lambda room: moves(ben) == ["offline"])


async def test_a_new_code_leads_to_its_game_when_that_responds_late(party):
    ada, ben, _ = await kick_a_player_who_plays_on(party)
    ada.turn_wifi_off()
    ben = await party.open(Evening, "Ben", ada.room.ticket, at=ben.transport.address)
    await ben.until(lambda room: room.is_split)
    ada.turn_wifi_on()
    await ben.until(lambda room: moves(ben) == ["alone"])


@pytest.mark.parametrize("way", ["code", "saved"])
async def test_voters_that_cannot_elect_a_host_do_not_keep_a_player_from_the_live_game(party, way):
    ada, ben, cyn = await party.match(Evening)
    await trio.sleep(3)
    await ben.crash()
    cyn.turn_wifi_off()
    await ada.until(lambda room: room.is_paused)
    await ada.room.continue_alone()
    await ada.room.send(Diary.write, "alone")
    await ada.room.kick("Cyn")
    cyn.disk.fill()
    cyn.turn_wifi_on()
    party.air.cut.discard(ben.transport.address)
    target = ada.room.code if way == "code" else saved("Ben")[0]
    try:
        with trio.fail_after(60):
            ben = await party.open(Evening, "Ben", target, at=ben.transport.address)
        await ben.until(lambda room: moves(ben) == ["alone"])
    finally:
        cyn.disk.repair()


async def test_a_kick_in_a_third_copy_does_not_cost_the_seat_in_the_typed_one(party):
    ada, ben, cyn = await party.match(Evening)
    cyn.turn_wifi_off()
    await cyn.until(lambda room: room.is_paused)
    await play_offline(cyn)
    await ada.room.kick("Cyn")
    await cyn.room.kick("Ada")
    await trio.sleep(3)
    await go_offline(ben, ada)
    await ben.room.continue_alone()
    await ben.close()
    await ada.room.kick("Ben")
    ben.turn_wifi_on()
    cyn.turn_wifi_on()
    ben = await party.open(Evening, "Ben", cyn.room.ticket, at=ben.transport.address)
    await ben.until(lambda room: room.is_split or moves(ben) == ["offline"])
    assert ben.room.is_split, notices(ben)
    await ben.room.rejoin()
    await ben.until(lambda room: moves(ben) == ["offline"])
    assert ben.room.seat == 1


@pytest.mark.parametrize("way", ["code", *long("ticket")])
async def test_a_kick_after_a_fork_does_not_cost_the_seat_in_the_typed_fork(party, way):
    ada, ben, cyn = await party.match(Evening)
    await go_offline(cyn, ada)
    await cyn.until(lambda room: room.is_paused)
    await play_offline(cyn)
    await ben.close()
    await ada.room.kick("Ben")
    cyn.turn_wifi_on()
    await trio.sleep(10)
    ben = await party.open(Evening, "Ben", getattr(cyn.room, way), at=ben.transport.address)
    await ben.until(lambda room: room.is_split or moves(ben) == ["offline"])
    assert ben.room.is_split, notices(ben)
    await ben.room.rejoin()
    await ben.until(lambda room: moves(ben) == ["offline"])
    assert ben.room.seat == 1
