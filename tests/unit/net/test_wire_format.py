"""Decodes golden datagrams using only the tables in docs/internals/wire-format.md, without the library.

make_golden.py writes `data/golden.json`. A failure here means that old and new members cannot communicate.
"""

import ast
import base64
import hmac
import json
import re
from copy import copy
from hashlib import blake2s
from pathlib import Path
from typing import get_args

import cbor2
import pytest
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from tests.unit.net.programs.make_golden import FILE, golden, readable, text_of
from tests.unit.net.support import wire_page, xchacha

PAGE = wire_page.parse(wire_page.PAGE.read_text(encoding="utf-8"))
GOLDEN = json.loads(FILE.read_text(encoding="utf-8"))
KEYS = {name: bytes.fromhex(value) for name, value in GOLDEN["keys"].items()}
AGAIN = "the wire format has changed; run `python -m tests.unit.net.programs.make_golden` and review the diff"


# An independent decoder, built from cryptographic primitives and the page.


def public(private: bytes) -> bytes:
    return X25519PrivateKey.from_private_bytes(private).public_key().public_bytes_raw()


def dh(private: bytes, peer: bytes) -> bytes:
    return X25519PrivateKey.from_private_bytes(private).exchange(X25519PublicKey.from_public_bytes(peer))


def hkdf(chain: bytes, material: bytes, count: int) -> list[bytes]:
    secret, out = hmac.digest(chain, material, "blake2s"), [b""]
    for number in range(count):
        out.append(hmac.digest(secret, out[-1] + bytes([number + 1]), "blake2s"))
    return out[1:]


class Noise:
    """The Noise symmetric state of an observer with both sides' keys. The protocol name is over 32 bytes, so it is
    hashed.
    """

    def __init__(self):
        name = re.search(r"^`(Noise_\w+)`", PAGE.text, re.M)[1].encode()
        self.chain = self.hash = blake2s(name).digest()
        self.key = b""

    def mix_hash(self, data):
        self.hash = blake2s(self.hash + data).digest()

    def mix_key(self, material):
        self.chain, self.key = hkdf(self.chain, material, 2)

    def mix_psk(self, psk):
        self.chain, middle, self.key = hkdf(self.chain, psk, 3)
        self.mix_hash(middle)

    def open(self, sealed):
        plain = ChaCha20Poly1305(self.key).decrypt(bytes(12), sealed, self.hash)
        self.mix_hash(sealed)
        return plain


def mac1(receiver_static: bytes, datagram: bytes, entry_key: bytes) -> bytes:
    label = re.search(r'Its key is BLAKE2s \(32 bytes\) of `"(.*?)"`', PAGE.text)[1].encode()
    key = blake2s(label + receiver_static + entry_key).digest()
    return blake2s(blake2s(datagram[:1120]).digest(), key=key, digest_size=16).digest()


def mac2(cookie: bytes, datagram: bytes) -> bytes:
    return blake2s(blake2s(datagram[:1120]).digest() + datagram[1120:1136], key=cookie, digest_size=16).digest()


