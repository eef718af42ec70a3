"""The seats and the lobby of a game with a server script, under any order of commands."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import Epoch, UsageError
from failover.hosting import share_hosting
from failover.hosting.arguments import decode_options, encode_options
from failover.hosting.ending import EndFacts
from failover.hosting.player.matches import Lobby, Matches, Result
from failover.rooms.game import RoomRandom
from failover.rooms.host import gathering
from failover.rooms.host.referee import Referee
from failover.rooms.own_server import _HostedSchema, game_class
from failover.rooms.protocol import commands
from failover.rooms.protocol.state import RoomState

SEATS = 3
IDS = [bytes([number]) * 32 for number in range(5)]
ADA, BEN, CYN, DEV, _ = IDS
WITHOUT_TUNNEL = EndFacts(
    text="", has_tunnel=False, is_client_reading=False, is_rejoin_offered=False, is_resolving_code=False
)


class Table:
    """Runs commands as the host does."""

    def __init__(self):
        self._referee = Referee(_HostedSchema(game_class("org.example.table", version=1, max_players=SEATS)))
        self.room = RoomState()
        self.join(ADA)
        self.room = gathering.open_game(self.room.with_fields(phase="playing", match=1), b"", has_lobby=True)

    def run(self, command, sender=None):
        self.room, answer = self._referee.run(self.room, command, sender, 0.0, RoomRandom(Epoch(b"", 1), 0, 0.0))
        return answer.outcome.error

    def join(self, player):
        error = self.run(commands.Enter(player, player.hex()[:2], True))
        self.set_presence(player, True)
        return error

    def set_presence(self, player, is_connected):
        """None removes the player."""
        presence = {each.id: each.is_connected for each in self.room.people}
        if player in presence:
            presence[player] = is_connected
        people = [commands.Presence(key, "", value) for key, value in presence.items() if value is not None]
        self.run(commands.Members(tuple(people)))

    def end_match(self, result="Over."):
        self.room = gathering.end_match(self.room, result)

    def play_match(self, player, result):
        self.run(commands.PlayAgain(self.room.match), player)
        self.run(commands.StartServer(self.room.match), player)
        self.end_match(result)

    @property
    def seats(self):
        return {each.id: each.seat for each in self.room.people}

    @property
    def waiting(self):
        return [each.id for each in self.room.people if each.is_connected and not self.room.is_undecided(each.id)]


STEPS = st.tuples(
    st.sampled_from(["join", "disconnect", "remove", "again", "start", "end"]), st.sampled_from(IDS), st.booleans()
)


@given(st.lists(STEPS, max_size=40))
def test_seats_are_unique_and_stable_and_a_match_starts_only_as_promised(steps):
    table = Table()
    arrivals = [ADA]
    for action, player, is_late in steps:
        before = table.room
        seats = table.seats
        waiting = sorted(table.waiting, key=arrivals.index)
        if action == "join":
            assert bool(table.join(player)) == (player not in seats and len(seats) == SEATS)
        elif action in ("disconnect", "remove"):
            table.set_presence(player, False if action == "disconnect" else None)
        elif action == "end" and not before.is_gathering:
            table.end_match()
        elif action == "again":
            table.run(commands.PlayAgain(before.match - is_late), player)
        elif action == "start":
            table.run(commands.StartServer(before.match - is_late), player)

        if action == "remove":
            seats.pop(player, None)
        elif action == "join" and player not in seats and len(seats) < SEATS:
            seats[player] = min(set(range(SEATS)) - set(seats.values()))
            arrivals = [*(each for each in arrivals if each != player), player]
        assert table.seats == seats
        if action in ("again", "start") and is_late:
            assert table.room.script == before.script
        has_started = before.is_gathering and not table.room.is_gathering
        if action == "start" and before.is_gathering and waiting and not is_late:
            assert has_started == (player == waiting[0])
        elif action != "start" and before.is_gathering:
            now_waiting = {*table.waiting} & {*waiting, player}
            assert has_started == (len(now_waiting) == SEATS)
        if table.waiting:
            assert [each.id for each in table.room.people if each.is_owner] == [
                min(table.waiting, key=arrivals.index)
            ]


def follow(matches, table, player=BEN):
    matches.advance(table.room, player, SEATS, WITHOUT_TUNNEL)
    return matches.intermission


@pytest.fixture
def table():
    table = Table()
    table.join(BEN)
    table.run(commands.StartServer(1), ADA)
    return table


def test_a_result_stays_through_later_matches_and_choosing_leads_to_the_latest(table):
    matches = Matches()
    assert follow(matches, table) is None
    table.end_match("First.")
    result = follow(matches, table)
    table.play_match(ADA, "Second.")
    assert follow(matches, table) == result == Result(2, "First.")
    assert not matches.must_report_choice(table.room, BEN)

    matches.play_again(result, table.room)
    assert matches.must_report_choice(table.room, BEN)
    table.run(commands.PlayAgain(3), BEN)
    assert isinstance(follow(matches, table), Lobby)
    table.play_match(BEN, "Third.")
    assert follow(matches, table).text == "Third."
    matches.play_again(result, table.room)  # a click on a screen that is out of date
    assert not matches.must_report_choice(table.room, BEN)


def test_a_result_is_dropped_with_its_copy_of_a_split_game(table):
    matches = Matches()
    follow(matches, table)
    running = table.room
    table.end_match()
    assert isinstance(follow(matches, table), Result)
    table.room = running
    assert follow(matches, table) is None
    assert matches.may_connect(running)


def test_joining_a_copy_with_fewer_matches_shows_its_result_and_chooses_nothing(table):
    matches = Matches()
    follow(matches, table)
    table.end_match("Theirs.")
    theirs = table.room
    matches.play_again(follow(matches, table), table.room)
    table.run(commands.PlayAgain(2), BEN)
    follow(matches, table)
    table.play_match(BEN, "Mine.")
    assert follow(matches, table).text == "Mine."
    table.room = theirs
    matches.on_copy_discarded()
    assert follow(matches, table).text == "Theirs."
    assert not matches.must_report_choice(theirs, BEN)


def test_a_player_who_joins_the_other_copy_goes_straight_into_its_match(table):
    matches = Matches()
    follow(matches, table)
    table.end_match()
    table.run(commands.PlayAgain(2), ADA)
    table.run(commands.StartServer(2), ADA)
    matches.on_copy_discarded()
    assert follow(matches, table) is None
    assert matches.may_connect(table.room)


def test_the_result_of_a_match_that_the_player_has_missed_says_so(table):
    matches = Matches()
    follow(matches, table)
    table.end_match("First.")
    table.play_match(ADA, "Second.")
    assert follow(matches, table).text == "The others have played on without you. Their latest result: Second."


def test_a_newcomer_to_a_later_lobby_sees_no_result(table):
    table.end_match()
    table.join(CYN)
    assert follow(Matches(), table, CYN).can_start


def test_options_keep_their_plain_types():
    options = {"size": (8, 8), "name": "Zoë", "seed": b"\xff", "rules": {1: None}}
    assert decode_options(encode_options(options)) == options


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--size"], "must be a dict"),
        ({"map": object()}, r"server_options\['map'\]"),
        ({"map": "x" * 10_001}, "10,000 bytes"),
        ({"map": "x" * 10_000_000}, "10,000 bytes"),
    ],
)
def test_other_options_are_refused_before_a_game_opens(options, message):
    with pytest.raises(UsageError, match=message):
        share_hosting("org.example.table", server=__file__, server_options=options)


def test_options_need_a_script():
    with pytest.raises(UsageError, match="only together with server"):
        share_hosting("org.example.table", server_options={})
