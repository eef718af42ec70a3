"""Members that can reach each other only through a relay server, in virtual time."""

import hashlib
import random
from dataclasses import replace

import pytest
import trio

import failover
from failover.net.addresses import Address
from failover.net.lan import short_code_text
from failover.net.relay import names
from failover.net.relay.server import STARTING_S
from failover.net.tickets import Ticket
from tests.support.relay import Relay
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import Air, Ledger, host_of, settled, virtual_surroundings, voters

pytestmark = pytest.mark.usefixtures("lan")


class Internet(Air):
    """A network on which only relays are reachable, unless `is_open` is set."""

    def __init__(self) -> None:
        super().__init__()
        self.is_open = False
        self.targets: set[Address] = set()

    def carry(self, data, source, target):
        self.targets.add(target)
        if self.is_open or names.DEFAULT_PORT in (source.port, target.port):
            super().carry(data, source, target)


@pytest.fixture
def air():
    return Internet()


@pytest.fixture(autouse=True)
def separate_homes(lan, monkeypatch):
    """Drop LAN queries unless a test sets `lan.is_shared`."""
    lan.is_shared = False
    kind = type(lan.open("", hears_calls=False))
    call = kind.call
    monkeypatch.setattr(kind, "call", lambda self, data: call(self, data) if lan.is_shared else None)


async def start_game(world, relay, size=3, **options):
    players = [await world.open(create=True, relay=relay, **options)]
    await until(lambda: players[0].member.is_host)
    code = await players[0].member.short_code(uses=8)
    for _ in range(size - 1):
        players.append(await world.open(ticket=code, relay=relay, **options))
    await until(lambda: voters(players[0]) == size)
    await settled(players)
    return players, code


async def crash(world, player):
    world.air.lose(player.address)
    await player.close()


def paths(player):
    return {each.link.path for each in player.member.status().members if each.link}


@pytest.mark.parametrize("loss", [0.1, *long(0.0)])
async def test_a_relayed_game_and_its_code_survive_the_hosts_crash(world, loss):
    relay = Relay(world)
    (ada, *others), code = await start_game(world, relay.name)
    assert len(code) == len("T9XB-K7QF-3MDA") and paths(ada) == {"relayed"}
    await until(lambda: all(getattr(each.member.invitation, "code", "") == code for each in others))
    world.air.loss = loss
    await crash(world, ada)
    await others[0].member.request(b"x" * 50_000)
    newcomer = await world.open(ticket=f" {code.lower().replace('-', chr(0x2013))} ", relay=relay.name)
    await until(lambda: newcomer.member.state == (b"x" * 50_000,))


@pytest.mark.parametrize("victim", [0, 1])
async def test_the_relay_forwards_an_exit_notice_that_was_prepared_long_before(world, victim):
    relay, secret = Relay(world), b"s" * 32
    players, _ = await start_game(world, relay.name, 2, settings=failover.Settings(survivor_continues=True))
    gone, survivor = players[victim], players[1 - victim]
    for player, own in ((gone, secret), (survivor, b"t" * 32)):  # there are no watchdogs in virtual time
        digest = hashlib.sha256(own).digest()
        player.member._parts.loop.command(lambda core, _, digest=digest: core.set_exit_commitment(digest))
    await until(lambda: gone.member.survives_crash and survivor.member.survives_crash)
    peers = gone.member._parts.engine._peers
    prepared = peers.prepare_exit_notices([survivor.member.id], secret)
    await gone.member.request(b"x" * 50_000)
    assert peers.prepare_exit_notices([survivor.member.id], secret) == prepared, "a nonce has only one use"
    await crash(world, gone)
    world.air.cut.discard(gone.address)
    ((datagrams, address),) = prepared
    world.air.cut.add(survivor.address)
    for datagram in datagrams:  # only the last copy reaches the survivor
        await trio.sleep(0.01)
        if datagram is datagrams[-1]:
            world.air.cut.discard(survivor.address)
        world.air.carry(datagram, gone.address, address)
    assert len(datagrams) > 1
    with trio.fail_after(0.1):
        assert await survivor.member.request(b"alone") == b"1"


async def test_joining_takes_only_a_few_round_trips(world):
    relay = Relay(world)
    _, code = await start_game(world, relay.name, size=1)
    with trio.fail_after(0.4):
        await world.open(ticket=code, relay=relay.name)


async def test_a_ticket_passes_the_relay_and_its_key_on_and_the_storage_keeps_them(world, tmp_path):
    relay = Relay(world, access_key=names.access_key_of("sesame"))
    (ada,), _ = await start_game(world, f"sesame@{relay.name}", size=1)
    ben = await world.open(ticket=await ada.member.invite(), storage=tmp_path / "ben.db")
    await ben.close()
    ben = await world.open(storage=tmp_path / "ben.db")  # at a new address
    await ben.member.request(b"move")
    status = ben.member.status().relay
    assert (status.name, status.is_connected, status.public_address) == ("11.0.0.1:7790", True, str(ben.address))
    assert "sesame" not in repr(status)


