"""Two players of a room, each behind a NAT, survive each other's crash but not a broken connection."""

import pytest

from tests.system.network.support.homes import Router
from tests.system.network.support.relayed_cluster import RelayProcess
from tests.system.support.children import Child
from tests.system.support.room_party import Party


@pytest.fixture
def router():
    return Router.CONE


@pytest.fixture
def homes(open_homes, router):
    return open_homes(router, router, Router.NONE)


@pytest.fixture
def party(homes, tmp_path):
    """Ada and Ben in a match. They meet through a relay, and then punch a direct path if their NATs allow it."""
    ada, ben, server = homes.members

    def launch(program, options):
        return Child(program, options, {"Ada": ada, "Ben": ben}[options["name"]].prefix)

    with RelayProcess(server.prefix), Party(tmp_path, launch=launch, relay=server.address) as party:
        party.start_match("Ada", "Ben")
        party.wait_until_crash_is_survived()
        yield party


@pytest.mark.long
def test_two_players_behind_nats_are_killed_in_turn(party):
    party.kill_in_turn(20, "direct")


@pytest.mark.long
def test_a_player_can_be_killed_while_hole_punching_is_in_progress(party):
    """A returning player connects through the relay first, so these kills race the change of path."""
    party.kill_in_turn(20)


@pytest.mark.long
@pytest.mark.parametrize("router", [Router.RANDOM])
def test_two_players_on_a_relayed_path_are_killed_in_turn(party):
    party.kill_in_turn(20, "relayed")


@pytest.mark.long
def test_cutting_the_link_between_two_players_pauses_both(party, homes):
    with party.playing():
        homes.cut(homes.homes[0])
        party.check_stays_paused("Ada", "Ben")
        homes.mend(homes.homes[0])
    party.check_resumes()


@pytest.mark.long
def test_a_player_can_continue_alone_after_a_crash_that_a_broken_link_hid(party, homes):
    party.move()
    homes.cut(homes.homes[0])
    party.kill("Ada")
    party.check_stays_paused("Ben")
    party.running["Ben"].ask("continue_alone")
    party.move()
    homes.mend(homes.homes[0])
    party.join("Ada")
    party.wait_until_crash_is_survived()
    party.kill_during_play("Ben")
    party.check_history()
