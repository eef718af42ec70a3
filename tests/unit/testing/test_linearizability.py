"""The linearizability checker accepts valid histories, explains invalid ones, and agrees with brute force."""

import random
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from failover.testing import (
    ANY_REPLY,
    Add,
    Append,
    AppendOnlyList,
    CompareAndPut,
    CompareAndSet,
    Counter,
    Get,
    KeyValue,
    Put,
    Read,
    Register,
    Result,
    Undecided,
    Violation,
    Write,
    check_linearizable,
    check_order,
)
from tests.support.tiers import examples
from tests.unit.testing.support.histories import (
    REFUSED,
    SILENT,
    UNKNOWN,
    Span,
    history_of,
    is_linearizable_by_brute_force,
    random_spans,
)

REGISTER, COUNTER, LIST, MAP = Register(0), Counter(), AppendOnlyList(), KeyValue()
ASKS = {
    REGISTER: [Read(), Write(1), Write(2), CompareAndSet(1, 2), CompareAndSet(2, 3)],
    COUNTER: [Read(), Add(1), Add(2)],
    LIST: [Read(), Append("x"), Append("y")],
    MAP: [Get("a"), Put("a", 1), Put("b", 2), Get("b"), CompareAndPut("a", 1, 3), Put("a", None)],
}
MODELS = pytest.mark.parametrize("model", ASKS, ids=lambda model: type(model).__name__)

WRONG = {
    "a stale read": (REGISTER, Span(0, 1, Write(1), None), Span(2, 3, Write(2), None), Span(4, 5, Read(), 1)),
    "a read of a value that was never written": (REGISTER, Span(0, 1, Write(1), None), Span(2, 3, Read(), 7)),
    "an old value after the new one was seen": (
        REGISTER,
        Span(0, 9, Write(1), None),
        Span(1, 2, Read(), 1),
        Span(3, 4, Read(), 0),
    ),
    "a lost update": (COUNTER, Span(0, 1, Add(1), 1), Span(2, 3, Add(1), 2), Span(4, 5, Read(), 1)),
    "two conflicting compare-and-sets that both succeeded": (
        REGISTER,
        Span(0, 3, CompareAndSet(0, 1), True),
        Span(1, 4, CompareAndSet(0, 2), True),
    ),
    "a duplicate effect": (LIST, Span(0, 1, Append("a"), 1), Span(2, 3, Read(), ("a", "a"))),
    "a duplicate effect long after": (
        LIST,
        Span(0, 1, Append("a"), 1),
        Span(2, 3, Append("b"), 2),
        Span(4, 5, Append("c"), 4),
    ),
    "the effect of a refused request": (
        LIST,
        Span(0, 1, Append("a"), REFUSED),
        Span(2, 3, Read(), ("a",)),
    ),
    "the effect of a request refused later": (
        LIST,
        Span(0, 9, Append("a"), REFUSED),
        Span(2, 3, Read(), ("a",)),
    ),
    "the reply of another operation": (COUNTER, Span(0, 1, Add(1), 3), Span(2, 3, Add(2), 1)),
    "an order against real time": (
        LIST,
        Span(0, 1, Append("a"), ANY_REPLY),
        Span(2, 3, Append("b"), ANY_REPLY),
        Span(4, 5, Read(), ("b", "a")),
    ),
    "two readers that saw different orders": (
        LIST,
        Span(0, 9, Append("a"), ANY_REPLY),
        Span(0, 9, Append("b"), ANY_REPLY),
        Span(10, 11, Read(), ("a", "b")),
        Span(10, 11, Read(), ("b", "a")),
    ),
    "an unknown outcome that took effect twice": (
        LIST,
        Span(0, 1, Append("a"), UNKNOWN),
        Span(2, 3, Read(), ("a",)),
        Span(4, 5, Read(), ("a", "a")),
    ),
    "an unknown outcome that took effect twice, around another operation": (
        COUNTER,
        Span(0, 1, Add(5), UNKNOWN),
        Span(2, 3, Add(1), 6),
        Span(4, 5, Add(1), 12),
    ),
    "an unknown outcome that took effect and was undone": (
        REGISTER,
        Span(0, 1, Write(1), UNKNOWN),
        Span(2, 3, Read(), 1),
        Span(4, 5, Read(), 0),
    ),
    "an effect before its invocation": (REGISTER, Span(0, 1, Read(), 1), Span(2, 3, Write(1), UNKNOWN)),
    "an acknowledged operation without effect": (LIST, Span(0, 1, Append("a"), 1), Span(2, 3, Read(), ())),
    "an acknowledged operation with any reply and no effect": (
        LIST,
        Span(0, 1, Append("a"), ANY_REPLY),
        Span(2, 3, Read(), ()),
    ),
    "a stale read of one key among many": (
        MAP,
        *(Span(i, i + 20, Put(f"k{i}", i), None) for i in range(20)),
        Span(50, 51, Put("a", 1), None),
        Span(52, 53, Get("a"), None),
    ),
}

