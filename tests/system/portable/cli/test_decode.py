"""`failover decode` reads what tcpdump captured from real members."""

import json
import os
import shutil
import signal
import subprocess
import sys

import pytest
import trio
from click.testing import CliRunner

import failover
from failover.cli.main import main
from tests.support.waiting import DEADLINE_S, until


def run(*arguments):
    return CliRunner().invoke(main, ["decode", *map(str, arguments)])


# With tcpdump.

NOT_ON_WINDOWS = pytest.mark.skipif(sys.platform == "win32", reason="tcpdump does not exist on Windows")


class Counting:
    """A minimal state machine that records its commands."""

    def __init__(self):
        self.bodies = []

    def apply(self, command, context):
        self.bodies.append(command)
        return b"ok"

    def view(self):
        return tuple(self.bodies)

    def snapshot(self):
        return iter([b"\n".join(self.bodies)])

    def restore(self, chunks):
        self.bodies = b"".join(chunks).split(b"\n")

    def digest(self):
        return b""


def started(command):
    """Start tcpdump, and return its process once it is listening."""
    tcpdump = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    while "listening on" not in tcpdump.stderr.readline():
        assert tcpdump.poll() is None
    return tcpdump


@NOT_ON_WINDOWS
async def test_a_tcpdump_capture_and_a_key_log_reveal_the_members_messages(tmp_path, require):
    require(shutil.which("tcpdump") is not None, "tcpdump is not installed")
    require(hasattr(os, "geteuid") and os.geteuid() == 0, "only root may capture")
    transport, path, log = failover.UdpTransport("127.0.0.1"), tmp_path / "net.pcap", tmp_path / "keys.txt"
    command = [
        "tcpdump",
        "-Z",
        "root",
        "-i",
        "lo",
        "-U",
        "-w",
        str(path),
        "udp",
        "port",
        str(transport.address.port),
    ]

    def is_captured() -> bool:
        decoded = run(path, "--keys", log, "--json").output
        return b"a secret move".hex() in decoded and decoded.count('"DATA"') > 20

    with started(command) as tcpdump:
        try:
            settings = failover.Settings(net=failover.NetSettings(key_log=str(log)))
            async with (
                failover.open_member(Counting(), create=True, transport=transport, settings=settings) as one,
                failover.open_member(Counting(), ticket=await one.invite(), bind="127.0.0.1") as two,
            ):
                with trio.fail_after(DEADLINE_S):
                    await two.request(b"a secret move")
                    await until(is_captured)
        finally:
            tcpdump.send_signal(signal.SIGINT)
    assert b"a secret move" not in path.read_bytes()
    result = run(path, "--keys", log, "--json")
    assert result.exit_code == 0, result.output[-500:]
    lines = [json.loads(line) for line in result.output.splitlines()]
    data = [line for line in lines if line["type"] == "DATA"]
    assert len(data) > 20 and all(line["frames"] for line in data)
    asked = [
        frame["message"]["fields"]
        for line in data
        for frame in line["frames"]
        if frame.get("message", {}).get("kind") == "Ask"
    ]
    assert b"a secret move".hex() in {fields["body"] for fields in asked}
    assert {line["type"] for line in lines} >= {"INITIATION", "RESPONSE", "DATA"}
