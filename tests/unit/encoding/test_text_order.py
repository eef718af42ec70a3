"""Right-to-left names within the English sentences of the screens."""

import unicodedata

from failover.encoding.text_order import displayed


def test_a_hebrew_name_is_reversed_and_keeps_its_place_in_the_sentence():
    assert displayed("שרה crashed.") == "הרש crashed."


def test_arabic_letters_take_the_forms_that_join_them():
    forms = [unicodedata.name(each).split()[-2] for each in reversed(displayed("محمدب"))]
    assert forms == ["INITIAL", "MEDIAL", "MEDIAL", "FINAL", "LETTER"]  # nothing joins after the letter dal