RIGHT = {
    "an empty history": (REGISTER,),
    "a read between two concurrent writes": (
        REGISTER,
        Span(0, 9, Write(1), None),
        Span(0, 9, Write(2), None),
        Span(1, 2, Read(), 1),
        Span(3, 4, Read(), 2),
    ),
    "an unknown outcome without effect": (REGISTER, Span(0, 1, Write(1), UNKNOWN), Span(2, 3, Read(), 0)),
    "an unknown outcome that took effect much later": (
        REGISTER,
        Span(0, 1, Write(1), UNKNOWN),
        Span(2, 3, Read(), 0),
        Span(4, 5, Write(2), None),
        Span(6, 7, Read(), 2),
        Span(8, 9, Read(), 1),
    ),
    "an unanswered operation that took effect": (
        LIST,
        Span(0, 1, Append("a"), SILENT),
        Span(2, 3, Append("b"), 2),
        Span(4, 5, Read(), ("a", "b")),
    ),
    "a refused operation without effect": (LIST, Span(0, 1, Append("a"), REFUSED), Span(2, 3, Read(), ())),
    "two equal unknown outcomes that both took effect": (
        COUNTER,
        Span(0, 1, Add(5), UNKNOWN),
        Span(0, 1, Add(5), UNKNOWN),
        Span(4, 5, Read(), 10),
    ),
    "a response and an invocation at the same time": (REGISTER, Span(0, 1, Write(1), None), Span(1, 2, Read(), 0)),
    "a write of the initial value that must be ordered last": (
        REGISTER,
        Span(0, 9, Write(1), None),
        Span(0, 9, Write(0), None),
        Span(10, 11, Read(), 0),
    ),
    "misleading place hints": (
        REGISTER,
        Span(0, 1, Write(1), None, place=9),
        Span(2, 3, Write(2), None, place=1),
        Span(4, 5, Read(), 2),
    ),
}


@pytest.mark.parametrize("story", WRONG)
def test_a_non_linearizable_history_is_rejected_with_an_explanation(story):
    model, *spans = WRONG[story]
    history = history_of(*spans)
    verdict = check_linearizable(history, model)
    assert verdict.result is Result.VIOLATED
    assert "no order explains this response" in verdict.explanation
    assert len(verdict.operations) <= len(history)
    with pytest.raises(Violation, match="not linearizable"):
        verdict.require()


@pytest.mark.parametrize("story", RIGHT)
def test_a_linearizable_history_is_accepted(story):
    model, *spans = RIGHT[story]
    verdict = check_linearizable(history_of(*spans), model)
    assert verdict.is_linearizable
    verdict.require()


@MODELS
@given(seed=st.integers(0, 2**32), number=st.integers(0, 40), width=st.sampled_from([0.1, 1.0, 3.0, 8.0]))
@settings(deadline=None, max_examples=examples(60))
def test_a_history_built_from_a_sequential_execution_is_always_accepted(model, seed, number, width):
    for with_places in (True, False):
        spans = random_spans(seed, model, ASKS[model], number, width=width, with_places=with_places)
        verdict = check_linearizable(history_of(*spans), model)
        assert verdict.is_linearizable, verdict.explanation


