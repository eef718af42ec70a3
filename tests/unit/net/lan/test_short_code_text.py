"""Formatting and parsing short codes, which users read aloud and type."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.errors import BadTicket
from failover.net.lan import short_code_text


@given(st.binary(min_size=5, max_size=5), st.data())
def test_parsing_tolerates_case_lookalikes_spacing_and_quotes(random, data):
    code = short_code_text.from_entropy(random)
    assert len(code) == 9 and code[4] == "-" and not set(code) & set("ILOU")
    typed = "".join(data.draw(st.sampled_from([sign, sign.lower()])) for sign in code)
    typed = typed.replace("0", data.draw(st.sampled_from("0Oo"))).replace("1", data.draw(st.sampled_from("1IiLl")))
    typed = typed.replace("-", data.draw(st.sampled_from(["", "-", " ", " - "])))
    typed = data.draw(st.sampled_from(["{}", "“{}”", "'{}'\n"])).format(typed)
    assert short_code_text.is_code(typed)
    assert short_code_text.parse(typed) == code


def test_all_forty_bits_affect_the_code():
    codes = {short_code_text.from_entropy((1 << bit).to_bytes(5, "big")) for bit in range(40)}
    assert len(codes) == 40
    assert short_code_text.from_entropy(bytes(5)) == "0000-0000"
    assert short_code_text.from_entropy(b"\xff" * 5) == "ZZZZ-ZZZZ"


@pytest.mark.parametrize("typed", ["9XQF-3MD", "9XQF-3MDAA", "9XQF-3MDU", "9XQF-3MD!", "héllo wörld", "--"])
def test_an_invalid_code_raises_a_one_line_error_that_does_not_echo_it(typed):
    assert short_code_text.is_code(typed)
    with pytest.raises(BadTicket) as caught:
        short_code_text.parse(typed)
    assert typed not in str(caught.value) and "\n" not in str(caught.value)


@pytest.mark.parametrize("typed", ["", "  ", "failover1-abc", "FAILOVER", "x" * 25, "failover 1-abcd"])
def test_a_ticket_is_not_taken_for_a_code(typed):
    assert not short_code_text.is_code(typed)