class Reader:
    """Decodes a handshake from Alice to Bob and the datagrams that follow it, in order."""

    def __init__(self, keys: dict[str, bytes]) -> None:
        self.keys = keys
        self.send_keys: dict[str, bytes] = {}
        self.indices: dict[str, bytes] = {}
        """For each sender, the key that encrypts its DATA datagrams and the index that it chose."""
        self.cookie = b""

    def read(self, sender: str, datagram: bytes):
        """Return the datagram's type name and decoded fields."""
        assert datagram[1:4] == b"\x01\x00\x00"
        layout = PAGE.datagrams[datagram[0]]
        parts = layout.split(datagram)
        if layout.name == "DATA":
            return layout.name, self._data(sender, datagram, parts)
        if layout.name == "EXIT":
            return layout.name, {"secret": parts["secret"]}
        if "sender index" in parts:
            self.indices[sender] = parts["sender index"]
        read = {"INITIATION": self._initiation, "RESPONSE": self._response, "COOKIE": self._cookie}[layout.name]
        return layout.name, read(datagram, parts)

    def _cookie(self, datagram, parts):
        assert parts["receiver index"] == self.indices["alice"]
        label = re.search(r'Key: BLAKE2s \(32 bytes\) of `"(.*?)"`', PAGE.text)[1].encode()
        key = blake2s(label + public(self.keys["bob"]) + self.keys["entry_key"]).digest()
        self.cookie = xchacha.open_sealed(key, parts["nonce"], parts["sealed cookie"], self.asked_mac1)
        return {"cookie": self.cookie}

    def _initiation(self, datagram, parts):
        keys = self.keys
        assert parts["mac1"] == mac1(public(keys["bob"]), datagram, keys["entry_key"])
        assert parts["mac2"] == (mac2(self.cookie, datagram) if self.cookie else bytes(16))
        self.asked_mac1 = parts["mac1"]
        self.noise = noise = Noise()
        label = re.search(r'Prologue: `"(.*?)"`', PAGE.text)[1].encode()
        noise.mix_hash(label + keys["cluster"])
        noise.mix_hash(public(keys["bob"]))
        noise.mix_hash(parts["ephemeral"])
        noise.mix_key(parts["ephemeral"])
        noise.mix_key(dh(keys["bob"], parts["ephemeral"]))
        self.alice = noise.open(parts["sealed static"])
        noise.mix_key(dh(keys["bob"], self.alice))
        return PAGE.read_payload("INITIATION", noise.open(parts["sealed payload"]))

    def _response(self, datagram, parts):
        keys, noise = self.keys, copy(self.noise)  # each response starts from the state after the initiation
        assert parts["mac1"] == mac1(self.alice, datagram, keys["entry_key"])
        assert parts["mac2"] == bytes(16)
        assert parts["receiver index"] == self.indices["alice"]
        noise.mix_hash(parts["ephemeral"])
        noise.mix_key(parts["ephemeral"])
        noise.mix_key(dh(keys["alice_ephemeral"], parts["ephemeral"]))
        noise.mix_key(dh(keys["alice"], parts["ephemeral"]))
        noise.mix_psk(keys["psk"])
        said = PAGE.read_payload("RESPONSE", noise.open(parts["sealed payload"]))
        self.send_keys = dict(zip(("alice", "bob"), hkdf(noise.chain, b"", 2), strict=True))
        return said

    def _data(self, sender, datagram, parts):
        assert parts["receiver index"] == self.indices["bob" if sender == "alice" else "alice"]
        cipher = ChaCha20Poly1305(self.send_keys[sender])
        plain = cipher.decrypt(bytes(4) + parts["counter"], parts["ciphertext and tag"], datagram[:16])
        return PAGE.read_frames(plain)


# The contents of the golden datagrams.


def test_each_golden_datagram_decodes_to_its_expected_fields():
    reader = Reader(KEYS)
    for each in GOLDEN["datagrams"]:
        name, said = reader.read(each["from"], bytes.fromhex(each["hex"]))
        assert (name, readable(said)) == (each["type"], each["says"])
    assert reader.alice == public(KEYS["alice"])


def test_an_extra_or_missing_byte_fails_to_decode():
    reader, spoilt = Reader(KEYS), 0
    for each in GOLDEN["datagrams"]:
        datagram = bytes.fromhex(each["hex"])
        reader.read(each["from"], datagram)
        if each["type"] == "DATA":
            cipher = ChaCha20Poly1305(reader.send_keys[each["from"]])
            plain = cipher.decrypt(bytes(4) + datagram[8:16], datagram[16:], datagram[:16])
            if each["says"][-1][0] == "PING":
                plain = plain[:-19]
            for other in (plain + b"\xff", plain[:-1]):
                with pytest.raises((wire_page.Wrong, cbor2.CBORError)):
                    PAGE.read_frames(other)
                spoilt += 1
    assert spoilt == 2 * sum(each["type"] == "DATA" for each in GOLDEN["datagrams"])


def test_the_golden_ticket_decodes_to_its_expected_fields():
    prefix = re.search(r"A ticket is the prefix `(failover\d-)`", PAGE.text)[1]
    text = GOLDEN["ticket"].removeprefix(prefix).upper()
    raw = base64.b32decode(text + "=" * (-len(text) % 8))
    said = PAGE.read_all(PAGE.ticket, raw)
    assert (said["format"], said["size"], said["expiry"]) == (1, len(raw), 2_000_000_000)
    assert (said["cluster"], said["entry_key"]) == (KEYS["cluster"], KEYS["entry_key"])
    assert (said["invite"], said["secret"]) == (b"i" * 16, b"s" * 32)
    ports = [[each["port"] for each in contact["addresses"]["list"]] for contact in said["contacts"]]
    assert ports == [[7777, 7777], [7777]]
    names = [[(each["host"], each["port"]) for each in contact["names"]] for contact in said["contacts"]]
    assert names == [[], [("game.example.org", 7777)]]
    assert said["checksum"] == blake2s(b"failover ticket" + raw[:-5], digest_size=5).digest()


