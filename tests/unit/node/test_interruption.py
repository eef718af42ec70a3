"""Which choices a split offers, and when an earlier choice is void."""

from dataclasses import replace

import pytest

from failover import GenerationBegan, GenerationMet, Interruption, Outage, QuorumLost

BEN = GenerationMet(b"ben", b"other", 1, has_host=True, is_split=True, name="Ben")
SPLIT = Interruption().after(BEN)


@pytest.mark.parametrize(
    ("status", "names"),
    [
        (SPLIT, ["keep", "rejoin"]),
        (SPLIT.after(QuorumLost(1, 2)), ["alone", "rejoin"]),
        (SPLIT.after(replace(BEN, has_host=False)), ["keep"]),
        (SPLIT.with_outage(Outage(is_disk_failing=True)), ["keep"]),
    ],
)
def test_a_split_offers_only_choices_that_work(status, names):
    assert list(status.offers) == names


@pytest.mark.parametrize(
    "event",
    [replace(BEN, generation=b"third"), replace(BEN, is_verified=False), GenerationBegan(b"new", b"old", 1)],
)
def test_consent_to_rejoin_covers_only_the_two_copies_that_were_shown(event):
    choice = SPLIT.prompt(print).find("rejoin")
    assert SPLIT.allows(choice)
    assert not SPLIT.after(event).allows(choice)


def test_the_prompt_warns_of_an_unverified_game():
    assert "only if you trust the code" in SPLIT.after(replace(BEN, is_verified=False)).text
