"""`failover decode` on golden datagrams, on captures from the library and from tcpdump, and on invalid files."""

import gzip
import json
import random
import shutil
import struct
import subprocess
import sys

import pytest
from click.testing import CliRunner

from failover.cli.datagrams import describe_untrusted
from failover.cli.main import main
from failover.net.addresses import Address
from failover.net.diagnostics import keylog, pcap
from failover.net.diagnostics.keylog import KeyRing
from failover.net.diagnostics.tapped_transport import opened
from tests.unit.net.programs import make_golden

GOLDEN = json.loads((make_golden.FILE).read_text(encoding="utf-8"))
ALICE, BOB = Address("192.0.2.1", 7777), Address("2001:db8::2", 7778)
PLACES = {"alice": ALICE, "bob": BOB}


def run(*arguments):
    return CliRunner().invoke(main, ["decode", *map(str, arguments)])


def golden_keys() -> str:
    """Return a key log for the golden datagrams, by recording the keys of the channels that encrypt them."""
    import importlib.util

    path = make_golden.__file__
    spec = importlib.util.spec_from_file_location("make_golden_for_keys", path)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    noted = []

    class Noting(module.Channel):
        def __init__(self, **options):
            noted.append(keylog.line(options["remote_index"], options["send_key"]))
            super().__init__(**options)

    module.Channel = Noting
    module.golden()
    return "# two directions\n\n" + "".join(noted)


@pytest.fixture(scope="module")
def keys():
    return golden_keys()


def ring(keys):
    found = KeyRing()
    found.read_untrusted(keys.splitlines())
    return found


def capture_of(datagrams, **options):
    """Return a pcap file that contains the datagrams, one second apart."""
    records = [
        pcap.record(1_000_000_000 + number, PLACES[each["from"]], ALICE, payload)
        for number, (each, payload) in enumerate(datagrams)
    ]
    return pcap.file_header() + b"".join(records)


@pytest.fixture(scope="module")
def sealed():
    return capture_of([(each, bytes.fromhex(each["hex"])) for each in GOLDEN["datagrams"]])


@pytest.fixture(scope="module")
def unsealed(keys):
    found = ring(keys)
    return capture_of([(each, opened(bytes.fromhex(each["hex"]), found)) for each in GOLDEN["datagrams"]])


def as_printed(values):
    """Programs read the output, so the secrets keep their names there: "epoch" and "gate"."""
    if "accepted" in values:
        return values | {"accepted": as_printed(values["accepted"])}
    if "secrets" not in values:
        return values
    secrets = [{"epoch": s["version"], "psk": s["psk"], "gate": s["entry_key"]} for s in values["secrets"]]
    return values | {"secrets": secrets}


def written(tmp_path, content, name="file.pcap"):
    path = tmp_path / name
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return path


def test_all_golden_datagrams_are_decoded_with_the_key_log(tmp_path, sealed, keys):
    result = run(written(tmp_path, sealed), "--keys", written(tmp_path, keys, "keys"), "--json")
    assert result.exit_code == 0, result.output
    lines = [json.loads(line) for line in result.output.splitlines()]
    assert len(lines) == len(GOLDEN["datagrams"])
    for number, (line, each) in enumerate(zip(lines, GOLDEN["datagrams"], strict=True)):
        assert (line["time"], line["type"]) == (1_000_000_000 + number, each["type"])
        assert line["size"] == len(each["hex"]) // 2
        if each["type"] != "DATA":
            continue
        names = [name.replace(" ", "") for name, _ in each["says"]]
        assert [frame["frame"].upper() for frame in line["frames"]] == names
        for frame, (_, fields) in zip(line["frames"], each["says"], strict=True):
            if fields.get("body"):
                name, values = fields["body"]
                assert frame["message"] == {"kind": name, "fields": as_printed(values)}


