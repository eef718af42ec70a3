"""`simulate` runs a game with `state_types`, and finds one that keeps state outside of them."""

import pytest

from failover.testing import simulate
from tests.support.tiers import long, seeds_until
from tests.system.processes.programs.engines import meadow, sheep


@pytest.mark.parametrize("runs", [1, *long(2)])
@pytest.mark.filterwarnings("ignore:no match started")
def test_sprites_keep_their_groups_through_faults(runs):
    eaten = []

    def check(world):
        eaten.append(sum(each.eaten for each in world.flock))
        assert eaten[-1] + len(world.clover) == 15
        assert set(world.everything) == {*world.flock, *world.clover}

    for seed in seeds_until(lambda: any(eaten), range(2), at_least=runs):
        simulate(sheep.Rules, check=check, seeds=[seed], seconds=20)
    assert max(eaten) > 0


def test_a_counter_on_a_class_fails_the_run(monkeypatch):
    def run(self, distance):
        meadow.Sheep.eaten += 1

    monkeypatch.setattr(meadow.Sheep, "eaten", 0)
    monkeypatch.setattr(meadow.Sheep, "run", run)
    with pytest.raises(AssertionError, match=r"Sheep\.eaten has changed"):
        simulate(sheep.Rules, seeds=range(3), seconds=20)  # in some runs, no sheep ever moves
