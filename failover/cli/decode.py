"""`failover decode FILE`: prints the messages in a packet capture, decrypting them with a key log if needed."""

import json
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any, BinaryIO, TextIO

import click
from rich.console import Console
from rich.text import Text

from failover.cli.datagrams import Description, describe_untrusted
from failover.errors import MalformedBytes
from failover.net.diagnostics import pcap
from failover.net.diagnostics.keylog import LINE_SIZE_MAX, KeyRing

HEX_SHOWN_MAX = 64
"""Maximum number of characters shown per value in the text output. `--json` prints values in full."""


@click.command()
@click.argument("file", type=click.File("rb"))
@click.option(
    "--keys",
    type=click.File("r", encoding="utf-8-sig"),
    help="Decrypt datagrams with the keys in this file. The game writes the file if FAILOVER_KEY_LOG is set.",
)
@click.option(
    "--json", "as_json", is_flag=True, help="Print one JSON object per line, without truncating long values."
)
def decode(file: BinaryIO, keys: TextIO | None, as_json: bool) -> None:
    """Print the datagrams in a packet capture.

    Each datagram is shown with its time, sender, receiver and messages. FILE is a capture written by the game or
    by tcpdump. To make the game write a capture, set FAILOVER_CAPTURE or settings.net.capture.

    A tcpdump capture is encrypted, so decoding it requires the game's keys. Set FAILOVER_KEY_LOG or
    settings.net.key_log to make the game write its keys to a file, and pass that file with --keys.
    """
    ring, console, counts = KeyRing(), Console(soft_wrap=True, highlight=False), Counter[str]()
    if keys is not None:
        _read_keys(keys, ring)
    try:
        for datagram in pcap.read_untrusted(file):
            description = describe_untrusted(datagram.payload, ring, is_whole=datagram.is_whole)
            ends = {"time": datagram.time, "from": str(datagram.source), "to": str(datagram.target)}
            counts[description["type"]] += 1
            counts["sealed"] += description["type"] == "DATA" and description["frames"] is None
            if as_json:
                click.echo(json.dumps(ends | description))
            else:
                for line in _lines(ends, description):
                    console.print(line)
    except MalformedBytes as error:
        raise click.ClickException(f"{_name(file)}: {error}") from error
    except OSError as error:
        raise click.ClickException(f"{_name(file)}: {error.strerror}") from error
    if not as_json:
        console.print(_summary(counts))


def _read_keys(keys: TextIO, ring: KeyRing) -> None:
    try:
        ring.read_untrusted(iter(lambda: keys.readline(LINE_SIZE_MAX), ""))
    except (MalformedBytes, UnicodeDecodeError) as error:
        why = error if isinstance(error, MalformedBytes) else "not a key log: the file is not text"
        raise click.ClickException(f"{_name(keys)}: {why}") from error


def _name(file: BinaryIO | TextIO) -> str:
    return str(getattr(file, "name", "the file"))


def _lines(ends: Description, description: Description) -> Iterator[Text]:
    """Format a datagram as text: one header line, then one line per frame."""
    moment = datetime.fromtimestamp(ends["time"], UTC)
    line = Text.assemble(
        (f"{moment:%H:%M:%S.%f}", "dim"), f"  {ends['from']} > {ends['to']}  ", (description["type"], "bold")
    )
    named = ("channel", "counter", "sender_index", "receiver_index", "size")
    line.append("".join(f"  {name} {description[name]}" for name in named if name in description))
    if "why" in description:
        line.append(f"  ({description['why']})", "red")
    yield line
    for frame in description.get("frames") or ():
        yield from _frame_lines(frame, "    ")


def _frame_lines(frame: Description, indent: str) -> Iterator[Text]:
    line = Text.assemble(indent, (frame["frame"].upper(), "cyan"))
    message, inner = frame.get("message"), frame.get("datagram")
    line.append(
        _fields({name: value for name, value in frame.items() if name not in ("frame", "message", "datagram")})
    )
    if message is not None:
        line.append(f"  {message['kind']}", "bold")
        line.append(_fields(message.get("fields", {})))
        if "why" in message:
            line.append(f"  ({message['why']})", "red")
    yield line
    if inner is not None:
        named = ("type", "channel", "counter", "size", "why")
        yield Text(f"{indent}    " + "  ".join(f"{inner[name]}" for name in named if name in inner))
        for each in inner.get("frames") or ():
            yield from _frame_lines(each, f"{indent}        ")


def _fields(fields: Description) -> str:
    return "".join(f"  {name}={_format_value(value)}" for name, value in fields.items())


def _format_value(value: Any) -> str:
    """Format an untrusted value on one line. JSON encoding escapes any terminal control characters."""
    text = value if isinstance(value, str) and value.isascii() and value.isalnum() else json.dumps(value)
    return text if len(text) <= HEX_SHOWN_MAX else f"{text[:HEX_SHOWN_MAX]}... ({len(text):,} characters)"


def _summary(counts: Counter[str]) -> str:
    sealed, foreign = counts["sealed"], counts["foreign"]
    total = sum(counts.values()) - sealed
    notes = [f"{sealed:,} not readable"] * bool(sealed) + [f"{foreign:,} from other programs"] * bool(foreign)
    return ", ".join([f"{total:,} datagrams", *notes])