@MODELS
@given(seed=st.integers(0, 2**32), number=st.integers(1, 6), changes=st.integers(0, 3))
@settings(deadline=None, max_examples=examples(150))
def test_brute_force_agrees_about_tiny_histories(model, seed, number, changes):
    dice = random.Random(seed)
    spans = random_spans(seed, model, ASKS[model], number, with_places=dice.random() < 0.5)
    for _ in range(changes):
        spans = spoilt(spans, dice)
    history = history_of(*spans)
    verdict = check_linearizable(history, model)
    assert verdict.is_linearizable == is_linearizable_by_brute_force(list(history), model)
    if verdict.result is Result.VIOLATED:
        assert not is_linearizable_by_brute_force(list(verdict.operations), model)


def spoilt(spans: list[Span], dice: random.Random) -> list[Span]:
    """Apply one random mutation that may make the history non-linearizable."""
    at, other = dice.randrange(len(spans)), dice.randrange(len(spans))
    one = spans[at]
    match dice.randrange(5):
        case 0:  # use another operation's reply
            one = replace(one, heard=spans[other].heard)
        case 1:  # shift the operation in time
            shift = dice.uniform(-5, 5)
            one = replace(one, begins=one.begins + shift, ends=one.ends + shift)
        case 2:  # claim that the operation was refused
            one = replace(one, heard=REFUSED)
        case 3:  # drop the operation
            return spans[:at] + spans[at + 1 :] if len(spans) > 1 else spans
        case 4:
            one = replace(one, ends=one.begins + (one.ends - one.begins) / 4)
    return [*spans[:at], one, *spans[at + 1 :]]


def test_mutations_often_but_not_always_break_linearizability():
    """Otherwise the comparison with brute force would prove little."""
    wrong = 0
    for seed in range(200):
        dice = random.Random(seed)
        spans = random_spans(seed, COUNTER, ASKS[COUNTER], 6)
        wrong += not check_linearizable(history_of(*spoilt(spoilt(spans, dice), dice)), COUNTER).is_linearizable
    assert 50 < wrong < 190


@pytest.mark.slow
@pytest.mark.parametrize("with_places", [True, False])
@pytest.mark.parametrize("model", [REGISTER, COUNTER, MAP], ids=["register", "counter", "map"])
def test_thousands_of_operations_are_checked_in_few_steps(model, with_places):
    spans = random_spans(1, model, ASKS[model], 3000, width=15.0, with_places=with_places)
    verdict = check_linearizable(history_of(*spans), model)
    assert verdict.is_linearizable, verdict.explanation
    assert verdict.steps < 60 * len(spans)


@pytest.mark.long
@pytest.mark.parametrize("with_places", [True, False])
def test_a_long_append_only_history_is_decided_with_or_without_place_hints(with_places):
    asks = [Append(number) for number in range(2000)]
    spans = []
    dice = random.Random(2)
    state = LIST.initial()
    for instant, ask in enumerate(asks):
        begins, ends = instant - dice.uniform(0, 15), instant + dice.uniform(0, 15)
        if dice.random() < 0.03:
            spans.append(Span(begins, ends, ask, UNKNOWN))
            continue
        state, reply = LIST.apply(state, ask)
        heard = dice.choice((UNKNOWN, SILENT)) if dice.random() < 0.1 else reply
        spans.append(Span(begins, ends, ask, heard, instant if with_places else None))
    spans.append(Span(5000, 5001, Read(), state.items()))
    assert check_linearizable(history_of(*spans), LIST).is_linearizable
    spans[-1] = Span(5000, 5001, Read(), state.items()[:-1])
    assert check_linearizable(history_of(*spans), LIST).result is Result.VIOLATED


