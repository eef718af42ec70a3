"""Tests that forged or false messages from a member or a ticket holder do no harm."""

import dataclasses
import os

import pytest
import trio

import failover
from failover.encoding.codec import Codec
from failover.ids import LogIndex, SecretKey, Term
from failover.messages import (
    INTRODUCED_MAX,
    JOINER_KINDS,
    WIRE,
    Answer,
    AnswerReadIndex,
    Introduction,
    JoinRequest,
    Lineage,
    Verdict,
)
from failover.net.peers import Peers
from failover.net.secrets import Credentials, Secrets
from failover.net.tickets import Ticket
from failover.node.runtime.engine import TERMS_AHEAD_MAX
from failover.raft.messages import Heartbeat
from failover.state.log_records import Admit, Ancestor, MemberInfo, TermEnd
from tests.support.waiting import until
from tests.support.world import host_of, settled, voters


def say(speaker, to, message):
    speaker.member._parts.loop.send(to.member.id, message)


async def test_a_message_with_the_maximum_term_is_dropped(world):
    players = await world.cluster(3)
    term = players[0].member.status().term
    for _ in range(5):
        say(players[2], players[1], Heartbeat(Term(2**63 - 1), 1, 0.05, LogIndex(0)))
    await trio.sleep(1.0)
    assert players[1].member.status().term < term + TERMS_AHEAD_MAX
    assert players[1].member.status().dropped["message: term far ahead"] == 5
    assert await players[1].member.request(b"a move") == b"0"


async def test_a_reply_is_accepted_only_from_the_member_that_was_asked(world):
    players = await world.cluster(3)
    liar, asker = players[1], players[2]
    world.air.cut.add(players[0].address)  # so that the host cannot reply
    session = asker.member._parts.requests._session
    heard = []

    async def ask():
        heard.append(await asker.member.request(b"a move"))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask)
        await trio.sleep(0.01)
        number = max(asker.member._parts.requests._pending)
        say(liar, asker, Answer(Term(9), session, number, Verdict.APPLIED, b"a lie"))
        await trio.sleep(0.01)
        assert heard == []
    assert heard == [b"0"]


async def test_a_read_index_is_accepted_only_from_the_leader(world):
    players = await world.cluster(3)
    liar, reader = players[1], players[2]
    read = reader.member._parts.reads
    world.air.cut.add(players[0].address)
    done = []

    async def barrier():
        await reader.member.read_barrier()
        done.append(host_of(players[1:]))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(barrier)
        await trio.sleep(0.005)
        say(liar, reader, AnswerReadIndex(read._last_number, 0))
        await trio.sleep(0.005)
        assert done == []
    assert done[0] is not None


async def test_a_joiner_with_an_unusable_public_key_is_refused(world):
    players = await world.cluster(3)
    invite = Ticket.parse(await players[0].member.invite()).invite_id
    nobody = MemberInfo(failover.MemberId(bytes(32)), "zero", ("10.0.0.99:1",))
    with pytest.raises(failover.Refused, match="not a usable public key"):
        await players[2].member._parts.requests.act(Admit(nobody, invite))
    assert len(players[0].member.status().members) == 3


async def test_an_existing_member_with_an_unusable_key_does_no_harm(world):
    """A host that runs an older version may have admitted such a member."""
    players = await world.cluster(3)
    for player in players:
        peers, now = player.member._parts.engine._peers, trio.current_time()
        known = dict.fromkeys(player.member._parts.directory.members, ())
        with player.member._parts.engine._lock:
            peers.set_members(known | {failover.MemberId(bytes(32)): (world.air.transport().address,)}, {}, {})
            peers.connect(failover.MemberId(bytes(32)), now)
    await trio.sleep(1.0)
    assert await players[1].member.request(b"a move") == b"0"
    assert players[1].member.status().dropped["peer: unusable key"]


