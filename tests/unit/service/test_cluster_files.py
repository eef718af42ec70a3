"""Creating and parsing the cluster file, including copies that an editor has re-encoded or a user has mistyped."""

import os
import re
import socket
import sys
import tomllib

import pytest
from click.testing import CliRunner

import failover
from failover.cli.cluster_client import http_addresses
from failover.cli.main import main
from failover.service.cluster_file import ClusterFile
from failover.service.command_runner import check_lease

MEMBERS = "10.0.0.1:7700,10.0.0.2:7700,10.0.0.3:7700"
NEEDS_RUN = pytest.mark.skipif(sys.platform == "win32", reason="`failover run` is not available on Windows")


@pytest.fixture
def raw(tmp_path):
    file = tmp_path / "office.toml"
    made = CliRunner().invoke(main, ["init", str(file), "--members", MEMBERS])
    assert made.exit_code == 0, made.output
    return file.read_bytes()


@pytest.mark.skipif(os.name != "posix", reason="Windows has no file modes; the folder's permissions apply")
@pytest.mark.usefixtures("raw")
def test_only_the_owner_can_read_the_cluster_file(tmp_path):
    assert (tmp_path / "office.toml").stat().st_mode & 0o077 == 0


def test_the_cluster_file_lists_the_members_and_its_repr_hides_the_secrets(raw):
    cluster = ClusterFile.parse(raw, {})
    assert cluster.name == "office"
    assert cluster.group.addresses == tuple(MEMBERS.split(","))
    assert len(cluster.group.secret) == 32 and cluster.token
    assert cluster.group.secret.hex() not in repr(cluster) and cluster.token not in repr(cluster)


def test_the_cluster_file_parses_the_same_in_any_encoding_and_line_ending(raw):
    plain = ClusterFile.parse(raw, {})
    text = raw.decode().replace("\r\n", "\n")
    for saved in (
        b"\xef\xbb\xbf" + raw,
        text.encode("utf-16"),
        text.replace("\n", "\r\n").encode(),
        text.replace(plain.token, plain.token + " ").replace(plain.token + " ", plain.token).encode(),
    ):
        assert ClusterFile.parse(saved, {}) == plain


def test_each_new_cluster_file_gets_its_own_secret(raw, tmp_path):
    CliRunner().invoke(main, ["init", str(tmp_path / "other.toml"), "--members", MEMBERS])
    other = ClusterFile.parse((tmp_path / "other.toml").read_bytes(), {})
    assert other.group.secret != ClusterFile.parse(raw, {}).group.secret


def test_init_never_overwrites_an_existing_file(raw, tmp_path):
    again = CliRunner().invoke(main, ["init", str(tmp_path / "office.toml"), "--members", MEMBERS])
    assert again.exit_code == 1 and "already exists" in again.output
    assert (tmp_path / "office.toml").read_bytes() == raw


def test_environment_variables_override_the_settings_in_the_file(raw):
    text = raw.decode() + 'request_timeout_s = 12\nreads = "quorum"\n[settings.timing]\nheartbeat_s = 0.3\n'
    environment = {"FAILOVER_HEARTBEAT_S": "0.25", "FAILOVER_REJOINS": "False"}
    settings = ClusterFile.parse(text.encode(), environment).settings
    assert (settings.request_timeout_s, settings.reads, settings.rejoins) == (12, "quorum", False)
    assert settings.timing.heartbeat_s == 0.25
    assert settings.timing.voters_kept == 3, "unset options get the defaults for services"


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (("name =", "nom ="), "unknown keys in the cluster file: nom"),
        (("10.0.0.2:7700", "10.0.0.2"), "10.0.0.2"),
        (("members = [", "members = [["), "invalid cluster file"),
        (('secret = "', 'secret = "0'), "the secret is not valid base32"),
        (("[settings]", "[settings]\nheartbeet_s = 1"), "heartbeet_s"),
        (("[settings]", "[settings]\ntiming = 5"), "timing must be a table"),
        (("[settings]", "[settings]\n[settings.timing]\nheartbeat_s = 100"), "heartbeat_s must be less than"),
        (("[settings]", "[settings]\n[settings.timing]\nheartbeat_s = 100"), "got 100"),
    ],
)
def test_an_invalid_cluster_file_gives_a_one_line_error_that_names_the_problem(raw, change, words):
    with pytest.raises((failover.BadSettings, failover.BadAddress)) as raised:
        ClusterFile.parse(raw.decode().replace(*change, 1).encode(), {})
    assert words in str(raised.value) and "\n" not in str(raised.value)


def test_names_and_settings_may_contain_any_character(tmp_path):
    file, die = tmp_path / "office.toml", "\N{GAME DIE}"
    CliRunner().invoke(main, ["init", str(file), "--members", MEMBERS, "--name", die])
    cluster = ClusterFile.parse(file.read_bytes() + f'[settings.net]\ncapture = "{die}"'.encode(), {})
    assert (cluster.name, cluster.settings.net.capture) == (die, die)