def test_exceeding_the_step_limit_is_undecided_and_not_a_success():
    spans = [Span(0, 100, Write(number), None) for number in range(14)]
    spans.append(Span(101, 102, Read(), "nothing like it"))
    verdict = check_linearizable(history_of(*spans), REGISTER, steps_max=2000)
    assert verdict.result is Result.UNDECIDED
    assert not verdict.is_linearizable
    assert verdict.steps < 2200
    with pytest.raises(Undecided, match="undecided after"):
        verdict.require()


@pytest.mark.parametrize(("read", "result"), [(1, Result.UNDECIDED), (2, Result.VIOLATED)])
def test_undecided_partitions_do_not_hide_a_violation_in_a_later_one(read, result):
    spans = [Span(0, 100, Put(key, number), ANY_REPLY) for key in "abc" for number in range(14)]
    spans += [Span(101, 102, Get(key), "nothing like it") for key in "abc"]
    spans += [Span(103, 104, Put("d", 1), ANY_REPLY), Span(105, 106, Get("d"), read)]
    verdict = check_linearizable(history_of(*spans), MAP, steps_max=2000)
    assert verdict.result is result
    assert ("partition 'd'" in verdict.explanation) is (result is Result.VIOLATED)
    assert verdict.steps < 4200


def test_partitions_are_checked_independently():
    """Checked together, these operations would have 2**40 subsets."""
    spans = [Span(0, 100, Put(f"key {key}", value), ANY_REPLY) for key in range(20) for value in range(2)]
    spans += [Span(101, 102, Get(f"key {key}"), 1) for key in range(19)]
    assert check_linearizable(history_of(*spans), MAP).is_linearizable
    spans += [Span(101, 102, Get("key 19"), 2)]
    verdict = check_linearizable(history_of(*spans), MAP)
    assert verdict.result is Result.VIOLATED
    assert "in partition 'key 19'" in verdict.explanation
    assert {each.asked.key for each in verdict.operations} == {"key 19"}


def test_the_explanation_ends_at_the_first_invalid_operation():
    spans = [Span(number, number + 0.5, Add(1), number + 1) for number in range(100)]
    spans[40] = Span(40, 40.5, Add(1), 40)
    verdict = check_linearizable(history_of(*spans), COUNTER)
    assert len(verdict.operations) == 41
    assert verdict.explanation.splitlines() == [
        "not linearizable: the first 41 of 100 operations have no valid order",
        "  valid order of the 40 preceding operations:",
        "    ...",
        *(
            f"    {number}.000000 .. {number}.500000  ann: #{number} Add(amount=1) -> {number + 1}"
            for number in range(28, 40)
        ),
        "    resulting state: 40",
        "    expected reply: 41",
        "  no order explains this response:",
        "    40.000000 .. 40.500000  ann: #40 Add(amount=1) -> 40",
    ]


def test_check_order_accepts_a_valid_order():
    history = history_of(
        Span(0, 3, Add(1), 1, place=1), Span(1, 4, Add(2), 3, place=2), Span(5, 6, Read(), 3, place=2)
    )
    check_order(history, COUNTER)


@pytest.mark.parametrize(
    ("spans", "says"),
    [
        ([Span(0, 3, Add(1), 1)], "no place"),
        ([Span(0, 3, Add(1), REFUSED, place=1)], "refused operation has a place"),
        ([Span(0, 3, Add(1), 2, place=1)], "the model replies 1"),
        ([Span(0, 1, Add(1), ANY_REPLY, place=2), Span(2, 3, Add(2), ANY_REPLY, place=1)], "completed before"),
        ([Span(0, 3, Add(1), UNKNOWN, place=1), Span(4, 5, Read(), 0, place=1)], "the model replies 1"),
    ],
)
def test_check_order_rejects_an_invalid_order(spans, says):
    with pytest.raises(Violation, match=says):
        check_order(history_of(*spans), COUNTER)


@given(seed=st.integers(0, 2**32))
@settings(deadline=None, max_examples=examples(30))
def test_check_order_accepts_the_actual_execution_order(seed):
    spans = random_spans(seed, COUNTER, ASKS[COUNTER], 40, with_places=True)
    check_order(history_of(*spans), COUNTER)