def test_the_librarys_own_capture_decodes_the_same_without_keys(tmp_path, sealed, unsealed, keys):
    with_keys = run(written(tmp_path, sealed), "--keys", written(tmp_path, keys, "keys"))
    without = run(written(tmp_path, unsealed, "own.pcap"))
    assert without.exit_code == 0
    assert without.output == with_keys.output


def test_text_output_shows_times_endpoints_frames_and_fields(tmp_path, unsealed):
    output = run(written(tmp_path, unsealed)).output
    assert "\x1b" not in output, "plain when piped"
    lines = output.splitlines()
    assert lines[0].startswith("01:46:40.000000  192.0.2.1:7777 > ")
    assert "INITIATION  sender_index 0a0a0a0a  size 1152" in lines[0]
    assert "    PING  token=9223372036854775809" in lines
    assert any(line.startswith("    MESSAGE  CommitNotice  term=") for line in lines)
    assert lines[-1] == f"{len(GOLDEN['datagrams']):,} datagrams"


def test_without_keys_data_datagrams_are_reported_as_sealed(tmp_path, sealed):
    output = run(written(tmp_path, sealed)).output
    data = sum(each["type"] == "DATA" for each in GOLDEN["datagrams"])
    assert output.count("(sealed: no matching decryption key)") == data
    assert output.splitlines()[-1] == f"{len(GOLDEN['datagrams'])} datagrams, {data} not readable"


def test_unrelated_traffic_is_labeled_foreign_and_does_not_crash(tmp_path, keys):
    dice = random.Random(1)
    heads = [bytes([dice.choice([0x84, 4, 1, 99]), 1, 0, 0])[: dice.randint(0, 4)] for _ in range(300)]
    strange = [head + dice.randbytes(dice.randint(0, 2000)) for head in heads]
    each = {"from": "alice"}
    result = run(written(tmp_path, capture_of([(each, payload) for payload in strange])), "--json")
    assert result.exit_code == 0
    kinds = {json.loads(line)["type"] for line in result.output.splitlines()}
    assert "foreign" in kinds and kinds <= {"foreign", "DATA", "INITIATION", "RESPONSE", "COOKIE"}


def test_strings_from_peers_are_escaped_before_they_are_printed(tmp_path):
    from failover.messages import WIRE, JoinRefused
    from failover.net import frames

    body = WIRE.encode(JoinRefused("\x1b[2J [red]bold[/red]\nforged line"))
    payload = bytes([0x84, 1, 0, 0]) + bytes(12) + frames.join(body)
    output = run(written(tmp_path, capture_of([({"from": "alice"}, payload)]))).output
    assert "\x1b" not in output and len(output.splitlines()) == 3
    assert "[red]bold[/red]" in output


# Invalid files.


def one_line(result):
    assert result.exit_code == 1
    assert result.exception is None or isinstance(result.exception, SystemExit)
    (line,) = [line for line in result.output.splitlines() if line.startswith("Error: ")]
    return line


@pytest.mark.parametrize(
    ("content", "says"),
    [
        (b"", "not a pcap file"),
        (b"a shopping list, quite long already", "not a pcap file"),
        (b"\x0a\x0d\x0d\x0a" + bytes(100), "pcapng"),
        (gzip.compress(b"x" * 100, mtime=0), "not a pcap file"),
        (pcap.file_header()[:10], "truncated within its 24-byte header"),
        (pcap.file_header()[:20] + struct.pack("<I", 127), "link type 127"),
        (pcap.file_header() + bytes(7), "truncated in packet 1"),
        (pcap.file_header() + struct.pack("<IIII", 0, 0, 2**32 - 1, 2**32 - 1), "corrupt at packet 1"),
        (pcap.file_header() + struct.pack("<IIII", 0, 2**31, 10, 10) + bytes(10), "corrupt at packet 1"),
    ],
)
def test_an_invalid_capture_gives_a_one_line_error(tmp_path, content, says):
    line = one_line(run(written(tmp_path, content)))
    assert says in line and "file.pcap" in line


