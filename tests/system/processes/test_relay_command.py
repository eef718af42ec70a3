"""Runs `failover relay` as a real process on loopback."""

import signal
import socket
import sys

import pytest

import failover
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.relayed_cluster import RelayProcess, read_metrics
from tests.system.processes.programs.worker import Ledger

UNIT = ROOT / "docs" / "examples" / "relay" / "failover-relay.service"


def test_members_meet_across_ipv4_and_ipv6_and_the_metrics_show_it(monkeypatch, require):
    require(socket.has_dualstack_ipv6(), "this computer has no IPv6")
    monkeypatch.setenv("FAILOVER_RELAY_KEY", " s3same\r\n")
    with RelayProcess((), "--port", "0", "--metrics", "127.0.0.1:0") as relay:
        metrics_at = relay.process.lines[0].partition("http://")[2].partition("/")[0]
        monkeypatch.setenv("FAILOVER_RELAY", f"s3same@localhost:{relay.port}")
        with failover.start_member(Ledger(), create=True, bind="127.0.0.1") as ada:
            code = ada.short_code().result(DEADLINE_S)
            with failover.start_member(
                Ledger(), ticket=code, bind="::1", relay=f"s3same@[::1]:{relay.port}"
            ) as ben:
                assert ben.request(b"move").result(DEADLINE_S) == b"1"
                assert [each.link.path for each in ben.status().result().members if each.link] == ["relayed"]
                metrics = read_metrics(metrics_at)
                assert metrics["failover_relay_members"] == 2
                assert metrics["failover_relay_forwarded_bytes_total"] > 2_000
        wait_for(lambda: read_metrics(metrics_at)["failover_relay_members"] == 0, "the members to say goodbye")
        assert "s3same" not in relay.process.output


@pytest.mark.skipif(sys.platform != "linux", reason="the relay sets its source address only on Linux")
@pytest.mark.parametrize("bind", ["::", "0.0.0.0"])
def test_replies_and_forwarded_datagrams_come_from_the_address_that_each_member_uses(bind):
    """The routing table would choose 127.0.0.1, and members drop datagrams from an unexpected address."""
    with RelayProcess((), "--port", "0", "--bind", bind) as relay:
        first, second = (f"{ip}:{relay.port}" for ip in ("127.0.0.2", "127.0.0.3"))
        with failover.start_member(Ledger(), create=True, bind="127.0.0.1", relay=first) as ada:
            code = ada.short_code().result(DEADLINE_S)
            # No interface lists this address, so the code cannot be found on the LAN instead.
            with failover.start_member(Ledger(), ticket=code, bind="127.0.0.4", relay=second) as ben:
                assert ben.request(b"move").result(DEADLINE_S) == b"1"


@pytest.mark.skipif(sys.platform == "win32", reason="Windows cannot deliver SIGTERM")
def test_the_command_in_the_systemd_unit_starts_and_stops_cleanly():
    (line,) = [each for each in UNIT.read_text(encoding="utf-8").splitlines() if each.startswith("ExecStart=")]
    _, command, *arguments = line.replace(":7791", ":0").split()
    assert command == "relay"
    with RelayProcess((), *arguments, "--port", "0") as relay:
        assert relay.process.stop(signal.SIGTERM) == 0


@pytest.mark.parametrize(
    ("arguments", "key", "message"),
    [
        (["--port", "TAKEN"], "", "is in use"),
        (["--bind", "relay.example.org"], "", "bind must be an IP address"),
        (["--port", "0", "--metrics", "7791"], "", "--metrics: invalid address"),
        (["--port", "0"], "two words", "FAILOVER_RELAY_KEY may contain only"),
    ],
)
def test_an_unusable_option_is_refused_in_one_line(monkeypatch, arguments, key, message):
    monkeypatch.setenv("FAILOVER_RELAY_KEY", key)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("0.0.0.0", 0))
        with pytest.raises(RuntimeError, match=rf"did not start: \[.Error: [^\n]*{message}[^\n]*\]$"):
            RelayProcess((), *(each.replace("TAKEN", str(taken.getsockname()[1])) for each in arguments))
