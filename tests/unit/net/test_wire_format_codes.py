"""Decodes the short code exchange using only docs/internals/wire-format.md and `spake2`.

To regenerate `data/golden_codes.json`, run `python -m tests.unit.net.test_wire_format_codes` and review the diff.
"""

import json
import re
from hashlib import blake2s
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from spake2 import SPAKE2_A

from tests.unit.net.support import wire_page

FILE = Path(__file__).parent / "data" / "golden_codes.json"
PAGE = wire_page.parse(wire_page.PAGE.read_text(encoding="utf-8"))
TITLE = "Ada · 1 of 4 seats"
GOLDEN_ANNOUNCEMENT = (
    "01727272727272727272727272727272720204611ec0a8010706621efd0000000000000000000000"
    "00000007881d66e989d1fa99b4d707ec87cf5ee3"
)


def golden() -> dict[str, Any]:
    """Record one exchange with a fixed seed, along with the client's random bytes."""
    from failover.net.lan import short_code_client
    from tests.unit.net.support.short_code_world import CODE, TICKET, CodeLan

    drawn: list[bytes] = []

    def overheard(password: bytes, *, entropy_f: Any, **options: bytes) -> SPAKE2_A:
        def draw(size: int) -> bytes:
            drawn.append(entropy_f(size))
            return drawn[-1]

        return SPAKE2_A(password, entropy_f=draw, **options)

    lan = CodeLan(seed=74)
    original, short_code_client.SPAKE2_A = short_code_client.SPAKE2_A, overheard
    try:
        lan.giver()
        lan.seeker()
        lan.run(0.1)
    finally:
        short_code_client.SPAKE2_A = original
    datagrams = [data.hex() for data, _, _ in lan.log]
    return {
        "code": CODE,
        "ticket": TICKET + "1",
        "seeker's dice": drawn[0].hex(),
        "datagrams": datagrams,
        "title": TITLE,
        "listing": golden_listing(),
    }


def golden_listing() -> list[str]:
    """Record a query for listed games and one reply."""
    from tests.unit.net.support.short_code_world import CodeLan

    lan = CodeLan(seed=75)
    lan.giver(title=TITLE)
    lan.lister()
    lan.run(0.1)
    return [data.hex() for data, _, _ in lan.log]


def text_of(content: dict[str, Any]) -> str:
    return json.dumps(content, indent=1) + "\n"


def test_the_golden_exchange_matches_the_page():
    told = json.loads(FILE.read_text(encoding="utf-8"))
    said = {}
    for each in told["datagrams"]:
        data = bytes.fromhex(each)
        name, fields, size = PAGE.codes[data[4]]
        assert len(data) == size and name not in said
        said[name] = PAGE.read_all(fields, data)
        magic = re.search(r"The `magic` field is `([0-9a-f ]+)`", PAGE.text)
        assert said[name]["magic"] == bytes.fromhex(magic[1]) and not any(said[name]["zero"])
    assert [data["nonce"] for data in said.values()] == [said["SEEK"]["nonce"]] * 2 + [said["OPEN"]["nonce"]] * 4
    assert said["OPEN"]["cookie"] == said["HERE"]["cookie"]
    key, nonce = key_of(told, said), said["OPEN"]["nonce"]
    labels = re.findall(r"`\"(failover code (?:confirm|ticket))\"`", PAGE.text)
    assert said["CONFIRM"]["mac"] == blake2s(labels[0].encode() + nonce, key=key).digest()
    sealed_under = blake2s(labels[1].encode() + nonce, key=key).digest()
    content = ChaCha20Poly1305(sealed_under).decrypt(bytes(12), said["TICKET"]["sealed"], nonce)
    size = int.from_bytes(content[:2], "little")
    assert content[2 : 2 + size].decode() == told["ticket"] and not any(content[2 + size :])


def test_the_golden_listing_matches_the_page():
    told = json.loads(FILE.read_text(encoding="utf-8"))
    said = {}
    for each in told["listing"]:
        data = bytes.fromhex(each)
        name, fields, size = PAGE.codes[data[4]]
        assert len(data) == size and name not in said
        said[name] = PAGE.read_all(fields, data)
    assert list(said) == ["LIST", "LISTED"] and said["LIST"]["nonce"] == said["LISTED"]["nonce"]
    assert (said["LISTED"]["code"].decode(), said["LISTED"]["title"]) == (told["code"], told["title"])


def key_of(told: dict[str, Any], said: dict[str, Any]) -> bytes:
    """Derive the client's key from its random bytes and the server's reply."""
    names = re.findall(r"`\"(failover code (?:seeker|giver))\"`", PAGE.text)
    dice = bytes.fromhex(told["seeker's dice"])
    side = SPAKE2_A(
        told["code"].encode(), idA=names[0].encode(), idB=names[1].encode(), entropy_f=lambda size: dice[:size]
    )
    assert side.start()[1:] == said["OPEN"]["element"]
    key: bytes = side.finish(b"B" + said["ANSWER"]["element"])
    return key


def test_an_announcement_matches_the_page():
    from failover.ids import MemberId
    from failover.net.addresses import Address, pack_list
    from failover.net.lan.announcements import announcement

    member, entry_key, homes = (
        MemberId(b"m" * 32),
        b"g" * 32,
        [Address("192.168.1.7", 7777), Address("fd00::7", 7778)],
    )
    written = announcement(entry_key, member, homes, b"r" * 16)
    said = PAGE.read_all(PAGE.announcement, written)
    assert [(each["ip"], each["port"]) for each in said["addresses"]["list"]] == [
        (b"\xc0\xa8\x01\x07", 7777), (b"\xfd" + bytes(14) + b"\x07", 7778),
    ]  # fmt: skip
    label = re.search(r'of `"(failover lan)"`', PAGE.text)[1].encode()
    key = blake2s(label + entry_key).digest()
    between = written[1 + 16 : -16]
    assert between == pack_list(tuple(homes))
    assert said["mac"] == blake2s(said["random"] + between + member, key=key, digest_size=16).digest()
    assert written.hex() == GOLDEN_ANNOUNCEMENT, "the wire format has changed; review the diff"


def test_the_library_still_produces_the_golden_exchange():
    assert text_of(golden()) == FILE.read_text(encoding="utf-8"), "the wire format has changed; review the diff"


def test_the_page_and_the_library_define_the_same_datagrams():
    from failover.net.lan import short_code_exchange

    assert {number: size for number, (_, _, size) in PAGE.codes.items()} == short_code_exchange.SIZES
    for number, (name, _, _) in PAGE.codes.items():
        assert getattr(short_code_exchange, name) == number


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("cookie: bytes[16], element: bytes[32]", "element: bytes[32], cookie: bytes[16]"),
        ("nonce: bytes[16], mac: bytes[32]", "nonce: bytes[16], mac: bytes[16]"),
        ('`"failover code ticket"`', '`"failover code tickets"`'),
    ],
)
def test_an_error_in_the_page_is_detected(before, after, monkeypatch):
    assert PAGE.text.count(before) == 1
    monkeypatch.setitem(globals(), "PAGE", wire_page.parse(PAGE.text.replace(before, after)))
    with pytest.raises((wire_page.Wrong, AssertionError, IndexError)):
        test_the_golden_exchange_matches_the_page()


if __name__ == "__main__":
    FILE.write_text(text_of(golden()), encoding="utf-8")