def test_packets_before_a_truncation_are_still_shown(tmp_path, unsealed):
    result = run(written(tmp_path, unsealed[:-5]))
    assert "truncated in packet" in one_line(result)
    assert "    PING  token=" in result.output


def test_truncated_and_corrupted_captures_never_cause_a_crash(tmp_path, unsealed):
    short, dice = unsealed[:6000], random.Random(2)
    path = tmp_path / "file.pcap"
    for _ in range(60):
        damaged = bytearray(short[: dice.randint(0, len(short))])
        for _ in range(dice.randint(0, 3)):
            if damaged:
                damaged[dice.randrange(len(damaged))] = dice.randrange(256)
        path.write_bytes(damaged)
        result = run(path)
        assert result.exception is None or isinstance(result.exception, SystemExit), damaged.hex()
        assert result.exit_code == 0 or one_line(result)


@pytest.mark.parametrize(
    ("content", "says"),
    [
        (b"DATA_KEY 0a0b", "line 1"),
        (b"# fine\nDATA_KEY 0a0a0a0a " + b"ab" * 31, "line 2"),
        (b"a shopping list", "line 1"),
        (b"x" * 100_000, "line 1"),
        (b"\xff\xfe\xfd", "the file is not text"),
    ],
)
def test_an_invalid_key_log_gives_a_one_line_error(tmp_path, sealed, content, says):
    line = one_line(run(written(tmp_path, sealed), "--keys", written(tmp_path, content, "keys")))
    assert says in line and "keys" in line


def test_a_missing_file_is_reported(tmp_path):
    result = run(tmp_path / "nowhere.pcap")
    assert result.exit_code == 2 and "No such file" in result.output


# pcap variants that other programs write.


@pytest.mark.parametrize("order", "<>")
@pytest.mark.parametrize(("magic", "per_second"), [(0xA1B2C3D4, 10**6), (0xA1B23C4D, 10**9)])
@pytest.mark.parametrize(
    ("link", "before"),
    [
        (1, b"m" * 12 + b"\x08\x00"),
        (1, b"m" * 12 + b"\x81\x00\x00\x07\x08\x00"),
        (113, b"s" * 16),
        (276, b"s" * 20),
        (0, b"\x02\0\0\0"),
        (101, b""),
        (12, b""),
    ],
)
def test_captures_with_other_link_types_byte_orders_and_time_units_are_read(
    tmp_path, order, magic, per_second, link, before
):
    ours = pcap.record(0.0, ALICE, Address("192.0.2.9", 9), b"payload")[16:]
    packet = before + ours
    content = struct.pack(order + "IHHiIII", magic, 2, 4, 0, 0, 65535, link)
    content += struct.pack(order + "IIII", 1_000_000_000, per_second // 2, len(packet), len(packet)) + packet
    path = written(tmp_path, content)
    with path.open("rb") as file:
        (found,) = pcap.read_untrusted(file)
    assert found == (1_000_000_000.5, ALICE, Address("192.0.2.9", 9), b"payload", True)


def test_a_partially_captured_datagram_is_reported_as_truncated(sealed, keys):
    payload = next(bytes.fromhex(each["hex"]) for each in GOLDEN["datagrams"] if each["type"] == "DATA")
    said = describe_untrusted(payload[:40], ring(keys), is_whole=False)
    assert said["frames"] is None and "beginning" in said["why"]


# With tcpdump.

NOT_ON_WINDOWS = pytest.mark.skipif(sys.platform == "win32", reason="tcpdump does not exist on Windows")


@NOT_ON_WINDOWS
def test_tcpdump_can_read_the_librarys_captures(tmp_path, unsealed, require):
    require(shutil.which("tcpdump") is not None, "tcpdump is not installed")
    command = ["tcpdump", "-n", "-vv", "-r", str(written(tmp_path, unsealed))]
    told = subprocess.run(command, capture_output=True, text=True, timeout=30, check=True)
    assert told.stdout.count("udp sum ok") == len(GOLDEN["datagrams"])
    assert "bad" not in told.stdout
