"""The rules of the party game."""

import pytest

from demo_game.party.answers import normalized
from demo_game.party.prompts import BOT_ANSWERS, PROMPTS
from demo_game.party.rules import ANSWER_MAX, SECONDS, SillyQuestions
from demo_game.party.state import ROUNDS
from demo_game.party.view import Entry
from failover.rooms import GameEvent, InvalidMove, LocalRoom

NAMES = ["Ada", "Ben", "Cyn"]
SCOTLAND = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"


@pytest.fixture
def room():
    return LocalRoom(SillyQuestions, NAMES)


def answer(room, **texts):
    for name, text in texts.items():
        room.send(name, SillyQuestions.answer, room.state.round, text)


def vote(room, **texts):
    for name, text in texts.items():
        room.send(name, SillyQuestions.vote_in_round, room.state.round, text)


def run_out_the_clock(room):
    room.advance(room.time_left(SillyQuestions.next_step))


def reveal_all(room):
    while room.view(None).unrevealed:
        run_out_the_clock(room)


def scores(room):
    return [room.view(None).scores.get(player.id, 0) for player in room.players]


def test_a_match_has_a_winner_and_a_rematch_has_new_questions(room):
    prompts = set()
    for _ in range(ROUNDS):
        prompts.add(room.view(None).prompt)
        answer(room, Ada="pear", Ben="fig", Cyn="apple")
        vote(room, Ada="fig", Ben="pear", Cyn="pear")
        reveal_all(room)
        assert room.view(None).entries == [
            Entry("pear", ["Ada"], ["Ben", "Cyn"]),
            Entry("fig", ["Ben"], ["Ada"]),
            Entry("apple", ["Cyn"], []),
        ]
        room.advance(SECONDS["reveal"])
    assert (room.phase, room.result, scores(room)) == ("over", ["Ada"], [8, 4, 0])
    room.rematch()
    assert scores(room) == [0, 0, 0]
    assert len(prompts | set(room.state.prompts)) == 2 * ROUNDS


def test_answers_are_secret_until_the_vote():
    def seen_by_others(text):
        room = LocalRoom(SillyQuestions, NAMES)
        answer(room, Ada=text)
        with pytest.raises(InvalidMove) as guess:
            vote(room, Ben=BOT_ANSWERS[0])
        actions = SillyQuestions().actions(room.state, room.players[1])
        return room.view("Ben"), room.view(None), room.poll("Ben"), actions, str(guess.value)

    assert seen_by_others(BOT_ANSWERS[0]) == seen_by_others("fig")


def test_authors_and_votes_are_secret_until_the_reveal():
    def seen_by_others(choice, **texts):
        room = LocalRoom(SillyQuestions, NAMES)
        answer(room, **texts, Cyn="apple")
        vote(room, Ada=choice)
        assert not any(isinstance(event, GameEvent) for event in room.poll("Cyn"))
        return room.view("Cyn"), room.view(None), SillyQuestions().actions(room.state, room.players[2])

    first = seen_by_others("fig", Ada="pear", Ben="fig")
    assert first == seen_by_others("apple", Ada="fig", Ben="pear") == seen_by_others("fig", Ben="fig", Ada="pear")


def test_equal_answers_share_their_votes_and_no_author_can_vote_for_them(room):
    answer(room, Ada="fig", Ben=" fig\n", Cyn="apple")
    for name in ("Ada", "Ben"):
        with pytest.raises(InvalidMove, match="your own"):
            vote(room, **{name: "fig"})
    vote(room, Ada="apple", Ben="apple", Cyn="fig")
    reveal_all(room)
    assert scores(room) == [1, 1, 2]


def test_answers_that_differ_in_case_or_quotes_are_one_entry(room):
    answer(room, Ada='Mom\'s "soup"', Ben="mom\u2019s \u201cSOUP\u201d")
    assert room.view("Ben").answer == "mom\u2019s \u201cSOUP\u201d"  # or Ben would learn Ada's answer
    answer(room, Cyn="apple")
    assert room.view(None).entries == [Entry('Mom\'s "soup"'), Entry("apple")]
    with pytest.raises(InvalidMove, match="your own"):
        vote(room, Ben='Mom\'s "soup"')


