"""`context.random` is identical on every member, uniformly distributed, and different for each command."""

from collections import Counter

from failover import Context, Epoch


def context(index, time=1.0):
    return Context(index, Epoch(bytes(16), 1), None, time)


def test_random_numbers_are_equal_on_all_members_and_differ_between_commands():
    def drawn(at):
        return [at.random.randint(1, 6) for _ in range(20)]

    assert drawn(context(7)) == drawn(context(7)) != drawn(context(8))
    assert drawn(context(7)) != drawn(context(7, time=2.0))


def test_the_random_sequence_is_stable_across_python_and_library_versions():
    chance = context(7).random
    assert chance.randint(1, 100) == 91
    cards = list(range(5))
    chance.shuffle(cards)
    assert cards == [0, 1, 3, 2, 4]
    assert (round(chance.random(), 6), chance.sample("abcdef", 3)) == (0.79921, ["f", "d", "e"])


def test_randint_is_uniformly_distributed():
    chance = context(1).random
    faces = Counter(chance.randint(1, 6) for _ in range(6_000))
    assert sorted(faces) == [1, 2, 3, 4, 5, 6]
    assert all(880 < count < 1_120 for count in faces.values())