def test_a_promise_too_short_for_a_command_is_rejected_with_a_value_that_works(raw):
    with pytest.raises(failover.BadSettings, match=r"promise_s = 0\.6 is too short .* at least 0\.78"):
        check_lease(ClusterFile.parse(raw, {"FAILOVER_PROMISE_S": "0.6"}).settings.timing)
    check_lease(ClusterFile.parse(raw, {"FAILOVER_PROMISE_S": "0.78"}).settings.timing)


@pytest.mark.skipif(sys.platform == "win32", reason="`failover run` needs POSIX")
def test_run_exits_if_its_command_could_never_start(tmp_path):
    file = str(tmp_path / "office.toml")
    CliRunner().invoke(main, ["init", file, "--members", "127.0.0.1:7700,127.0.0.1:7702"])
    arguments = ["run", file, "--ephemeral", "--port", "7700", "--", "true"]
    done = CliRunner().invoke(main, arguments, env={"FAILOVER_PROMISE_S": "0.6"})
    assert done.exit_code == 1 and "promise_s = 0.6 is too short" in done.output


def test_an_invalid_environment_variable_is_named_in_the_error(raw):
    with pytest.raises(failover.BadSettings, match=r"FAILOVER_HEARTBEAT_S must be a number, got 'fast'"):
        ClusterFile.parse(raw, {"FAILOVER_HEARTBEAT_S": "fast"})


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["init", "{}/x.toml", "--members", "10.0.0.1"], "10.0.0.1"),
        (["init", "{}/x.toml", "--members", " ".join(f"10.0.0.{n}:1" for n in range(9))], "1 to 7 machines"),
        pytest.param(
            ["run", "{}/none.toml", "--", "true"],
            "No such file or directory; create a cluster file with `failover init`",
            marks=NEEDS_RUN,
        ),
        (["member", "{}/office.toml", "--http", "web"], "--http must be PORT or ADDRESS:PORT"),
        (["run", "{}/office.toml", "server.py", "--port", "80"], "put -- before the command"),
        (["run", "{}/office.toml", "--stop-within", "-5", "--", "true"], "-5"),
        pytest.param(
            ["run", "{}/office.toml", "--check", "it's", "--", "true"], "No closing quotation", marks=NEEDS_RUN
        ),
        pytest.param(
            ["run", "{}/office.toml", "--check-http", "/health", "--", "true"], "needs a URL", marks=NEEDS_RUN
        ),
        pytest.param(
            ["run", "{}/office.toml", "--folder", "{}/office.toml/x", "--", "true"],
            "Not a directory",
            marks=NEEDS_RUN,
        ),
    ],
)
def test_invalid_arguments_give_a_helpful_error_without_a_traceback(raw, tmp_path, arguments, words):
    done = CliRunner().invoke(main, [each.format(tmp_path) for each in arguments])
    assert done.exit_code in (1, 2) and words in done.output and "Traceback" not in done.output


@pytest.mark.parametrize(
    ("pattern", "replacement", "problem"),
    [
        (rb"10\.0\.0\.2", b"10.0.0.1", "more than once"),
        (rb'token = "\w+"', b'token = ""', "16 to 256"),
        (rb"secret =", b"size = 1\nsecret =", "a size of 1"),
        (rb"secret =", b"tls = true\nsecret =", "must be a table"),
        (rb"\[settings]", b"[tls]\ncertificate = 1\nkey = 'k'\n[settings]", "tls.certificate must be"),
        (rb"\[settings]", b"[settings]\nsurvivor_continues = true", "is for games"),
    ],
)
def test_a_cluster_file_that_cannot_work_is_refused(raw, pattern, replacement, problem):
    with pytest.raises(failover.BadSettings, match=problem):
        ClusterFile.parse(re.sub(pattern, replacement, raw), {})


def test_init_writes_any_name_and_only_the_keys_that_earlier_releases_accept(tmp_path):
    file, name = tmp_path / "office.toml", 'caf\xe9 "\U0001f680"'
    CliRunner().invoke(main, ["init", str(file), "--members", MEMBERS, "--name", name])
    assert ClusterFile.parse(file.read_bytes(), {}).name == name
    assert tomllib.loads(file.read_text("utf-8")).keys() == {"name", "members", "secret", "token", "settings"}


def test_the_monitor_reaches_every_machine_behind_one_name(monkeypatch):
    records = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (f"10.0.0.{n}", 0)) for n in (2, 1, 3)]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: records)
    shared = failover.Group(addresses=("node:7700",), secret=bytes(32), size=3)
    assert http_addresses(shared) == {f"10.0.0.{n}:7701": "node" for n in (1, 2, 3)}
    separate = failover.Group(addresses=("a:7700", "[::1]:7800"), secret=bytes(32))
    assert http_addresses(separate) == {"a:7701": "a", "[::1]:7801": "::1"}
