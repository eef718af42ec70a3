"""Right-to-left names within the English sentences of the screens."""

import unicodedata

import pytest

from failover.encoding.text_order import displayed


def test_a_hebrew_name_is_reversed_and_keeps_its_place_in_the_sentence():
    assert displayed("שרה crashed.") == "הרש crashed."


def test_arabic_letters_take_the_forms_that_join_them():
    forms = [unicodedata.name(each).split()[-2] for each in reversed(displayed("محمدب"))]
    assert forms == ["INITIAL", "MEDIAL", "MEDIAL", "FINAL", "LETTER"]  # nothing joins after the letter dal


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("שרה", "הרש"),
        ("Ada: שרה אברהם", "Ada: םהרבא הרש"),
        ("שרה hosts now: 84 ms.", ".hosts now: 84 ms הרש"),
        ("שרה (2)", "(2) הרש"),
        ("محمد (2)", "(2) \ufeaa\ufee4\ufea4\ufee3"),
        ("Ada (2) beat שרה", "Ada (2) beat הרש"),
        ("Ada beat שרה 12 times", "Ada beat 12 הרש times"),
        ("محمد", "\ufeaa\ufee4\ufea4\ufee3"),
        ("Ada beat שרה (2)", "Ada beat (2) הרש"),
        ("שרה (12.5)", "(12.5) הרש"),
        ("מה זה iPhone?", "?iPhone הז המ"),
        ("Ada Björn Дмитрий 名前", "Ada Björn Дмитрий 名前"),
    ],
)
def test_the_first_letter_sets_the_direction_of_a_line_in_any_language(line, expected):
    assert displayed(line, is_english=False) == expected


@pytest.mark.parametrize(
    ("word", "expected"),
    [("لا", "\ufefb"), ("لأ", "\ufef7"), ("لإ", "\ufef9"), ("لآ", "\ufef5"), ("علاء", "ء\ufefc\ufecb")],
)
def test_lam_and_alef_become_one_ligature(word, expected):
    assert displayed(word) == expected
