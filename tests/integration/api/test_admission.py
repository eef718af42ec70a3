"""Tests `application_id`, `max_members`, `refuse_join` and the comparison of initial states."""

import random

import pytest
import trio

import failover
from failover.node.membership import admission
from failover.state.application import Application
from failover.testing import Checked, Violation
from tests.support.waiting import until
from tests.support.world import Ledger, settled

CARDS, CHESS = "org.example.cards", "org.example.chess"


def game(application_id: object = CARDS, **attributes: object) -> Ledger:
    machine = Ledger()
    vars(machine).update(attributes, application_id=application_id)
    return machine


class Match(Ledger):
    """Has as many seats as the last numeric command says, and refuses joiners after the command "start"."""

    @property
    def max_members(self) -> int:
        return [2, *(int(each) for each in self.commands if each.isdigit())][-1]

    def refuse_join(self) -> str | None:
        return "The match has already started." if b"start" in self.commands else None


class Shuffled(Ledger):
    def __init__(self, **attributes: object) -> None:
        super().__init__()
        self.commands = [random.randbytes(8)]
        vars(self).update(attributes)


async def refusal(world, **options) -> str:
    with pytest.raises(failover.NotAdmitted) as raised:
        await world.open(**options)
    return str(raised.value)


@pytest.mark.parametrize(
    ("ours", "theirs", "message"),
    [
        (CARDS, CHESS, f"This invitation is for a different game ({CARDS})."),
        (CARDS, None, f"This invitation is for a different game ({CARDS})."),
        (None, CHESS, "This invitation is for a different game."),
    ],
)
async def test_another_application_is_refused_before_it_uses_the_invite(world, ours, theirs, message):
    founder = await world.open(create=True, machine=game(ours))
    await founder.member.request(b"secret")
    ticket, storage, stranger = await founder.member.invite(), failover.MemoryStorage(), game(theirs, version=7)
    index = founder.member.status().last_log_index
    assert await refusal(world, ticket=ticket, machine=stranger, storage=storage) == message
    assert (founder.member.status().last_log_index, stranger.commands) == (index, [])
    await world.open(ticket=ticket, machine=game(ours), storage=storage)


async def test_a_joiner_with_an_older_library_is_subject_to_the_limit_but_not_to_the_id(world, monkeypatch):
    founder = await world.open(create=True, machine=game(max_members=2))
    ticket = await founder.member.invite(uses=2)
    monkeypatch.setattr(Application, "appended_to", lambda _, addresses: addresses)
    await world.open(ticket=ticket)
    assert await refusal(world, ticket=ticket) == "The game is full (2 players)."


async def test_the_description_of_the_application_is_not_stored(world):
    storage = failover.MemoryStorage()
    founder = await world.open(create=True, machine=game(), storage=storage)
    await world.open(ticket=await founder.member.invite(), machine=game())
    assert not any(b"application=" in entry.command for entry in storage.load().entries)


async def test_a_witness_joins_any_application_and_takes_no_seat(world):
    founder = await world.open(create=True, machine=game(max_members=2))
    ticket = await founder.member.invite(uses=3)
    witness = await world.open(is_witness=True, ticket=ticket, storage=failover.MemoryStorage())
    await world.open(ticket=ticket, machine=game(max_members=2))
    await witness.member.leave()
    founder.machine.refuse_join = lambda: "No."
    await world.open(is_witness=True, ticket=ticket, storage=failover.MemoryStorage())


async def test_concurrent_joiners_do_not_exceed_the_limit(world):
    founder = await world.open(create=True, machine=game(max_members=3))
    ticket, outcomes = await founder.member.invite(uses=6), []

    async def join() -> None:
        try:
            await world.open(ticket=ticket, machine=game(max_members=3))
            outcomes.append("admitted")
        except failover.NotAdmitted as error:
            outcomes.append(str(error))

    async with trio.open_nursery() as nursery:
        for _ in range(6):
            nursery.start_soon(join)
    assert sorted(outcomes) == 4 * ["The game is full (3 players)."] + 2 * ["admitted"]
    assert founder.member.invites()[0].uses == 4


async def test_the_limit_counts_disconnected_members_and_is_read_at_each_admission(world):
    founder = await world.open(create=True, machine=Match())
    ticket, storage = await founder.member.invite(uses=2), failover.MemoryStorage()
    await (await world.open(ticket=ticket, machine=Match())).close()
    assert await refusal(world, ticket=ticket, machine=Match(), storage=storage) == "The game is full (2 players)."
    await founder.member.request(b"3")
    with trio.fail_after(1):
        await world.open(ticket=ticket, machine=Match(), storage=storage)


async def test_refuse_join_stops_new_members_but_not_returning_ones(world):
    founder = await world.open(create=True, machine=Match())
    ticket, storage = await founder.member.invite(uses=2), failover.MemoryStorage()
    guest = await world.open(ticket=ticket, machine=Match(), storage=storage)
    await guest.close()
    await founder.member.request(b"start")
    assert await refusal(world, ticket=ticket, machine=Match()) == "The match has already started."
    guest = await world.open(ticket=ticket, machine=Match(), storage=storage, at=guest.address)
    await settled([founder, guest])