def test_the_reveal_ends_with_the_winner_and_no_view_is_ahead_of_it(room):
    answer(room, Ada="pear", Ben="fig", Cyn="apple")
    vote(room, Ada="fig", Ben="pear", Cyn="pear")
    seen = []
    while room.view(None).step == "reveal":
        assert room.view("Cyn").entries == room.view(None).entries
        seen.append(([entry.text for entry in room.view(None).entries], scores(room)))
        run_out_the_clock(room)
    assert seen == [(["apple"], [0, 0, 0]), (["fig", "apple"], [0, 1, 0]), (["pear", "fig", "apple"], [2, 1, 0])]


def test_only_the_final_round_is_announced_as_double(room):
    points = []
    for _ in range(ROUNDS):
        points.append(room.view("Ada").points_per_vote)
        room.advance(SECONDS["writing"] + SECONDS["reveal"])
    assert points == [1, 1, 2]


def test_a_draft_is_secret_and_counts_when_the_time_runs_out(room):
    answer(room, Ada="pear", Ben="fig")
    before = room.view("Ada")
    room.send("Cyn", SillyQuestions.save_draft, 1, " app ")
    assert room.view("Ada") == before
    run_out_the_clock(room)
    assert room.view("Cyn").answer == "app"


def test_a_draft_counts_when_the_step_ends_early(room):
    room.send("Cyn", SillyQuestions.save_draft, 1, "app")
    room.disconnect("Cyn")
    answer(room, Ada="pear", Ben="fig")
    assert Entry("app") in room.view(None).entries


def test_a_sent_answer_counts_until_another_is_sent(room):
    answer(room, Ada="pear", Ben="fig")
    room.send("Ada", SillyQuestions.save_draft, 1, "q")
    answer(room, Ben="plum", Cyn="apple")
    assert room.view(None).entries == [Entry("apple"), Entry("pear"), Entry("plum")]


