"""A host approves or rejects the members that ask to join."""

import pytest
import trio

import failover
from failover.net.secrets import Secrets
from failover.state.log_records import NewSecrets, OpenInvite
from tests.support.tally import member

ASKS = failover.Settings(confirm_identity=True, confirm_within_s=20.0)


# Full members.


async def test_invites_are_listed_and_closed():
    async with member(create=True) as founder:
        await founder.invite(uses=3, expires_s=0)
        await founder.invite(uses=1, expires_s=60)
        first, second = founder.invites()
        assert (first.uses, first.expires_at, second.uses) == (3, 0, 1)
        assert second.expires_at > 1_700_000_000
        await founder.close_invite(first.id)
        await founder.close_invite(first.id)
        assert founder.invites() == (second,)


@pytest.mark.parametrize(
    "action",
    [
        NewSecrets(Secrets(2, b"x" * 32, b"x" * 32)),
        OpenInvite(b"i" * 16, b"s" * 32, 0, 0),
        OpenInvite(b"i" * 16, b"s" * 32, 65, 0),
        OpenInvite(b"i" * 15, b"s" * 32, 1, 0),
        OpenInvite(b"i" * 16, b"s" * 31, 1, 0),
    ],
)
async def test_invalid_or_host_only_actions_are_refused(action):
    async with member(create=True) as founder:
        with pytest.raises(failover.Refused):
            await founder._parts.requests.act(action)


@pytest.mark.parametrize("answer", ["yes", "no"])
async def test_the_application_decides_about_a_joiner(answer):
    async with member(create=True, settings=ASKS) as founder:
        ticket = await founder.invite()

        async def decide() -> None:
            async for event in founder.events():
                if isinstance(event, failover.JoinRequested):
                    assert founder.joiners == (event,) and event.name == "zoe"
                    await trio.sleep(1.0)
                    if answer == "yes":
                        founder.admit(event.member)
                    else:
                        founder.refuse(event.member, "not today")
                    return

        async with trio.open_nursery() as nursery:
            nursery.start_soon(decide)
            if answer == "yes":
                async with member(ticket=ticket, name="zoe", settings=ASKS) as zoe:
                    assert failover.fingerprint(zoe.id) == zoe.fingerprint
                    with pytest.raises(failover.NotHost):
                        zoe.admit(founder.id)
            else:
                with pytest.raises(failover.NotAdmitted, match="not today"):
                    async with member(ticket=ticket, name="zoe", settings=ASKS):
                        pass
