"""Fitness hints decide which member of a cluster becomes the host."""

import failover
from tests.support.waiting import until
from tests.support.world import host_of

# --- members ---


async def test_every_members_status_shows_the_fitness_scores_and_next_hosts(world):
    said = {0: 100, 1: 60, 2: 220}
    founder = await world.open(create=True, fitness=lambda: said[0])
    await until(lambda: founder.member.is_host)
    ticket = await founder.member.invite(uses=2)
    players = [founder, *[await world.open(ticket=ticket, fitness=lambda n=n: said[n]) for n in (1, 2)]]
    ids = [player.member.id for player in players]

    def shown(player):
        status = player.member.status()
        return {each.member: each.hint for each in status.members}, status.next_hosts

    await until(
        lambda: all(shown(p) == (dict(zip(ids, said.values(), strict=True)), (ids[2], ids[1])) for p in players)
    )
    said[1] = 255
    await until(lambda: all(shown(player)[1] == (ids[1], ids[2]) for player in players))
    await players[0].close()
    await until(lambda: host_of(players[1:]))
    assert players[1].member.is_host, "the fittest takes over"


async def test_fitness_is_measured_when_the_game_provides_none(world):
    founder = await world.open(create=True)
    await until(lambda: founder.member.is_host)
    await until(lambda: founder.member.status().members[0].hint > 200)


async def test_the_host_hands_over_to_a_fitter_member_when_configured(world):
    timing = failover.Timing(fitter_margin=50, fitter_dwell_s=5.0, fitter_rest_s=5.0)
    settings = failover.Settings(timing=timing)
    founder = await world.open(create=True, fitness=lambda: 100, settings=settings)
    await until(lambda: founder.member.is_host)
    other = await world.open(ticket=await founder.member.invite(), fitness=lambda: 200, settings=settings)
    await until(lambda: other.member.is_host, 40.0)
    assert await founder.member.request(b"on") == b"0"
