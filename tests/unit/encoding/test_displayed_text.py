"""Sanitizing untrusted names and titles for display. net/lan/test_short_code_list.py also tests titles."""

import pytest

from failover.encoding.displayed_text import displayed_name, displayed_title


def test_sanitizing_a_name_keeps_its_length_and_harmless_invisible_characters():
    assert displayed_name("\x1b[2JAda\u202e\nZo\u00ad\u200dë") == "?[2JAda??Zo\u00ad\u200dë"


@pytest.mark.slow
def test_the_allowed_characters_never_change_because_replicated_state_depends_on_them():
    replaced = [code for code in range(0x110000) if displayed_name(chr(code)) != chr(code)]
    assert (len(replaced), sum(replaced)) == (210, 117_759_249)
    titles = [displayed_title(f"A{chr(code)}b") for code in replaced]
    assert [displayed_name(title) for title in titles] == titles, "a sanitized title is also a valid name"
