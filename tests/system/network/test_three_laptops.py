"""Three laptops that play Hexhold lose their links one after another, down to the last, and return.

Hexhold's client needs threads. The room games take this test in virtual time, in `tests/simulation`.
"""

from itertools import permutations

import pytest

from tests.system.network.support.laptops import Hexholders


@pytest.mark.long
@pytest.mark.parametrize("play", ["idle", "moving"])
@pytest.mark.parametrize("returning", ["same order", "reverse order"])
@pytest.mark.parametrize("order", list(permutations(range(3))), ids=str)
def test_hexhold_continues_down_to_one_laptop_and_reunites(lan, tmp_path, observer, order, returning, play):
    first, second, last = order
    with Hexholders(lan.namespaces, tmp_path, observer) as game:
        game.gather(3)
        observer.wait_for_host()
        if play == "moving":
            assert game.take_turn(order)
            while game.take_turn((first, second)):  # an absent player's turn would last until a bot takes over
                pass
        lan.cut(first)
        game.wait_for_pair((second, last))
        lan.cut(second)
        game.wait_until_alone(last)
        if play == "moving":
            assert game.take_turn([last])
        for number in (first, second) if returning == "same order" else (second, first):
            lan.mend(number)
            game.running[number].expect("No moves were lost")
        assert game.take_turn(order)
        game.check_history()
        game.check_no_warnings()