def test_real_traffic_can_be_decoded_from_the_page_alone():
    """Two `Peers` exchange a handshake, a message and a batch. Their ephemeral keys are captured from the RNG."""
    from tests.unit.net.support.memory_network import CLUSTER, SECRETS, Network, append, notice

    network = Network(7)
    drawn: list[bytes] = []

    def overheard(player):
        drawn.append(player.dice.randbytes(32))
        return drawn[-1]

    alice, bob = network.player(1), network.player(2)
    for player in (alice, bob):
        player.options["entropy"] = lambda size, p=player: overheard(p) if size == 32 else p.dice.randbytes(size)
        player.restart()
    bob.peers.set_members({alice.member: ()})
    alice.peers.set_members({bob.member: (bob.address,)})
    alice.peers.connect(bob.member, network.now)
    network.run(0.1)
    alice.peers.send(bob.member, notice(5), network.now)
    network.run(0.1)
    alice.peers.send(bob.member, append(2, 1000), network.now)
    network.run(0.1)
    ephemeral = next(key for key in drawn if public(key) == network.log[0][0][8:40])
    reader = Reader(
        {"cluster": CLUSTER, "psk": SECRETS.psk, "entry_key": SECRETS.entry_key, "alice": alice.private_key,
         "bob": bob.private_key, "alice_ephemeral": ephemeral}
    )  # fmt: skip
    said = [reader.read("alice" if source == alice.address else "bob", data) for data, source, _ in network.log]
    assert [name for name, _ in said[:2]] == ["INITIATION", "RESPONSE"]
    found = [frame for name, frames in said if name == "DATA" for frame in frames]
    assert found[0][0] == "PING"
    messages = [fields["body"] for name, fields in found if name == "MESSAGE"]
    assert ("CommitNotice", {"term": 1, "commit_index": 5}) in messages
    chunks = [fields["data"] for name, fields in found if name == "CHUNK"]
    name, fields = PAGE.read_message(b"".join(chunks))
    assert name == "AppendEntries" and [len(entry["command"]) for entry in fields["entries"]] == [1000, 1000]


# The page, the golden file and the library must agree.


def test_the_library_still_writes_the_golden_datagrams():
    assert text_of(golden()) == FILE.read_text(encoding="utf-8"), AGAIN


def golden_names() -> tuple[set[str], set[str], set[str]]:
    """Return the names of the datagram types, frames and messages in the golden file."""
    datagrams = {each["type"] for each in GOLDEN["datagrams"]}
    frames = [frame for each in GOLDEN["datagrams"] if each["type"] == "DATA" for frame in each["says"]]
    bodies = {fields["body"][0] for _, fields in frames if "body" in fields}
    return datagrams, {name for name, _ in frames}, bodies


def test_every_datagram_of_the_page_is_in_the_golden_file():
    assert {layout.name for layout in PAGE.datagrams.values()} == golden_names()[0]


def test_every_frame_that_the_library_reads_is_on_the_page_and_in_the_golden_file():
    from failover.errors import MalformedBytes
    from failover.net import frames

    known = set()
    for number in range(256):
        try:
            _, unknown = frames.parse_untrusted(bytes([number]))
        except MalformedBytes:
            unknown = None  # the type is known, but the frame is truncated
        if unknown is None:
            known.add(number)
    assert known == set(PAGE.frames)
    for number, (name, _) in PAGE.frames.items():
        assert getattr(frames, name.replace(" ", "_")) == number
    assert {name for name, _ in PAGE.frames.values()} - golden_names()[1] == {"PAD"}, (
        "add a sample to make_golden.frame_samples"
    )
    assert len(get_args(frames.Frame)) == len(known) - 1, "one class per frame but PAD"


