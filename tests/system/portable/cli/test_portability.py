"""The `failover` command copes with Windows' encodings, signals, consoles and file locking."""

import codecs
import json
import logging
import os
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import click
import platformdirs.windows
import pytest
import trio
import trio.testing
from click.testing import CliRunner

import failover
from demo_game.play.home_folder import home
from failover.cli import cluster_client, log_options, sidecar, witness, witness_tickets
from failover.cli.data_folder import data_folder
from failover.cli.main import main
from failover.ids import ClusterId, MemberId
from failover.net.addresses import Address
from failover.net.tickets import Contact, Ticket
from failover.service import machine
from failover.sidecar.game_watch import GameWatch

SAVED_AS = pytest.mark.parametrize(
    ("mark", "encoding"),
    [(b"", "utf-8"), (codecs.BOM_UTF8, "utf-8"), (codecs.BOM_UTF16_LE, "utf-16-le")],
    ids=["UTF-8", "UTF-8 with BOM", "UTF-16"],
)


@pytest.fixture
def ticket() -> str:
    contact = Contact(MemberId(b"m" * 32), (Address("192.0.2.7", 4000),))
    return Ticket(ClusterId(b"c" * 16), (contact,), b"k" * 32, b"i" * 16, b"s" * 32, expires_at=0).text()


@SAVED_AS
def test_a_ticket_is_read_from_a_file_or_a_pipe_in_any_encoding(tmp_path, ticket, mark, encoding):
    raw = mark + f"{ticket}\r\n".encode(encoding)
    (tmp_path / "ticket.txt").write_bytes(raw)
    for arguments in (["ticket", str(tmp_path / "ticket.txt")], ["ticket"]):
        result = CliRunner().invoke(main, arguments, input=raw)
        assert result.exit_code == 0 and Ticket.parse(ticket).fingerprint() in result.output


@SAVED_AS
def test_a_witness_reads_tickets_and_settings_in_any_encoding(tmp_path, monkeypatch, ticket, mark, encoding):
    (tmp_path / "tickets.txt").write_bytes(mark + f"# Łukasz\r\n{ticket}\r\n".encode(encoding))
    (tmp_path / "settings.toml").write_bytes(mark + "request_timeout_s = 7.0  # Łukasz\r\n".encode(encoding))
    received = []

    async def run(server, tickets):
        received.append((server._options.settings.request_timeout_s, tickets))

    monkeypatch.setattr(witness.WitnessServer, "run", run)
    monkeypatch.chdir(tmp_path)
    CliRunner().invoke(main, ["witness", "--folder=.", "--tickets-from=tickets.txt", "--settings=settings.toml"])
    assert received == [(7.0, [ticket])]


@SAVED_AS
def test_the_ticket_folder_accepts_any_encoding(tmp_path, ticket, mark, encoding):
    (tmp_path / "game.txt").write_bytes(mark + ticket.encode(encoding))
    os.utime(tmp_path / "game.txt", (1e9, 1e9))  # no longer being written
    received = []
    witness_tickets.TicketFolder(tmp_path, lambda text, _: received.append(text)).poll()
    assert received == [ticket]


@SAVED_AS
def test_a_sidecar_reads_settings_in_any_encoding(tmp_path, mark, encoding):
    (tmp_path / "settings.toml").write_bytes(mark + "request_timeout_s = 7.0\r\n".encode(encoding))
    context = sidecar.sidecar.make_context("sidecar", ["--settings", str(tmp_path / "settings.toml")])
    assert context.params["settings"] == failover.Settings(request_timeout_s=7.0)


def test_watch_writes_utf8_whatever_the_code_page(tmp_path, monkeypatch):
    change = {"key": "name", "value": "Łukasz", "etag": '"1"'}

    def lines(path, headers):
        yield from (b"data: %s\n" % json.dumps(change).encode(), b"\n")
        raise click.Abort

    monkeypatch.setattr(cluster_client, "Client", lambda file, at: SimpleNamespace(lines=lines))
    (tmp_path / "cluster.toml").touch()
    result = CliRunner(charset="cp1252").invoke(main, ["watch", str(tmp_path / "cluster.toml")])
    assert json.loads(result.stdout_bytes.splitlines()[0].decode("utf-8")) == change


def test_text_output_replaces_characters_outside_the_code_page(monkeypatch):
    monkeypatch.setattr("failover.cli.status.status", click.command()(lambda: click.echo("Zoë Łukasz")))
    assert CliRunner(charset="cp1252").invoke(main, ["status"]).output == "Zoë ?ukasz\n"


