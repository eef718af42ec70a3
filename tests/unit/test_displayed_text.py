"""Sanitizing untrusted names and titles for display. net/test_short_code_list.py has more tests for titles."""

from __future__ import annotations

import pytest

from failover.encoding.displayed_text import displayed_name, displayed_title


def test_a_name_keeps_its_length_and_what_is_only_invisible():
    assert displayed_name("\x1b[2JAda\u202e\nZo\u00ad\u200dë") == "?[2JAda??Zo\u00ad\u200dë"


@pytest.mark.slow
def test_the_replicated_state_depends_on_what_a_name_may_hold_so_it_never_changes():
    replaced = [code for code in range(0x110000) if displayed_name(chr(code)) != chr(code)]
    assert (len(replaced), sum(replaced)) == (210, 117_759_249)
    titles = [displayed_title(f"A{chr(code)}b") for code in replaced]
    assert [displayed_name(title) for title in titles] == titles, "a sanitized title is also a valid name"
