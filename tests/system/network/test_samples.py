"""The samples, exactly as printed, let a player answer every prompt, and explain a mistake in one line.

Each laptop is a network namespace, so both sides of a split can bind a sample's fixed port.
"""

import re

import pytest

from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.network.support.samples import SAMPLES, Sample, Table, expect_host, interrupt, only_line

TAKING_TURNS = ("tic-tac-toe", "cards")
"""Only one of the two players can move in these games, so the test cannot split them."""


def samples(*in_ci):
    return [*in_ci, *long(*(name for name in SAMPLES if name not in in_ci))]


@pytest.fixture
def table(open_lan, tmp_path, name):
    with Table(open_lan(2), tmp_path, SAMPLES.get(name, Sample(name))) as table:
        yield table


@pytest.mark.parametrize("name", samples("trio"))
def test_a_player_resumes_alone_and_can_end_the_split_that_follows(table, name, observer, relaxed_timing):
    ada, ben = table.gather()
    observer.wait_for_host(voters=2)
    table.quit(ada)
    expect_host(ben, "Ben")
    if name not in TAKING_TURNS:
        table.move(ben)

    # Ben keeps playing where Ada cannot reach him.
    table.lan.drop_incoming(0, {1})
    table.lan.drop_incoming(1, {0})
    ada = table.start("Ada")
    expect_host(ada, "Ada", since=table.choose(ada, "Continue alone"))
    ada.expect(table.sample.started)
    if name in TAKING_TURNS:
        return
    table.move(ada)

    table.lan.drop_incoming(0, ())
    table.lan.drop_incoming(1, ())
    ada.expect("The game has split")
    table.choose(ada, "Keep this game")
    expect_host(ben, "Ada", since=table.choose(ben, "Join the other game"))
    table.quit(ben)
    table.quit(ada)


@pytest.mark.long
@pytest.mark.parametrize("name", ["own-server"])
def test_a_real_time_server_splits_without_any_input(table, observer):
    ada, ben = table.gather()
    pids = [ada.pid, ben.pid]
    generation = observer.wait_for_pair(pids).generation
    table.lan.drop_incoming(0, {1})
    table.lan.drop_incoming(1, {0})
    wait_for(lambda: sum(each.is_host and each.generation != generation for each in observer.reports()) == 2)
    for player in (ada, ben):
        table.move(player)

    table.lan.drop_incoming(0, ())
    table.lan.drop_incoming(1, ())
    ada.expect("The game has split")
    table.choose(ben, "Join the other game")
    observer.wait_for_pair(pids)


@pytest.mark.parametrize("name", samples("guess"))
def test_a_sample_explains_a_mistake_in_one_line(table, relaxed_timing):
    ada = table.start("Ada")
    assert "code" in table.refusal(table.enter("Ben", "Ben", table.code[:-1]))
    assert re.search("already|another", table.refusal(table.start("Ada")))
    table.interrupt(ada)


@pytest.mark.long
@pytest.mark.parametrize("name", ["trio", "own-server"])
def test_a_sample_explains_the_code_of_no_game_in_one_line(table, relaxed_timing):
    table.start("Ada")
    assert "code" in table.refusal(table.enter("Ben", "Ben", "K7QF-3MDA"))


@pytest.mark.long
@pytest.mark.parametrize("name", ["counter.py", "shared_counter.py", "tag_trio.py", "tag_loop.py"])
def test_a_mistake_ends_a_low_level_sample_with_one_line(table, tmp_path, relaxed_timing):
    ada = table.run("Ada", tmp_path / "ada.db")
    ticket = ada.expect(r"(failover1-\w+)\n")[1]
    assert "ticket" in only_line(table.run("Ben", tmp_path / "ben.db", ticket[:-5]))
    assert "ada.db" in only_line(table.run("Ada", tmp_path / "ada.db"))
    interrupt(ada)
