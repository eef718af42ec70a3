"""A group's own prompts, in the forms in which editors save them."""

import csv
import io

import pytest
from click.testing import CliRunner

from demo_game.cli import main
from demo_game.party.prompt_file import BadPromptFile, read_prompts

WESTERN = ["What\u2019s in the café?", "Who owes me 5 €?", "Why, though?"]
CHINESE = ["猫在想什么", "最差的礼物", "月亮上有什么"]


@pytest.fixture
def doubts():
    return []


@pytest.fixture
def read(tmp_path, doubts):
    def read(data, name="prompts.txt"):
        (tmp_path / name).write_bytes(data)
        return read_prompts(tmp_path / name, doubts.append)

    return read


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_the_encoding_and_the_line_ends_do_not_matter(read, encoding, newline):
    assert read(newline.join(WESTERN).encode(encoding)) == WESTERN


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
def test_utf_16_needs_neither_a_mark_nor_latin_letters(read, encoding):
    assert read("\r\n".join(CHINESE).encode(encoding)) == CHINESE


def test_the_encoding_is_judged_by_the_whole_file(read):
    assert read(b"\n" * 300_000 + "\n".join(WESTERN).encode()) == WESTERN


def test_blank_lines_spaces_and_duplicates_are_dropped(read):
    assert read(b"\n  One? \n\t\nTwo?\nONE?\n\nThree?\n\n") == ["One?", "Two?", "Three?"]


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"{\\rtf1\\ansi One?\\\nTwo?\\\nThree?}", "RTF"),
        (b"PK\x03\x04\x14\x00", "DOCX"),
        (b"\x7fELF\x02\x01\x01\x00\x00", "binary"),
        ("\n".join(["Что это?", "Кто там?", "Почему?"]).encode("cp1251"), "encoding"),
        (b"One?\nTwo?\nThe worst caf\xe9", "UTF-8"),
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


@pytest.mark.parametrize(
    ("encoding", "question"),
    [
        ("cp1252", "£5 for ½ m³?"),  # a detector that must choose a Unicode encoding reads this as UTF-16
        ("cp1252", "What\u2019s in the café?"),
        ("cp1250", "Ki az első?"),
        ("cp1251", "Что это?"),
        ("cp1255", "מה זה?"),
        ("gbk", "猫在想什么"),
        ("cp1250", "Co słychać?"),
        ("cp1250", "Nejhorší příběh?"),
        ("cp1254", "En kötü şark\u0131?"),
        ("cp850", "Dein größter Fehler beim Käsekauf, Señora?"),
        ("mac_roman", "Who\u2019s there?"),
        ("mac_roman", "Le pire café?"),
    ],
)
def test_a_legacy_code_page_is_refused_with_the_remedy(read, encoding, question):
    with pytest.raises(BadPromptFile, match="save it again with the encoding UTF-8"):
        read(f"One?\n{question}\nThree?".encode(encoding))


def test_the_command_shows_a_doubt(tmp_path, monkeypatch):
    monkeypatch.setattr("demo_game.cli.party.has_display", lambda: False)
    path = tmp_path / "prompts.csv"
    path.write_bytes(b"Question\nOne?\nTwo?")
    assert "if it is a heading" in CliRunner().invoke(main, ["party", "--prompts", str(path)]).output


@pytest.mark.parametrize(
    ("name", "delimiter", "encoding"),
    [
        ("a.CSV", ",", "utf-8-sig"),
        ("a.csv", ";", "utf-8-sig"),
        ("a.tsv", "\t", "utf-8"),
        ("a.txt", "\t", "utf-16"),
    ],
)
@pytest.mark.parametrize("padding", [[], [""]])
@pytest.mark.parametrize("cell", ['Your "best" excuse?', "Why, though?", "Two\nlines?"])
def test_a_spreadsheets_quotes_and_empty_cells_are_removed(read, name, delimiter, encoding, padding, cell):
    text = io.StringIO()
    csv.writer(text, delimiter=delimiter).writerows([*padding, each, *padding] for each in (cell, "B?", "C?"))
    assert read(text.getvalue().encode(encoding), name) == [cell.replace("\n", " "), "B?", "C?"]


@pytest.mark.parametrize(
    "lines",
    [
        ["Why, though?", "Who, me?", "Well, what?"],
        ['"To be or not to be"', "Two?", "Three?"],
        ['"Well, well"', "Two?", "Three?"],
        ['"Well, well"', "Why, though?", "Three?"],
        ['"Yes" or "no"?', '"Unclosed', "Three?"],
        ["Why,though?", "1,000 what?", "Who,me?"],
    ],
)
def test_typed_quotes_and_commas_are_kept(read, lines):
    assert read("\n".join(lines).encode()) == lines


@pytest.mark.parametrize(
    ("name", "data", "first", "doubt"),
    [
        ("a.csv", b"1;One?\n \n2;Two?\n3;Three?", "One?", "2 columns"),
        ("a.txt", b"1\tOne?\n2\tTwo?\n3\tThree?", "1 One?", ".csv"),
        ("a.txt", b'"One, two?"\nTwo?\nThree?', '"One, two?"', ".csv"),
        ("a.txt", b"One?;\nTwo?;\nThree?;", "One?;", ".csv"),
        ("a.csv", b"One?;Al\nTwo?\nThree?", "One?;Al", "several cells"),
        ("a.csv", b"Question\nOne?\nTwo?", "Question", "heading"),
    ],
)
def test_an_ambiguous_table_gets_one_warning(read, doubts, name, data, first, doubt):
    assert read(data, name)[0] == first
    (warning,) = doubts
    assert doubt in warning


@pytest.mark.parametrize("name", ["prompts.txt", "prompts.csv"])
def test_plain_utf_8_gets_no_warning(read, doubts, name):
    assert read("\n".join(WESTERN).encode(), name) == WESTERN
    assert doubts == []
