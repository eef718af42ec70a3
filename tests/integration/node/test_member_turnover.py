"""Tests that a long-running cluster keeps admitting members as others join and leave."""

from tests.support.tally import member


async def test_thirty_members_can_join_and_leave_in_turn() -> None:
    async with member(create=True) as founder:
        for _ in range(30):
            async with member(ticket=await founder.invite()) as guest:
                await guest.leave()
        assert len(founder.status().members) == 1