def test_no_built_in_question_is_repeated_until_all_have_been_asked(room):
    asked = []
    for _ in range(len(PROMPTS) // ROUNDS):
        asked += room.state.prompts
        room.advance(ROUNDS * sum(SECONDS.values()))
        room.rematch()
    assert sorted(asked) == sorted(PROMPTS)


def test_a_latecomer_in_a_vacated_seat_is_the_last_to_become_the_owner():
    room = LocalRoom(SillyQuestions, [*NAMES, *"DEFGHIJKL"])

    def owners():
        return [each.name for each in room.players if each.is_owner]

    for leaver, latecomer in (("Ada", "Max"), ("Cyn", "Ned")):
        room.leave(leaver)
        room.join(latecomer)
    assert owners() == ["Ben"]
    room.disconnect("Ben")
    assert owners() == ["D"]
    room.reconnect("Ben")
    room.advance(ROUNDS * sum(SECONDS.values()))
    room.rematch()
    assert owners() == ["Ben"]


def test_the_vote_waits_for_a_disconnected_player_who_has_answered(room):
    answer(room, Ada="pear", Ben="fig", Cyn="apple")
    room.disconnect("Ada")
    vote(room, Ben="pear", Cyn="pear")
    assert (room.view(None).step, room.view(None).awaited) == ("voting", [room.players[0].id])


def test_a_late_vote_does_not_count_for_the_next_ballot(room):
    answer(room, Ada="pear", Ben="fig", Cyn="apple")
    while room.state.round == 1:
        run_out_the_clock(room)
    answer(room, Ada="pear", Ben="fig", Cyn="apple")
    with pytest.raises(InvalidMove, match="time for that vote is up"):
        room.send("Ada", SillyQuestions.vote_in_round, 1, "fig")


def test_longer_timers_apply_to_writing_and_voting():
    room = LocalRoom(SillyQuestions, NAMES, start=False)
    room.send("Ada", SillyQuestions.set_timers, 10)
    room.start()
    assert room.time_left(SillyQuestions.next_step) == room.view(None).seconds == 600
    answer(room, Ada="pear", Ben="fig", Cyn="apple")
    assert room.time_left(SillyQuestions.next_step) == 300


def test_own_prompts_are_all_asked_before_one_is_repeated():
    own = [f"Question {number}?" for number in range(2 * ROUNDS)]
    room = LocalRoom(SillyQuestions, NAMES, start=False)
    room.send("Ada", SillyQuestions.set_prompts, own)
    room.start()
    first = room.state.prompts
    room.send("Ada", SillyQuestions.new_game)
    room.advance(0)
    room.rematch()
    assert sorted(first + room.state.prompts) == own


def test_a_late_answer_does_not_count_for_the_next_question(room):
    room.advance(SECONDS["writing"] + SECONDS["reveal"])
    with pytest.raises(InvalidMove, match="time for answers is up"):
        room.send("Ada", SillyQuestions.answer, 1, "fig")


def test_the_timers_finish_a_match_in_which_no_player_moves(room):
    room.advance(ROUNDS * sum(SECONDS.values()))
    assert (room.phase, room.result) == ("over", [])


def test_a_disconnected_player_is_not_waited_for(room):
    room.disconnect("Cyn")
    answer(room, Ada="pear", Ben="fig")
    vote(room, Ada="fig", Ben="pear")
    room.advance(ROUNDS * sum(SECONDS.values()))
    assert sorted(room.result) == ["Ada", "Ben"]


def test_a_departure_withdraws_the_answer_and_can_end_the_step():
    room = LocalRoom(SillyQuestions, [*NAMES, "Dev"])
    answer(room, Ada="pear", Ben="fig", Cyn="something rude")
    room.leave("Cyn")
    room.leave("Dev")
    assert room.view(None).entries == [Entry("fig"), Entry("pear")]


def test_a_late_joiner_inherits_nothing_with_a_vacated_seat():
    room = LocalRoom(SillyQuestions, [*NAMES, *"DEFGHIJKL"])
    answer(room, Ada="pear", Ben="fig")
    room.advance(SECONDS["writing"])
    room.leave("Ada")
    room.join("Max")
    assert (room.players[0].name, room.view("Max").answer) == ("Max", None)
    vote(room, Max="pear")
    room.advance(SECONDS["voting"])
    reveal_all(room)
    assert room.view(None).entries[0] == Entry("pear", ["Ada"], ["Max"])
    assert scores(room)[0] == 0


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("  two\r\n\tlines\u2028 ", "two lines"),
        ("a\x00\x1b\u202e\u200b b", "a b"),
        ("a\U000e0067\U000e007f", "a"),
        (SCOTLAND, SCOTLAND),
        ("⠓⠊\u2800⠓⠊", "⠓⠊\u2800⠓⠊"),
        ("cafe\u0301", "café"),
        ("👩\u200d🚀", "👩\u200d🚀"),
        ("<img src=x onerror=alert(1)>", "<img src=x onerror=alert(1)>"),
    ],
)
def test_answers_are_normalized(text, expected):
    assert normalized(text) == expected


@pytest.mark.parametrize("text", ["", " \n\u200b\u200d", "\u2800", "\u3164 \ufe0f", "x" * (ANSWER_MAX + 1)])
def test_an_empty_or_long_answer_is_rejected(room, text):
    with pytest.raises(InvalidMove, match="1 to 60 characters"):
        answer(room, Ada=text)


def test_there_are_enough_questions_and_answers_for_bots():
    assert len(set(PROMPTS)) == len(PROMPTS) >= 30
    assert len({normalized(text) for text in BOT_ANSWERS}) > SillyQuestions.max_players