async def test_a_member_that_was_left_behind_returns_to_a_game_that_has_started(world):
    founder = await world.open(create=True, machine=Match())
    storage = failover.MemoryStorage()
    guest = await world.open(ticket=await founder.member.invite(), machine=Match(), storage=storage)
    await founder.member.request(b"start")
    await trio.sleep(3)
    world.air.cut.add(guest.address)
    await until(lambda: founder.events(failover.QuorumLost))
    await founder.member.continue_alone(accept_loss=True)
    await founder.member.request(b"1")
    world.air.cut.clear()
    await until(lambda: guest.events(failover.Stopped), 60)
    await guest.close()
    guest = await world.open(machine=Match(), storage=storage, at=guest.address)
    assert guest.events(failover.Rejoined)


async def test_a_refused_joiner_is_not_presented_for_approval(world):
    settings = failover.Settings(confirm_identity=True)
    founder = await world.open(create=True, machine=game(max_members=1), settings=settings)
    assert (
        await refusal(world, ticket=await founder.member.invite(), machine=game())
        == "The game is full (1 player)."
    )
    assert founder.events(failover.JoinRequested) == []


class BrokenLimit(Ledger):
    application_id = CARDS

    @property
    def max_members(self) -> int:
        return self.seats


@pytest.mark.parametrize(
    "make", [lambda: game(refuse_join=lambda: 1 / 0), lambda: game(refuse_join=lambda: True), BrokenLimit]
)
async def test_a_bug_in_the_rules_refuses_the_joiner_and_the_game_continues(world, caplog, make):
    founder = await world.open(create=True, machine=make())
    assert "error on the host" in await refusal(world, ticket=await founder.member.invite(), machine=game())
    assert "refuse_join or max_members failed" in caplog.text
    await founder.member.request(b"move")


@pytest.mark.parametrize(
    ("attributes", "message"),
    [
        ({"application_id": 7}, "application_id must be a string"),
        ({"application_id": "my game"}, "without spaces"),
        ({"application_id": "x" * 101}, "up to 100"),
        ({"max_members": 0}, "max_members must be an integer of at least 1"),
        ({"max_members": "4"}, "got '4'"),
        ({"refuse_join": "no"}, "refuse_join must be a method"),
        ({"refuse_join": lambda joiner: None}, "without arguments"),
    ],
)
async def test_invalid_attributes_are_reported_when_the_member_opens(world, attributes, message):
    with pytest.raises(failover.UsageError, match=message):
        await world.open(create=True, machine=game(**attributes))


@pytest.mark.parametrize(("other", "message"), [(CHESS, f"is '{CHESS}'"), (None, "has no application_id")])
async def test_the_storage_of_another_application_is_refused_and_unchanged(world, tmp_path, other, message):
    path = tmp_path / "game.db"
    await (await world.open(create=True, machine=game(), storage=path)).close()
    before = path.read_bytes()
    with pytest.raises(
        failover.UsageError, match=f"belongs to the application '{CARDS}', but this program {message}"
    ):
        await world.open(create=True, machine=game(other), storage=path)
    assert path.read_bytes() == before
    await world.open(machine=game(), storage=path)


async def test_a_storage_without_an_id_opens_under_any_id(world):
    storage = failover.MemoryStorage()
    for application_id in (None, CHESS, CARDS, None):
        player = await world.open(create=True, machine=game(application_id), storage=storage)
        await player.member.request(b"move")
        await player.close()
    assert len(player.machine.commands) == 4


async def test_a_different_initial_state_is_refused_with_the_cause_and_the_fix(world):
    founder = await world.open(create=True, machine=Shuffled(application_id=CARDS))
    message = await refusal(world, ticket=await founder.member.invite(), machine=Shuffled(application_id=CARDS))
    assert message == admission.DIFFERENT_START
    assert "constructor" in message and "context.random" in message


async def test_a_different_initial_state_is_refused_without_an_id_too(world):
    founder = await world.open(create=True, machine=Shuffled())
    assert (
        await refusal(world, ticket=await founder.member.invite(), machine=Shuffled()) == admission.DIFFERENT_START
    )


async def test_initial_states_are_compared_as_constructed_even_after_a_restore(world, caplog):
    storage, settings = (
        failover.MemoryStorage(),
        failover.Settings(timing=failover.Timing(snapshot_entries=8, kept_entries=2)),
    )
    founder = await world.open(create=True, machine=game(), storage=storage, settings=settings)
    for _ in range(20):
        await founder.member.request(b"move")
    await founder.close()
    founder = await world.open(machine=game(), storage=storage, settings=settings)
    assert founder.machine.restored
    await world.open(ticket=await founder.member.invite(), machine=game())
    assert "constructor" not in caplog.text


async def test_initial_states_of_different_versions_are_not_compared(world, caplog):
    founder = await world.open(create=True, machine=game())
    newer = Shuffled(application_id=CARDS, version=2, oldest_version=1)
    await world.open(ticket=await founder.member.invite(), machine=newer)
    assert "constructor" not in caplog.text


def test_checked_names_a_constructor_that_is_not_deterministic():
    with pytest.raises(
        Violation, match=r"constructor of Shuffled is not deterministic: commands\[0\].*context.random"
    ):
        Checked(Shuffled)


async def test_checked_keeps_the_admission_rules_of_the_wrapped_machine(world):
    class Cards(Match):
        application_id = CARDS

    founder = await world.open(create=True, machine=Checked(Cards))
    ticket = await founder.member.invite()
    assert "different game" in await refusal(world, ticket=ticket)
    await founder.member.request(b"1")
    assert "full" in await refusal(world, ticket=ticket, machine=Cards())
    await founder.member.request(b"start")
    assert "started" in await refusal(world, ticket=ticket, machine=Cards())