async def test_a_ticket_holder_cannot_supersede_a_generation(world):
    """The ticket holder claims that a later generation has replaced this member's generation."""
    first = await world.open(create=True)
    await until(lambda: first.member.is_host)
    second = await world.open(ticket=await first.member.invite())
    await until(lambda: voters(first) == 2)
    await settled([first, second])
    ticket = Ticket.parse(await second.member.invite())
    world.air.lose(first.address)
    await until(lambda: second.events(failover.QuorumLost))

    line = world.air.transport()
    stranger = Peers(
        private_key=os.urandom(32), cluster=ticket.cluster, name="stranger", incarnation=5, previous_incarnation=0,
        secrets=Secrets(0, SecretKey(bytes(32)), SecretKey(ticket.entry_key)), codec=WIRE, transmit=line.send,
        entropy=os.urandom, addresses=(line.address,), join_kinds=JOINER_KINDS,
    )  # fmt: skip
    contact = next(each for each in ticket.contacts if each.member == second.member.id)
    invite = Credentials(ticket.invite_id, ticket.invite_secret, ticket.entry_key)
    stranger.connect_as_joiner(contact.member, contact.addresses, invite, trio.current_time())

    async def speak():
        while True:
            while (datagram := line.receive_nowait()) is not None:
                stranger.datagram_received(*datagram, trio.current_time())
            if trio.current_time() >= stranger.deadline:
                stranger.tick(trio.current_time())
            await trio.sleep(0.002)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(speak)
        await until(lambda: stranger.is_connected(contact.member))
        ours = second.member.status().generation
        long = Ancestor(ours, LogIndex(2**62), (TermEnd(Term(2**62), LogIndex(2**62)),))
        later = Ancestor(failover.Generation(b"F" * 16), LogIndex(9), ())
        stranger.send_as_joiner(
            contact.member, Lineage((later, long), True, True, 0, 0, (), None), trio.current_time()
        )
        await trio.sleep(5.0)
        nursery.cancel_scope.cancel()
    assert second.events(failover.GenerationMet, failover.Stopped) == []


async def test_control_characters_in_a_refusal_reason_are_replaced(world):
    asks = failover.Settings(confirm_identity=True)
    host = await world.open(create=True, settings=asks)
    await until(lambda: host.member.is_host)
    ticket = await host.member.invite()

    async def refuse():
        await until(lambda: host.member.joiners)
        host.member.refuse(host.member.joiners[0].member, "no\x1b]0;owned\x07\n\x1b[2J")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(refuse)
        with pytest.raises(failover.NotAdmitted) as refused:
            await world.open(ticket=ticket, settings=asks)
    assert str(refused.value).endswith("no?]0;owned?\n?[2J")


async def test_a_ticket_can_redeem_only_its_own_invite(world, monkeypatch):
    """`Member.invites` exposes every invite id, so an id combined with a used-up ticket must not admit anyone."""
    host = await world.open(create=True)
    await until(lambda: host.member.is_host)
    used_up = await host.member.invite()
    await world.open(ticket=used_up)
    await host.member.invite()
    (other,) = (invite.id for invite in host.member.invites())
    encode = Codec.encode

    def swapped(codec, message):
        is_request = isinstance(message, JoinRequest)
        return encode(codec, dataclasses.replace(message, invite=other) if is_request else message)

    monkeypatch.setattr(Codec, "encode", swapped)
    with pytest.raises(failover.NotAdmitted, match="invite does not match the ticket"):
        await world.open(ticket=used_up)
    assert len(host.member.invites()) == 1


async def test_a_peer_list_longer_than_the_maximum_is_dropped(world):
    """A member without a leader contacts every listed peer, and a forged list could give them all one address."""
    liar, hearer = await world.cluster(2)
    handler, heard = hearer.member._parts.engine.listener, []
    handler.on_message = lambda sender, message: heard.append(message)
    crowd = tuple(MemberInfo(failover.MemberId(os.urandom(32)), "", ("10.0.0.99:1",)) for _ in range(300))
    for count in (INTRODUCED_MAX + 1, 300, INTRODUCED_MAX):
        say(liar, hearer, Introduction(crowd[:count]))
    await trio.sleep(1.0)
    assert [len(each.members) for each in heard if isinstance(each, Introduction)] == [INTRODUCED_MAX]


async def test_a_peer_list_causes_only_brief_limited_traffic_to_an_unresponsive_address(world):
    liar, hearer = await world.cluster(2)
    world.air.cut.add(liar.address)
    await until(lambda: hearer.events(failover.QuorumLost))
    sent = []
    world.air.carry = lambda data, source, target: target.ip == "10.0.0.99" and sent.append(len(data))
    crowd = tuple(MemberInfo(failover.MemberId(os.urandom(32)), "", ("10.0.0.99:1",)) for _ in range(70))
    hearer.member._parts.engine.listener.on_message(liar.member.id, Introduction(crowd))
    await trio.sleep(5)
    assert 0 < sum(sent) < 100_000
    sent.clear()
    await trio.sleep(60)
    assert not sent