def test_the_json_log_is_utf8_whatever_the_code_page():
    program = (
        "import logging; from failover.cli.log_options import configure_logging;"
        "configure_logging('info', None, as_json=True); logging.getLogger('failover').info('Zo\\xeb \\U0001f3b2')"
    )
    environment = os.environ | {"PYTHONIOENCODING": "cp1252"}
    done = subprocess.run([sys.executable, "-c", program], env=environment, capture_output=True, check=True)
    assert json.loads(done.stderr.decode("utf-8"))["message"] == "Zoë 🎲"


def test_put_stores_wildcards_and_variables_literally(tmp_path, monkeypatch):
    """On Windows, Click would expand them by default."""
    bodies = []
    client = SimpleNamespace(fetch=lambda method, path, body: bodies.append(body))
    monkeypatch.setattr(cluster_client, "Client", lambda file, at: client)
    monkeypatch.chdir(tmp_path)
    Path("cluster.toml").touch()
    for value in ("*", "~", "$PATH"):
        monkeypatch.setattr(sys, "argv", ["failover", "put", "cluster.toml", "key", value])
        main(standalone_mode=False)
    assert bodies == [b"*", b"~", b"$PATH"]


def test_log_rotation_loses_nothing_while_another_program_has_the_log_open(tmp_path, monkeypatch):
    log, backup = tmp_path / "log", tmp_path / "log.1"
    backup.write_text("older\n", encoding="utf-8")
    viewer = log.open("a", encoding="utf-8")

    def refuse_while_open(rename):
        def guarded(source, target):
            if Path(source) == log and not viewer.closed:
                raise PermissionError(13, "The file is being used by another process")
            rename(source, target)

        return guarded

    if sys.platform != "win32":
        monkeypatch.setattr(os, "rename", refuse_while_open(os.rename))
        monkeypatch.setattr(os, "replace", refuse_while_open(os.replace))
    with viewer, closing(log_options._BufferedFileHandler(log, "a", 10, 2, "utf-8")) as handler:
        for number in range(4):
            handler.emit(logging.makeLogRecord({"msg": f"line {number}", "levelno": logging.INFO}))
        viewer.close()
        handler.emit(logging.makeLogRecord({"msg": "line 4", "levelno": logging.INFO}))
    assert {file.name: file.read_text(encoding="utf-8") for file in tmp_path.iterdir()} == {
        "log": "line 4\n",
        "log.1": "line 0\nline 1\nline 2\nline 3\n",
        "log.2": "older\n",
    }


@pytest.fixture
def ctrl_break(monkeypatch):
    """Return SIGBREAK, or a substitute for it. It is caught, so that a missing handler cannot end pytest."""
    if not hasattr(signal, "SIGBREAK"):
        monkeypatch.setattr(signal, "SIGBREAK", signal.SIGUSR1, raising=False)
    previous = signal.signal(signal.SIGBREAK, lambda *_: None)
    yield signal.SIGBREAK
    signal.signal(signal.SIGBREAK, previous)


@pytest.mark.parametrize("program", ["member", "sidecar"])
async def test_ctrl_break_starts_an_orderly_shutdown(nursery, ctrl_break, program):
    watch = GameWatch()
    if program == "sidecar":
        await nursery.start(watch.handle_signals)
    else:
        nursery.start_soon(machine._handle_signals, watch.ending)
        await trio.testing.wait_all_tasks_blocked()
    signal.raise_signal(ctrl_break)
    with trio.fail_after(60):
        await watch.ending.wait()


@pytest.mark.only_on("win32", reason="only Windows reports the null device as a terminal")
@pytest.mark.parametrize("package", ["failover.util", "demo_game"])
def test_the_null_device_is_not_a_terminal(package):
    program = f"from {package}.portability import stdin_is_terminal; print(stdin_is_terminal())"
    output = subprocess.check_output([sys.executable, "-c", program], stdin=subprocess.DEVNULL, text=True)
    assert output == "False\n"


@pytest.mark.parametrize(("name", "find_folder"), [("failover", data_folder), ("hexhold", home)])
def test_the_windows_data_folder_is_nested_only_if_it_already_exists(tmp_path, monkeypatch, name, find_folder):
    monkeypatch.setattr(platformdirs, "PlatformDirs", platformdirs.windows.Windows)
    monkeypatch.setattr(platformdirs.windows, "get_win_folder", lambda _: str(tmp_path))
    assert find_folder() == tmp_path / name
    (tmp_path / name / name).mkdir(parents=True)
    assert find_folder() == tmp_path / name / name
