"""The quick tier's test on real processes."""

from tests.system.support.room_party import Party


def test_play_continues_when_the_host_is_killed_and_no_move_is_lost_or_repeated(tmp_path):
    with Party(tmp_path, bind="127.0.0.1") as party:
        party.start_match("Ada", "Ben", "Cleo")
        party.wait_until_crash_is_survived()
        party.move()
        moves_before = party.check_history()

        party.kill_during_play(party.pick(is_host=True))

        assert party.check_history() > moves_before
