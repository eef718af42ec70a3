"""A group's own prompts, in the forms in which editors save them."""

from __future__ import annotations

import pytest

from demo_game.party.prompt_file import BadPromptFile, read_prompts

WESTERN = ["What\u2019s in the café?", "Who owes me 5 €?", "Why, though?"]
CHINESE = ["猫在想什么", "最差的礼物", "月亮上有什么"]


@pytest.fixture
def read(tmp_path):
    def read(data):
        (tmp_path / "prompts.txt").write_bytes(data)
        return read_prompts(tmp_path / "prompts.txt")

    return read


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252"])
def test_the_encoding_and_the_line_ends_do_not_matter(read, encoding, newline):
    assert read(newline.join(WESTERN).encode(encoding)) == WESTERN


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
def test_utf_16_needs_neither_a_mark_nor_latin_letters(read, encoding):
    assert read("\r\n".join(CHINESE).encode(encoding)) == CHINESE


def test_blank_lines_spaces_and_duplicates_are_dropped(read):
    assert read(b"\n  One? \n\t\nTwo?\nONE?\n\nThree?\n\n") == ["One?", "Two?", "Three?"]


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"{\\rtf1\\ansi One?\\\nTwo?\\\nThree?}", "RTF"),
        (b"PK\x03\x04\x14\x00", "DOCX"),
        (b"\x7fELF\x02\x01\x01\x00\x00", "binary"),
        ("\n".join(["Что это?", "Кто там?", "Почему?"]).encode("cp1251"), "encoding"),
        (b"", "got 0"),
        (b"One?\nTwo?\none?", "3 to 300 different prompts, one per line, got 2"),
        (b"".join(b"%d?\n" % number for number in range(301)), "got 301"),
        (b"One?\n\n" + b"x" * 141, "line 3 has 141 characters"),
        ("".join(f"{number}{'猫' * 100}\n" for number in range(200)).encode(), "the limit is 50,000"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_file_that_cannot_be_used_is_refused_with_the_cause(read, data, cause):
    with pytest.raises(BadPromptFile, match=cause):
        read(data)