async def test_members_switch_to_a_direct_path_once_there_is_one(world):
    relay = Relay(world)
    players, _ = await start_game(world, relay.name)
    world.air.is_open = True
    await until(lambda: all(paths(each) == {"lan"} for each in players), 45)
    await trio.sleep(1)
    before = relay.server.forwarded_datagrams
    await players[1].member.request(b"move")
    await trio.sleep(10)
    assert relay.server.forwarded_datagrams - before < 10, "only the occasional probe, and no heartbeat"


async def test_members_fall_back_to_the_relay_when_their_direct_paths_fail(world):
    world.air.is_open = True
    players, _ = await start_game(world, Relay(world).name)
    await trio.sleep(20)
    term = players[0].member.status().term
    world.air.is_open = False
    await until(lambda: paths(players[0]) == {"relayed"})
    await players[1].member.request(b"move")
    assert players[0].member.status().term == term


@pytest.mark.parametrize("outage_s", [70, *long(0.1, 3)])
async def test_a_relayed_game_resumes_within_five_seconds_of_the_relays_restart(world, outage_s):
    relay = Relay(world)
    players, code = await start_game(world, relay.name)
    relay.kill()
    await trio.sleep(outage_s)
    relay.start()
    with trio.fail_after(5):
        for player in players:
            await player.member.request(b"move")
    await world.open(ticket=code, relay=relay.name)


async def test_a_lobbys_code_works_right_after_the_relay_restarts(world):
    relay = Relay(world)
    _, code = await start_game(world, relay.name, size=1)
    relay.kill()
    relay.start()
    await world.open(ticket=code, relay=relay.name)


async def test_an_internet_code_works_on_the_lan_without_the_relay(world, lan, caplog):
    world.air.is_open = lan.is_shared = True
    (ada,), code = await start_game(world, "11.0.0.1", size=1)
    await world.open(ticket=code, relay="11.0.0.1")
    await world.open(ticket=code)
    await world.open(ticket=code[5:])
    await trio.sleep(10)
    assert "does not respond" in ada.member.status().relay.problem
    assert ada.member.status().relay.cause == "unresponsive"
    assert "players in other homes may be unable to connect" in caplog.text


async def test_no_relay_is_contacted_unless_one_is_named_and_an_empty_name_forbids_it(world):
    world.air.is_open = True
    relay = Relay(world)
    await world.cluster(2)
    assert relay.address not in world.air.targets
    (ada,), _ = await start_game(world, relay.name, size=1)
    ben = await world.open(ticket=await ada.member.invite(), relay="")
    await trio.sleep(5)
    assert (ben.member.status().relay, relay.server.registrations) == (None, 1)


async def test_games_spread_over_several_relays_and_each_code_names_its_own(world):
    relays = [Relay(world, f"11.0.0.{n}") for n in range(1, 4)]
    relays[2].kill()
    named = [each.name for each in relays]
    for _ in range(6):
        (ada,), code = await start_game(world, named, size=1)
        with trio.fail_after(0.4):  # the first relay that the joiner asks has the code
            ben = await world.open(ticket=code, relay=named[::-1])
        assert ben.member.status().relay.name == ada.member.status().relay.name
        await world.open(ticket=code, relay=[*named, "11.0.0.7", "11.0.0.8"])
    assert [each.server.slot_count > 0 for each in relays] == [True, True, False]


async def test_a_saved_game_moves_to_a_newly_named_relay_if_its_own_is_gone(world, tmp_path):
    old, new = Relay(world), Relay(world, "11.0.0.2")
    ada = await world.open(create=True, relay=old.name, storage=tmp_path / "ada.db")
    await ada.close()
    for is_old_up in (True, False, True):
        old.start() if is_old_up else old.kill()
        ada = await world.open(relay=new.name, storage=tmp_path / "ada.db")
        assert ada.member.status().relay.name == str((old if is_old_up else new).address)
        await ada.close()


async def test_a_member_follows_a_relay_whose_dns_record_changes(world):
    old, new = Relay(world), Relay(world, "11.0.0.2")
    records = [old.name]

    async def resolve(host):
        return records

    players, _ = await start_game(world, "relay.example.org", resolve=resolve)
    old.kill()
    records[0] = new.name
    await until(lambda: new.server.client_count == 3 and host_of(players), 45)


async def test_a_slot_that_another_game_has_is_not_used(world, monkeypatch):
    monkeypatch.setattr(short_code_text, "slot_of", lambda secret: bytes([0, 0, 0, secret[0] % 4]))
    relay = Relay(world)
    games = [await start_game(world, relay.name, size=1) for _ in range(3)]
    assert len({code[:4] for _, code in games}) == 3
    for (ada,), code in games:
        ben = await world.open(ticket=code, relay=relay.name)
        assert ada.member.id in {each.id for each in ben.member.members}


