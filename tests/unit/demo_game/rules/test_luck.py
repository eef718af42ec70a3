from collections import Counter

from demo_game.rules import luck

SEED = bytes(range(32))


def test_draw_depends_only_on_its_key() -> None:
    first = luck.roll(SEED, "attack", 3, 1, 5)
    luck.roll(SEED, "attack", 3, 2, 5)  # another command between changes nothing
    assert luck.roll(SEED, "attack", 3, 1, 5) == first


def test_every_part_of_the_key_affects_the_draw() -> None:
    keys = [
        ("attack", 1, 1, 0),
        ("defence", 1, 1, 0),
        ("attack", 2, 1, 0),
        ("attack", 1, 2, 0),
        ("attack", 1, 1, 1),
    ]
    assert len({luck.draw(SEED, *key) for key in keys}) == len(keys)


def test_adjacent_numbers_in_a_key_are_unambiguous() -> None:
    assert luck.draw(SEED, "a", 1, 23) != luck.draw(SEED, "a", 12, 3)


def test_dice_are_fair() -> None:
    faces = Counter(face for k in range(3_000) for face in luck.roll(SEED, "attack", 0, k, 8))
    assert set(faces) == {1, 2, 3, 4, 5, 6}
    fair = 3_000 * 8 / 6
    # Chi-squared test, 5 degrees of freedom, p = 0.001.
    assert sum((count - fair) ** 2 / fair for count in faces.values()) < 20.5


def test_a_longer_roll_begins_with_the_shorter_one() -> None:
    assert luck.roll(SEED, "attack", 0, 0, 8)[:3] == luck.roll(SEED, "attack", 0, 0, 3)
    assert len(luck.roll(SEED, "attack", 0, 0, 100)) == 100


def test_shuffle_is_a_permutation_and_any_item_can_come_first() -> None:
    orders = [luck.shuffled([0, 1, 2, 3], bytes([n]) * 32, "order") for n in range(200)]
    assert all(sorted(order) == [0, 1, 2, 3] for order in orders)
    assert min(Counter(order[0] for order in orders).values()) > 30


def test_seal_identifies_the_next_attack_without_revealing_its_dice() -> None:
    assert luck.seal(SEED, 4, 2) == luck.seal(SEED, 4, 2) != luck.seal(SEED, 4, 3)
    assert len(luck.seal(SEED, 4, 2)) == 4
    assert luck.seal(SEED, 4, 2) != luck.draw(SEED, "attack", 4, 2)[:4]


def test_commitment_is_bound_to_its_seat() -> None:
    nonce = b"n" * 16
    hashes = {luck.nonce_hash(nonce, m, n) for m in (b"a" * 32, b"b" * 32) for n in (0, 1)}
    assert len(hashes) == 4


def test_every_nonce_and_the_game_change_the_seed() -> None:
    seeds = {luck.seed_of([b"a" * 16, b"b" * 16], 1), luck.seed_of([b"a" * 16, b"b" * 16], 2)}
    seeds |= {luck.seed_of([b"a" * 16], 1), luck.seed_of([b"b" * 16, b"a" * 16], 1)}
    assert len(seeds) == 4