def as_the_page_writes(shape) -> tuple[str, tuple[int, int] | None]:
    """Return a field's type and bound in the page's notation. The bound is None if it is the type's default."""
    from failover.encoding import bounds

    inner, inner_bound = as_the_page_writes(shape.inner[0]) if shape.inner else ("", None)
    name, usual = {
        "int": ("number", bounds.INT_MAX),
        "float": ("seconds", shape.high),
        "bool": ("bool", 0),
        "bytes": ("bytes", bounds.BYTES_SIZE_MAX),
        "str": ("text", bounds.BYTES_SIZE_MAX),
        "tuple": (f"[{inner}]", bounds.TUPLE_ITEMS_MAX),
        "frozenset": (f"{{{inner}}}", bounds.FROZENSET_ITEMS_MAX),
        "optional": (f"{inner}?", 0),
        "object": (shape.cls.__name__ if shape.cls else "", 0),
    }[shape.kind]
    if shape.kind == "bytes" and shape.low:
        return {32: "member", 16: "generation"}[shape.low], None
    if shape.kind == "optional":
        return name, inner_bound
    return name, None if shape.high == usual else (int(shape.low), int(shape.high))


def test_every_message_and_every_nested_value_is_on_the_page_field_by_field():
    from failover.encoding.compiler import fields_of
    from failover.messages import WIRE
    from failover.raft.membership import Membership
    from failover.raft.messages import Entry, Ranked, Release
    from failover.state.log_records import MemberInfo

    pairs = [(PAGE.nested[cls.__name__], cls) for cls in (Release, Ranked, Entry, Membership, MemberInfo)]
    for kind, cls in WIRE.kinds.items():
        assert kind in PAGE.kinds, f"{cls.__name__} (kind {kind}) is missing on the page"
        name, fields = PAGE.kinds[kind]
        assert name == cls.__name__
        pairs.append((fields, cls))
    assert set(PAGE.kinds) == set(WIRE.kinds)
    for fields, cls in pairs:
        shapes = fields_of(cls)
        assert [each.name for each in fields] == list(shapes), cls
        for each in fields:
            written, bound = as_the_page_writes(shapes[each.name])
            assert each.type == written, f"{cls.__name__}.{each.name}"
            assert bound is None or (each.bound.low, each.bound.high) == bound, f"{cls.__name__}.{each.name}"
    assert {name for name, _ in PAGE.kinds.values()} == golden_names()[2]


# Tests of the decoder itself.


def test_the_page_decoder_does_not_import_the_library():
    tree = ast.parse(Path(wire_page.__file__).read_text(encoding="utf-8"))
    modules = {alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names}
    modules |= {node.module or "" for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    assert {name.partition(".")[0] for name in modules} == {
        "math", "re", "dataclasses", "pathlib", "typing", "cbor2",
    }  # fmt: skip


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("| 5 ACCEPT | transfer: u32, below", "| 5 ACCEPT | transfer: u16, below"),
        ("| 7 ACK | transfer: u32, below: u32, size: u16", "| 7 ACK | below: u32, transfer: u32, size: u16"),
        ("| 2 PONG | token: u64, observed: address |", "| 2 PONG | token: u64 |"),
        ("family: u8 (0 none, 4 IPv4, 6 IPv6)", "family: u8 (0 none, 4 IPv4)"),
        ("| 9 | CommitNotice | term: number, commit_index: number |", "| 9 | CommitNotice | term: number |"),
        ("learners: {member}, learners_next: {member}", "learners_next: {member}, learners: {member}"),
        (
            "| name_size: u8 (max 64), name: text[name_size] | |",
            "| name_size: u8 (max 3), name: text[name_size] | |",
        ),
        ("number, is_leaving: bool, hint: number (max 255)", "number, is_leaving: bool, hint: number (max 1)"),
        ("ephemeral (32 bytes) · 40: sealed static (48", "ephemeral (40 bytes) · 48: sealed static (40"),
    ],
)
def test_an_error_in_the_page_is_detected(before, after, monkeypatch):
    assert PAGE.text.count(before) == 1
    monkeypatch.setitem(globals(), "PAGE", wire_page.parse(PAGE.text.replace(before, after)))
    with pytest.raises((wire_page.Wrong, AssertionError, KeyError, ValueError, InvalidTag)):
        test_each_golden_datagram_decodes_to_its_expected_fields()


@pytest.mark.parametrize(
    "row",
    [
        "| 8 END | the transfer (u32) | |",
        "| 8 END | transfer: u32 (about 7) | |",
        "| 8 END | transfer: u32; number: u8 | |",
    ],
)
def test_a_row_that_is_not_machine_readable_is_rejected(row):
    with pytest.raises(wire_page.BadPage):
        wire_page.parse(
            PAGE.text.replace(
                "| 8 END | transfer: u32, by_sender: u8 (0 by the receiver, 1 by the sender) | |", row
            )
        )