async def test_a_member_warns_if_another_game_has_taken_its_slot_during_an_outage(world, monkeypatch, caplog):
    monkeypatch.setattr(short_code_text, "slot_of", lambda secret: bytes(4))
    relay = Relay(world)
    await start_game(world, relay.name, size=1)
    relay.kill()
    relay.start()
    await start_game(world, relay.name, size=1)
    await trio.sleep(20)
    assert caplog.text.count("another game has its slot") == 1


@pytest.mark.long
async def test_a_large_state_passes_the_relays_rate_limit_without_a_host_migration(world, monkeypatch):
    monkeypatch.setattr("tests.support.world.DELAY_S", 0.01)
    relay = Relay(world)
    players, code = await start_game(world, relay.name)
    term = players[0].member.status().term
    for _ in range(40):
        await players[0].member.request(bytes(60_000))
    newcomer = await world.open(ticket=code, relay=relay.name)
    assert len(newcomer.member.state) == 40
    assert relay.server.dropped["client quota"] > 0
    assert players[0].member.status().term == term


async def test_wrong_codes_gain_nothing_and_are_checked_at_a_limited_rate(world):
    relay = Relay(world)
    players, code = await start_game(world, relay.name)
    term, began = players[0].member.status().term, trio.current_time()

    async def guess():
        while True:
            wrong = f"{code[:5]}{short_code_text.from_entropy(random.randbytes(5))}"
            with pytest.raises(failover.Unreachable):
                await world.open(ticket=wrong, relay=relay.name)

    async with trio.open_nursery() as nursery:
        for _ in range(5):
            nursery.start_soon(guess)
        await trio.sleep(20)
        await players[1].member.request(b"move")
        nursery.cancel_scope.cancel()
    checked = sum(each.member.status().dropped.get("code: confirm: wrong code", 0) for each in players)
    assert 3 < checked <= len(players) * ((trio.current_time() - began) / 5 + 1)
    assert (len(players[0].member.members), players[0].member.status().term) == (3, term)


async def failure(world, within_s=6, **options) -> str:
    with trio.fail_after(within_s), pytest.raises(failover.Unreachable) as caught:
        await world.open(**options)
    assert "\n" not in str(caught.value)
    return str(caught.value)


async def test_a_failed_lookup_names_its_cause(world):
    relay = Relay(world, access_key=names.access_key_of("k"))
    name = f"k@{relay.name}"
    (ada,), code = await start_game(world, name, size=1)
    await trio.sleep(STARTING_S)

    async def resolve(host):
        raise OSError

    assert "code is wrong" in await failure(world, 1, ticket=f"{code[:5]}0000-0000", relay=name)
    assert "no game on the relay" in await failure(world, 3, ticket=f"0000{code[4:]}", relay=name)
    assert "no relay is set" in await failure(world, 3, ticket=code)
    assert "access key" in await failure(world, 3, ticket=code, relay=relay.name)
    assert "cannot resolve" in await failure(world, 3, ticket=code, relay="typo.example", resolve=resolve)
    assert "does not respond" in await failure(world, ticket=code, relay="11.0.0.9")
    assert "needs a relay" in await failure(world, 13, ticket=code[5:], relay=name)
    ada.member.close_short_code()
    await trio.sleep(1)
    assert "no game on the relay" in await failure(world, ticket=code, relay=name)


async def test_a_failed_join_names_its_cause(world):
    relay = Relay(world)
    (ada,), _ = await start_game(world, relay.name, size=1)
    text = await ada.member.invite()
    private = replace(Ticket.parse(text), relay=None)
    public = private.with_issuer_at("11.22.33.44")
    away = Address("192.168.1.5", 1)
    assert "only private addresses" in await failure(world, ticket=private.text())
    assert "on another one" in await failure(world, ticket=private.text(), at=away)
    assert "a router (NAT)" in await failure(world, ticket=public.text())
    await ada.member.close_invite(private.invite_id)
    assert "did not accept the ticket" in await failure(world, ticket=text)
    await ada.close()
    assert "has probably ended" in await failure(world, ticket=text)
    relay.kill()
    assert "relay 11.0.0.1:7790 does not respond" in await failure(world, ticket=text)


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"relay": "https://a.org"}, failover.BadAddress),
        ({"surroundings": virtual_surroundings(environ={"FAILOVER_RELAY": "a!b"})}, failover.BadAddress),
        ({"relay": "a.org", "transport": failover.NamedTransport(b"a", print)}, failover.UsageError),
    ],
)
async def test_an_unusable_relay_is_refused_before_the_storage_is_created(tmp_path, options, error):
    with pytest.raises(error, match="relay"):
        async with failover.open_member(Ledger(), create=True, storage=tmp_path / "a.db", **options):
            pass
    assert not (tmp_path / "a.db").exists()
