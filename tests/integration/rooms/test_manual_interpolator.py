"""The manual's interpolator, on the views of a streamed room."""

import itertools

import pytest
import trio

from failover.rooms import Game, tick
from tests.support.readme import blocks

FRAME_S = 1 / 120


def walk(rate):
    class Walk(Game[list[float]]):
        id = "org.example.walk"
        live_type = bool

        def setup(self, ctx):
            return [0.0]

        @tick(rate, stream=True)
        def update(self, position, ctx, dt):
            if ctx.live.get(1):
                position[0] += dt

    return Walk


@pytest.mark.parametrize("rate", [20, 60])
async def test_the_interpolator_starts_from_rest_without_a_jump_or_a_stall(party, rate):
    sample = {}
    exec(blocks("docs/rooms/real-time.md")[1], sample)
    interpolator = sample["Interpolator"]()
    ada, ben = await party.lobby(walk(rate), ("Ada", "Ben"))
    await ada.room.start()
    await ben.until(lambda room: room.phase == "playing")
    drawn = []
    for is_walking, seconds in [(False, 1.5), (True, 0.5)]:
        ben.room.publish(is_walking)
        for _ in range(round(seconds / FRAME_S)):
            await trio.sleep(FRAME_S)
            ben.room._refresh()
            (old,), (new,), share = interpolator.update(ben.room.view_time, ben.room.view, FRAME_S)
            drawn.append(old + share * (new - old))
    speeds = [(after - before) / FRAME_S for before, after in itertools.pairwise(drawn) if after]
    assert len(speeds) > 0.3 / FRAME_S
    assert max(speeds) < 1.1
    assert min(speeds) > 0.1
