"""The output of `failover inspect`, `ticket` and `--version`, and their one-line errors."""

import pytest
from click.testing import CliRunner

import failover
from failover.cli.main import main
from failover.ids import ClusterId, Generation, LogIndex, MemberId, Term
from failover.messages import WIRE, JoinAccepted
from failover.net.addresses import Address
from failover.net.crypto.copy_detection import SealedIncarnation
from failover.net.secrets import Secrets
from failover.net.tickets import Contact, Ticket
from failover.node.bootstrap.storage_copies import mark_copy
from failover.raft.effects import HardState, Write
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.log_records import MemberInfo
from failover.storage.contract import Identity
from failover.storage.sqlite import SqliteStorage

ME = MemberId(b"\xab" * 32)


@pytest.fixture
def run(monkeypatch):
    monkeypatch.setenv("COLUMNS", "160")
    return lambda *arguments, typed=None: CliRunner().invoke(main, list(map(str, arguments)), input=typed)


def only_line(result) -> str:
    lines = [line for line in result.output.splitlines() if line]
    assert len(lines) == 1, result.output
    return lines[0]


def test_the_version_is_printed(run):
    result = run("--version")
    assert result.exit_code == 0
    assert only_line(result) == f"failover {failover.__version__}"


def test_inspect_shows_the_contents_of_a_storage_file_but_not_its_key(run, tmp_path):
    path = tmp_path / "game [red].db"
    storage = SqliteStorage(path)
    storage.found(Identity(ME, b"\xcd" * 32, ClusterId(b"\x12" * 16)), HardState(Term(3), ME, 0.4))
    entry = Entry(LogIndex(1), Term(3), b"hello", Membership(frozenset({ME})))
    storage.write((Write(1, entries=(entry,)),))
    assert "open in another process" in only_line(run("inspect", path))
    storage.close()
    result = run("inspect", path)
    assert result.exit_code == 0
    for text in ("game [red].db", "ab" * 32, "12" * 16, "400 ms", "1 to 1: 1, 5 bytes", "abababab (this member)"):
        assert text in result.output
    assert "cd" * 16 not in result.output


def test_inspect_shows_metadata_records_without_their_secrets(run, tmp_path):
    path = tmp_path / "game.db"
    storage = SqliteStorage(path)
    storage.found(Identity(ME, b"\xcd" * 32, ClusterId(b"\x12" * 16)), HardState(Term(3), ME, 0.4))
    secrets = (Secrets(5, b"psk!" * 8, b"gate" * 8), Secrets(4, b"psk!" * 8, b"gate" * 8))
    other = MemberInfo(MemberId(b"\xba" * 32), "Zoë\x1b[31m", ("192.0.2.7:7777",))
    storage.set_note("cluster", WIRE.encode(JoinAccepted(secrets, Generation(b"g" * 16), (other,), 1, 1)))
    storage.set_note("met", b"\xba" * 32 + (77).to_bytes(8, "big") + b"seal" * 6)
    storage.set_note("port", b"7777")
    storage.set_note("ticket", b"i" * 16)
    mark_copy(storage.set_note, SealedIncarnation(1234, bytes(24)))
    storage.set_note("of a later version", b"12345")
    storage.close()
    result = run("inspect", path)
    assert result.exit_code == 0
    shown = ("babababa Zoë?[31m at 192.0.2.7:7777", "key epochs 5, 4", "in incarnation 77", "7777",
             "a peer has seen incarnation 1234", "metadata of a later version", "5 bytes", "location")  # fmt: skip
    for text in shown:
        assert text in result.output
    for secret in (b"psk!", b"gate", b"seal"):
        assert secret.decode() not in result.output and secret.hex() not in result.output


@pytest.mark.parametrize("note", ["cluster", "met"])
def test_inspect_reports_a_corrupt_metadata_record_in_one_line(run, tmp_path, note):
    path = tmp_path / "game.db"
    storage = SqliteStorage(path)
    storage.set_note(note, b"rubbish")
    storage.close()
    assert run("inspect", path).exit_code == 1
    assert only_line(run("inspect", path)).startswith("Error: ")


@pytest.mark.parametrize(
    ("make", "says"),
    [
        (lambda path: None, "no such file"),
        (lambda path: path.mkdir(), "is a directory"),
        (lambda path: path.write_text("a shopping list"), "move it elsewhere"),
        (lambda path: path.write_bytes(b""), "empty"),
    ],
)
def test_inspect_reports_an_unusable_file_in_one_line(run, tmp_path, make, says):
    path = tmp_path / "game.db"
    make(path)
    result = run("inspect", path)
    assert result.exit_code == 1
    assert says in only_line(result)


def make_ticket(expires_at: int) -> Ticket:
    contact = Contact(ME, (Address("192.0.2.7", 4000),))
    secrets = {"entry_key": b"\x01" * 32, "invite_id": b"\x02" * 16, "invite_secret": b"\x03" * 32}
    return Ticket(ClusterId(b"\x12" * 16), (contact,), **secrets, expires_at=expires_at)


@pytest.mark.parametrize(("expires_at", "says"), [(0, "never"), (1, "(expired)"), (2**63, "far future")])
def test_ticket_shows_the_contents_of_a_ticket_without_its_secrets(run, tmp_path, expires_at, says):
    ticket = make_ticket(expires_at)
    (tmp_path / "ticket.txt").write_text(ticket.text())
    for result in (run("ticket", typed=ticket.text() + "\n"), run("ticket", tmp_path / "ticket.txt")):
        assert result.exit_code == 0, result.output
        for text in ("12" * 16, "192.0.2.7", "4000", "abababab", ticket.fingerprint(), says):
            assert text in result.output
        assert "03" * 8 not in result.output and ticket.text()[:40] not in result.output


@pytest.mark.parametrize(
    "text", ["", "hello", "failover1-", "failover1-abc", "x" * 100_000, "failover1-" + "a" * 300]
)
def test_an_invalid_ticket_gives_a_one_line_error(run, text):
    result = run("ticket", typed=text)
    assert result.exit_code == 1
    assert "ticket" in only_line(result)


def test_a_binary_file_is_rejected_as_a_ticket(run, tmp_path):
    (tmp_path / "ticket.png").write_bytes(b"\x89PNG\xff\xfe" * 100)
    result = run("ticket", tmp_path / "ticket.png")
    assert result.exit_code == 1
    assert "the input is not text" in only_line(result)
