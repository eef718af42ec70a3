"""A player's report has nothing that leads into the game or to the player's home."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.net.addresses import Address
from failover.ui.redaction import redacted
from tests.unit.demo_game.support.scenes import TICKET


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"cannot use {TICKET}.", "cannot use [ticket]."),
        (TICKET.upper(), "[ticket]"),
        ("K7QF-3MDA joined; t9xb-k7qf-3mda left", "[code] joined; [code] left"),
        ("from 11.22.1.1:7777, [2a01:4f8::1]:7777", "from [address]:7777, [[address]]:7777"),
        ("cannot resolve ada.dyn.example.org:7777 to", "cannot resolve [address]:7777 to"),
        ("the relay sesame@relay.example.org:7790", "the relay [key]@[address]:7790"),
        (f"key {'5e' * 32}", "key [key]"),
        ("saved them in /mnt/ada/rooms/a.db now", "saved them in [path] now"),
        (r"cannot open 'D:\\Ada\\a.db'", "cannot open '[path]'"),
        (r"in D:\Jane Doe\My Games\a.db and /media/jane doe/a.db now", "in [path] and [path] now"),
        ("Ada\nWARNING forged\x1b[2J", "Ada WARNING forged [2J"),
    ],
)
def test_secrets_are_replaced(text, expected):
    assert redacted(text) == expected
    assert redacted(expected) == expected  # the log of earlier runs is redacted twice


@pytest.mark.parametrize(
    "text",
    [
        "2027-01-09 15:18:01 INFO Ben is the host (crashed); 43 ms without a host",
        "the router at 192.168.1.1 does not respond to UPnP, NAT-PMP or PCP",
        "the router's external address 100.64.0.7 is not public",
        "failover 0.7.0, Python 3.15.1, Linux",
    ],
)
def test_what_the_author_needs_is_kept(text):
    assert redacted(text) == text


@given(st.ip_addresses().filter(lambda each: each.is_global), st.sampled_from(["{}", "({})", "at {}: no", "{}."]))
def test_no_part_of_a_public_address_remains(ip, template):
    for text in (str(ip), str(Address(str(ip), 7777))):
        rest = redacted(template.format(text)).replace("[address]", "").replace(":7777", "")
        assert not re.search("[0-9a-f]", rest.removeprefix("at"))


@pytest.mark.parametrize("separator", ["/", "\\", "\\\\"])
def test_a_home_folder_with_a_space_is_removed_whole(monkeypatch, separator):
    for variable in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(variable, "/Users/Ada Lovelace")
    path = separator.join(["C:", "users", "Ada Lovelace", "rooms", "a.db"])
    assert redacted(f"saved them in {path}") == "saved them in [path]"
