"""Tests that a `Rules` subclass, which defines only the first state and the moves, is a complete state machine."""

from failover.machines import PLAIN, Rules
from failover.service import ServiceMachine, dictionary_of, queue_of
from failover.testing import check_deterministic
from tests.support.waiting import until
from tests.support.world import settled


class Coins(Rules):
    def first_state(self):
        return {"left": 10, "taken": {}}

    def play(self, state, move, context):
        state["left"] -= move["take"]
        if state["left"] < 0:
            raise ValueError("there are not so many")
        state["taken"][context.index] = context.random.randint(1, 6)
        return state["left"]


async def asked(player, move):
    return PLAIN.decode(await player.member.request(PLAIN.encode(move)))


async def test_rules_replicate_moves_and_return_exceptions_as_error_replies(world):
    first = await world.open(create=True, machine=Coins())
    second = await world.open(ticket=await first.member.invite(), machine=Coins())
    assert await asked(second, {"take": 3}) == 7
    assert await asked(first, {"take": 8}) == {"error": "ValueError: there are not so many"}
    assert await asked(first, {"give": 1}) == {"error": "KeyError: 'take'"}
    await settled([first, second])
    assert first.member.state == second.member.state
    assert first.member.state["left"] == 7


async def test_readers_cannot_change_the_state(world):
    player = await world.open(create=True, machine=Coins())
    player.member.state["left"] = 99
    assert await asked(player, {"take": 1}) == 9


def moves(chance):
    for _ in range(100):
        reply = yield chance.choice([b"no move", PLAIN.encode({"take": 1}), PLAIN.encode({"take": 50})])
        assert reply


def test_a_malformed_move_gets_an_error_reply_and_changes_nothing():
    machine = Coins()
    before = machine.view()
    assert "error" in PLAIN.decode(machine.apply(b"\xff\xff", None))
    assert machine.view() == before


def test_rules_are_deterministic_across_processes():
    check_deterministic(Coins, moves)


async def test_one_cluster_has_a_dictionary_and_a_queue(world, nursery):
    ann, ben = await pair(world)
    await dictionary_of(ann.member).set("colour", b"blue")
    assert (await dictionary_of(ben.member).latest())["colour"] == b"blue"
    async with queue_of(ann.member) as mine, queue_of(ben.member) as yours:
        await mine.put("mail", {"to": "ben"})
        async with await yours.get("mail") as item:
            assert item.value == {"to": "ben"}
    nursery.cancel_scope.cancel()


async def pair(world):
    ann = await world.open(create=True, machine=ServiceMachine())
    await until(lambda: ann.member.is_host)
    return ann, await world.open(ticket=await ann.member.invite(), machine=ServiceMachine())
