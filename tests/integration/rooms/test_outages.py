"""One of two laptops loses its Wi-Fi. The other continues by itself, and the first returns without a question."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

import failover
from failover.net.addresses import Address
from failover.node.bootstrap import archives
from failover.node.recovery.pauses.countdown import Wait
from failover.rooms import InvalidMove, LocalRoom, MoveRejected, MovesDiscarded, Paused, Split, tick
from failover.rooms.player.connectivity import ASK_FOR_TICKET, RELAY_DOWN, TRY_CURRENT_CODE
from tests.support.relay import Relay
from tests.support.tiers import grid, long, long_except
from tests.support.world import DELAY_S, virtual_surroundings
from tests.unit.rooms.support.games import Diary, Journal

AFTER_S = 5
TWO = ("Ada", "Ben")


class Impatient(Diary):
    continue_after_s = AFTER_S


class Looping(Impatient):
    @tick(60)
    def update(self, journal, ctx, dt):
        journal.secrets[0] += 1


class SlowLooping(Impatient):
    @tick(10)
    def update(self, journal, ctx, dt):
        journal.secrets[0] += 1


def generation(laptop):
    return laptop.room._link.member.status().generation


def moves(laptop):
    laptop.seen()
    return [line.partition(": ")[2] for line in laptop.room.view.lines if ": " in line]


def by_role(laptops, *, is_host_first):
    return sorted(laptops, key=lambda each: each.room.is_host != is_host_first)


async def check_reunion(*laptops):
    """Check that the laptops come to share one game, and that no player is asked or warned."""
    for laptop in laptops:
        await laptop.until(lambda room: not room.is_paused and all(each.is_connected for each in room.players))
    await trio.sleep(2)
    assert len(set(map(generation, laptops))) == 1
    assert [each.room.seat for each in laptops] == list(range(len(laptops)))
    assert [event for each in laptops for event in each.seen(Split, MovesDiscarded, MoveRejected)] == []


async def check_waits(*laptops, because=None, advice=TRY_CURRENT_CODE):
    await trio.sleep(4 * AFTER_S)
    for laptop in laptops:
        assert laptop.room.is_paused and laptop.room.pause.continue_after_s is None
        if because is not None:
            assert str(laptop.room.pause).endswith(f"because {because.value}. {advice}")


@pytest.mark.parametrize(("game", "stride"), grid([Impatient, Looping], [1, 3], in_ci=[(Impatient, 3)]))
async def test_a_move_takes_effect_once_wherever_the_outage_catches_it(party, game, stride):
    laptops = await party.match(game, TWO)
    confirmed = []
    for number in range(0, 20, stride):
        lost, survivor = by_role(laptops, is_host_first=number % 2 == 0)
        pending = lost.room.send(Diary.write, f"pending {number}")
        await trio.sleep(number // 2 * DELAY_S / 2)
        lost.turn_wifi_off()
        with trio.fail_after(AFTER_S + 2):
            await survivor.room.send(Diary.write, f"alone {number}")
        assert lost.room.pause.is_offline
        lost.turn_wifi_on()
        with trio.fail_after(3):
            position = await pending
        assert lost.room.view.lines[position - 1].endswith(f"pending {number}")
        confirmed += [f"pending {number}", f"alone {number}"]
        await check_reunion(*laptops)
    assert all(event.is_offline or event.continue_after_s for each in laptops for event in each.seen(Paused))
    assert sorted(moves(laptops[0])) == sorted(moves(laptops[1])) == sorted(confirmed)


async def test_each_side_learns_its_own_reason(party):
    ada, ben = await party.match(Impatient, TWO)
    ada.turn_wifi_off()
    await trio.sleep(3)
    assert [str(each) for each in (*ada.seen(Paused), *ben.seen(Paused))] == [
        "The game is paused: this computer is offline. Check its Wi-Fi or network cable.",
        "The game is paused: waiting for Ada. Play continues within 5 s.",
    ]
    await ben.crash()
    ada.turn_wifi_on()
    await check_waits(ada)
    assert str(ada.seen(Paused)[-1]) == (
        "The game is paused: waiting for Ben to reconnect. "
        "Play does not continue by itself, because this computer lost a network connection. "
        "If others are still playing, reopen the game on this computer with the code that they see."
    )


async def test_a_pending_move_is_rejected_if_the_match_has_ended_meanwhile(party):
    ada, ben = await party.match(Impatient, TWO)
    ada.turn_wifi_off()
    pending = ada.room.send(Diary.write, "late")
    await ben.room.send(Diary.finish)
    ada.turn_wifi_on()
    with pytest.raises(InvalidMove):
        await pending
    assert moves(ada) == []


async def test_a_pending_move_has_an_unknown_outcome_if_the_room_is_closed(party):
    ada, _ = await party.match(Impatient, TWO)
    ada.turn_wifi_off()
    pending = ada.room.send(Diary.write, "late")
    await ada.close()
    assert isinstance(pending.exception(0), failover.OutcomeUnknown)


@pytest.mark.parametrize("has_arrived", [False, True])
async def test_giving_up_a_copy_reports_the_true_outcome_of_a_pending_move(party, has_arrived):
    ada, ben, cyn = await party.match()
    party.air.blocked = {frozenset((ada.transport.address, each.transport.address)) for each in (ben, cyn)}
    if has_arrived:
        blocked, party.air.blocked = party.air.blocked, set()
        pending = ben.room.send(Diary.write, "pending")
        await trio.sleep(DELAY_S / 2)
        party.air.blocked = blocked
        ben.room._link.member._parts.requests._send = lambda *_: None  # only Ada ever receives the move
    await cyn.room.send(Diary.write, "given up")
    await cyn.crash()
    if not has_arrived:
        pending = ben.room.send(Diary.write, "pending")
    await trio.sleep(3)
    await ada.room.continue_alone()
    party.air.blocked = set()
    await ben.until(lambda room: room.is_split)
    await ben.room.rejoin()
    await ben.until(lambda room: pending.done())
    assert isinstance(pending.exception(), type(None) if has_arrived else InvalidMove)
    assert moves(ada) == ["pending"] * has_arrived


@pytest.mark.parametrize(("order", "are_hosts_lost"), grid([1, -1], [True, False], in_ci=[(1, True)]))
async def test_three_players_get_down_to_one(party, are_hosts_lost, order):
    laptops = remaining = await party.match(Impatient)
    away = []
    while len(remaining) > 1:
        lost, *remaining = by_role(remaining, is_host_first=are_hosts_lost)
        lost.turn_wifi_off()
        away.append(lost)
        with trio.fail_after(AFTER_S + 2):
            await remaining[0].room.send(Diary.write, f"{len(remaining)} left")
        await trio.sleep(4)
    for laptop in away[::order]:
        laptop.turn_wifi_on()
        await trio.sleep(5)
    await check_reunion(*laptops)
    assert moves(away[0]) == ["2 left", "1 left"]


@pytest.mark.parametrize("stall_s", [*long(1, 2.5, 4), AFTER_S - 0.01])
async def test_a_stall_that_is_shorter_than_the_delay_forks_nothing(party, stall_s):
    laptops = await party.match(Impatient, TWO)
    before = generation(laptops[0])
    for _ in range(5):
        party.air.cut.add(laptops[0].transport.address)
        await trio.sleep(stall_s)
        party.air.cut.clear()
        await check_reunion(*laptops)
    assert generation(laptops[0]) == before


@pytest.mark.parametrize("down_s", [1, *long(30)])
async def test_a_restart_of_the_access_point_forks_nothing(party, down_s):
    laptops = await party.match(Impatient, TWO)
    before = generation(laptops[0])
    party.air.blocked = {frozenset(each.transport.address for each in laptops)}
    for laptop in laptops:
        await trio.sleep(2)  # each laptop notices the missing beacons in its own time
        laptop.turn_wifi_off()
    await trio.sleep(down_s)
    for laptop in laptops:
        laptop.turn_wifi_on()
    await check_waits(*laptops)
    party.air.blocked = set()
    await check_reunion(*laptops)
    assert generation(laptops[0]) == before


@pytest.mark.parametrize("players", [*long(0), 1, 2])
async def test_a_cut_path_splits_the_game_only_if_both_sides_play(party, players):
    laptops = await party.match(Impatient, TWO)
    party.air.blocked = {frozenset(each.transport.address for each in laptops)}
    for laptop in laptops[:players]:
        await laptop.room.send(Diary.write, laptop.room.player.name)
    await trio.sleep(20)
    party.air.blocked = set()
    if players < 2:
        await check_reunion(*laptops)
        assert moves(laptops[1]) == ["Ada"] * players
    else:
        await trio.sleep(60)
        assert [each.seen(Split) for each in laptops] == [[Split(("Ben",))], [Split(("Ada",))]]
        assert [moves(each) for each in laptops] == [["Ada"], ["Ben"]]


@pytest.mark.parametrize("has_rejoined", [*long(False), True])
async def test_a_countdown_ends_in_play_after_both_computers_have_forwarded_a_joiner(party, has_rejoined):
    class Open(Impatient):
        join_in_progress = True

    laptops = await party.match(Open, TWO)
    cyn = await party.open(Open, "Cyn", laptops[0].room.ticket)
    await trio.sleep(3)
    if has_rejoined:
        cyn.turn_wifi_off()
        await cyn.until(lambda room: room.is_paused)
        await cyn.room.continue_alone()
        for laptop in laptops * 2:
            await laptop.room.send(Diary.write, "without Cyn")
        cyn.turn_wifi_on()
        await trio.sleep(10)
    await cyn.close()
    await trio.sleep(6)
    party.air.blocked = {frozenset(each.transport.address for each in laptops)}
    await trio.sleep(AFTER_S + 2)
    assert [each.room.is_host for each in laptops] == [True, True]


async def test_the_option_is_off_by_default(party):
    ada, ben = await party.match(Diary, TWO)
    ada.turn_wifi_off()
    await check_waits(ada, ben)
    assert (ada.room.pause.is_offline, ben.room.pause.is_offline) == (True, False)


async def test_keep_waiting_cancels_one_countdown(party):
    ada, ben = await party.match(Impatient, TWO)
    watch = ben.room._link.member.watch_outages(continue_after_s=AFTER_S)
    ada.turn_wifi_off()
    await trio.sleep(3)
    assert watch.continues_in_s == pytest.approx(3, abs=0.2)
    watch.keep_waiting()
    await check_waits(ben, because=Wait.CHOSEN)
    ada.turn_wifi_on()
    await check_reunion(ada, ben)
    ada.turn_wifi_off()
    with trio.fail_after(AFTER_S + 2):
        await ben.room.send(Diary.write, "alone")


async def test_a_computer_that_was_asleep_waits(party):
    ada, ben = await party.match(Impatient, TWO)
    party.air.cut.add(ada.transport.address)
    ben.asleep_s += 60
    await check_waits(ben, because=Wait.FROZEN)


@pytest.mark.parametrize("is_host", [True, *long(False)])
async def test_a_computer_that_loses_two_peers_at_once_waits(party, is_host):
    last, *others = by_role(await party.match(Impatient), is_host_first=is_host)
    for laptop in others:
        laptop.turn_wifi_off()
    await check_waits(last, because=Wait.SEVERAL_PEERS)


async def test_a_witness_counts_as_a_peer(party):
    ada, ben = await party.match(Impatient, TWO)
    network = {"transport": party.air.transport(), "surroundings": virtual_surroundings()}
    async with failover.open_witness(storage=None, ticket=ada.room.ticket, **network):
        await trio.sleep(3)
        party.air.cut.add(ben.transport.address)
        await check_waits(ben)
        assert not ada.room.is_paused


async def test_a_computer_that_has_given_up_its_vote_waits(party):
    ada, ben = await party.match(Impatient, TWO)
    await ben.room._link.member._node.before_sleep()
    await trio.sleep(1)
    party.air.cut.add(ben.transport.address)
    await check_waits(ben)
    assert not ada.room.is_paused


async def test_players_over_the_internet_wait_if_they_have_no_relay(party):
    ada = await party.open(Impatient, "Ada", at=Address("11.0.0.1", 1))
    ben = await party.open(Impatient, "Ben", ada.room.ticket, at=Address("12.0.0.1", 1))
    await trio.sleep(3)
    party.air.cut.add(ada.transport.address)
    await check_waits(ada, ben, because=Wait.NO_RELAY, advice=ASK_FOR_TICKET)


async def test_a_pause_between_homes_names_a_relay_that_is_down(party, nursery):
    relay = Relay(SimpleNamespace(air=party.air, _nursery=nursery))
    ada = await party.open(Impatient, "Ada", at=Address("11.0.0.1", 1), relay=relay.name)
    ben = await party.open(Impatient, "Ben", ada.room.ticket, at=Address("12.0.0.1", 1))
    await trio.sleep(3)
    relay.kill()
    party.air.cut.add(ada.transport.address)
    await ben.until(lambda room: room.prompt and room.prompt.text.endswith(RELAY_DOWN))


async def test_a_resumed_room_shows_its_code_and_waits(party):
    ada, ben = await party.match(Impatient, TWO)
    ada.turn_wifi_off()
    await ben.crash()
    ben = await party.open(Impatient, "Ben", ada.room.code)
    assert ben.room.code == ada.room.code
    await check_waits(ben)
    await ben.room.continue_alone()
    await ben.room.send(Diary.write, "alone")
    await trio.sleep(10)
    assert ben.room.code == ada.room.code


@pytest.mark.parametrize("step", long_except([3], range(12)))
async def test_losing_the_wifi_again_while_returning_does_not_close_the_room(party, step):
    ada, ben = await party.match(Impatient, TWO)
    ada.turn_wifi_off()
    pending = ada.room.send(Diary.write, "pending")
    await ben.room.send(Diary.write, "alone")
    stopped = ada.room._link.member._lifecycle.is_over
    ada.turn_wifi_on()
    await stopped.wait()
    await trio.sleep(step * 2 * DELAY_S)
    ada.turn_wifi_off()
    await trio.sleep(100)
    assert ada.room.pause.is_offline and not ben.room.is_paused
    ada.turn_wifi_on()
    await check_reunion(ada, ben)
    assert pending.result(0) and moves(ada) == ["alone", "pending"]


@pytest.mark.parametrize(
    ("step", "game", "restarts"),
    grid(
        range(0, 12, 2),
        [Impatient, SlowLooping],
        [False, True],
        in_ci=[(0, Impatient, True), (4, SlowLooping, False)],
    ),
)
@pytest.mark.usefixtures("short_log")
async def test_a_player_whose_host_is_lost_during_the_return_can_continue_alone(party, game, step, restarts):
    ada, ben = await party.match(game, TWO)
    await ada.room.send(Diary.write, "together")
    await trio.sleep(6)  # a loop takes a snapshot meanwhile
    ada.turn_wifi_off()
    await ben.room.send(Diary.write, "Ben alone")
    stopped = ada.room._link.member._lifecycle.is_over
    ada.turn_wifi_on()
    await stopped.wait()
    await trio.sleep(step * 2 * DELAY_S)
    ben.turn_wifi_off()
    await trio.sleep(20)
    assert str(replace(ada.room.pause, advice="")) == str(Paused(("Ben",), why_no_countdown=Wait.STARTED.value))
    if restarts:
        await ada.crash()
        ada = await party.open(game, "Ada", ben.room.code)
    await ada.room.continue_alone()
    await ada.until(lambda room: not room.is_paused and room.view)
    assert moves(ada)[0] == "together"
    ben.turn_wifi_on()
    await check_reunion(ada, ben)
    assert moves(ada) == ["together", "Ben alone"]


async def test_a_large_game_can_be_continued_if_its_download_fails(party, monkeypatch):
    class Large(Impatient):
        def setup(self, ctx):
            return Journal([], ["x" * 1000] * 1200)

    ada, ben = await party.match(Large, TWO)
    ada.room._link.member._parts.snapshots.take()
    await ada.room.send(Diary.write, "together")
    await trio.sleep(1)
    ada.turn_wifi_off()
    await ben.room.send(Diary.write, "Ben alone")
    monkeypatch.setattr(archives, "delete_oldest", lambda _: party.air.lose(ben.transport.address))
    ada.turn_wifi_on()
    await trio.sleep(20)
    await ada.room.continue_alone()
    await ada.room.send(Diary.write, "Ada alone")
    assert moves(ada) == ["together", "Ada alone"]


@pytest.mark.parametrize("choice", ["alone", "rejoin"])
async def test_a_failed_download_does_not_lead_to_a_third_copy_without_consent(party, monkeypatch, choice):
    ada, ben, cyn = await party.match()
    cyn.turn_wifi_off()
    await ada.room.send(Diary.write, "together")
    await trio.sleep(1)
    ada.turn_wifi_off()
    for each in (ben, cyn):
        await each.until(lambda room: room.is_paused)
        await each.room.continue_alone()
        await each.room.send(Diary.write, "alone")
    monkeypatch.setattr(archives, "delete_oldest", lambda _: party.air.lose(ben.transport.address))
    ada.turn_wifi_on()
    await trio.sleep(20)
    cyn.turn_wifi_on()
    await ada.until(lambda room: room.is_split)
    await ada.room.prompt.find(choice).choose()
    await ada.until(lambda room: not room.is_paused)
    await ada.room.send(Diary.write, "later")
    assert moves(ada) == ["together" if choice == "alone" else "alone", "later"]


async def test_a_failed_download_leads_to_a_third_copy_that_has_every_move(party, monkeypatch):
    ada, ben, cyn = await party.match()
    await ada.room.send(Diary.write, "together")
    await trio.sleep(1)
    ada.turn_wifi_off()
    cyn.turn_wifi_off()
    for each in (ben, cyn):
        await each.until(lambda room: room.is_paused)
        await each.room.continue_alone()
        await each.room.send(Diary.write, "alone")
    monkeypatch.setattr(archives, "delete_oldest", lambda _: party.air.lose(ben.transport.address))
    ada.turn_wifi_on()
    await trio.sleep(20)
    cyn.turn_wifi_on()
    await ada.until(lambda room: not room.is_paused)
    assert moves(ada) == ["together", "alone"]
    assert not ada.seen(Split)


@pytest.mark.parametrize("is_older_fork", [False, True])
async def test_a_failed_download_does_not_make_a_lagging_copy_look_newer(party, monkeypatch, is_older_fork):
    ada, ben, cyn, dev = await party.match(Diary, ("Ada", "Ben", "Cyn", "Dev"))
    cyn.turn_wifi_off()
    await trio.sleep(10)
    await ada.room.send(Diary.write, "together")
    await trio.sleep(1)
    ada.turn_wifi_off()
    if is_older_fork:  # Ada returns to the original copy, from which Cyn has forked earlier
        founders = [ada, cyn]
    else:  # Ada joins Ben's fork, and Cyn is still in the original copy
        founders = [ben]
        await dev.crash()
    for each in founders:
        await each.until(lambda room: room.is_paused)
        await each.room.continue_alone()
    await founders[-1].room.send(Diary.write, "alone")
    await trio.sleep(10)

    def lose_the_others(_):
        for each in (ben, dev):
            party.air.lose(each.transport.address)

    monkeypatch.setattr(archives, "delete_oldest", lose_the_others)
    ada.turn_wifi_on()
    await trio.sleep(20)
    cyn.turn_wifi_on()
    await trio.sleep(20)
    ada.seen()
    await ada.room.prompt.find("alone").choose()
    await ada.until(lambda room: not room.is_paused)
    assert moves(ada) == ["together"]


@pytest.mark.parametrize("off_s", [*long(2.0, 2.05), 2.1, *long(2.15, 2.2, 2.3)])
async def test_a_brief_connection_does_not_let_an_offline_computer_continue(party, off_s):
    _, ben = await party.match(Impatient, TWO)
    for _ in range(4):
        ben.turn_wifi_off()
        await trio.sleep(off_s)
        assert ben.room.pause is None or ben.room.pause.continue_after_s is None
        ben.turn_wifi_on()
        await trio.sleep(0.2)
    ben.turn_wifi_off()
    await check_waits(ben)


async def test_a_host_that_is_offline_keeps_its_published_address(party):
    ada = await party.open(Impatient, "Ada")
    ada.turn_wifi_off()
    await trio.sleep(30)
    (info,) = ada.room._link.member._parts.replica.cluster_info.members.values()
    assert ada.transport.address in info.parsed_addresses()


async def test_only_a_program_that_does_not_poll_has_its_pauses_printed(party, capsys):
    ada, ben = await party.match(Impatient, TWO)

    async def read_events():
        async for _ in ben.room.events():
            pass

    party.nursery.start_soon(read_events)
    await trio.sleep(10)
    ada.turn_wifi_off()
    await trio.sleep(10)
    assert capsys.readouterr().err == f"{ada.room.pause}\n"
    ada.turn_wifi_on()
    await trio.sleep(10)
    assert capsys.readouterr().err == "The game has resumed.\n"


@pytest.mark.parametrize("value", [0, 2.9, True, "5", float("nan"), float("inf")])
def test_an_invalid_delay_is_refused(value):
    class Hasty(Diary):
        continue_after_s = value

    with pytest.raises(failover.UsageError, match=r"Hasty\.continue_after_s must be None, or from 3 to"):
        LocalRoom(Hasty, TWO)


async def test_a_lost_voter_is_named_even_if_the_elections_take_longer_than_a_stall(party):
    settings = failover.Settings(timing=failover.Timing(promise_s=3.0, promise_max_s=3.0))
    ada = await party.open(Diary, "Ada", settings=settings)
    ben = await party.open(Diary, "Ben", ada.room.code, settings=settings)
    await trio.sleep(2)
    await ada.room.start()
    await trio.sleep(2)
    party.air.cut.add(ben.transport.address)
    ada.room.send(Diary.write, "pending")
    await ada.until(lambda room: room.prompt and room.prompt.find("alone"))
    assert {str(each) for each in ada.seen(Paused)} == {"The game is paused: waiting for Ben to reconnect."}
