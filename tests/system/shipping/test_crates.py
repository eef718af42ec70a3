"""The packed sidecar has the licenses of its Rust crates. The `dist` fixture checks that none is missing."""

from importlib import metadata

import pytest

from failover.cli.pack import crates


def test_the_sidecar_lists_the_crates_of_its_rust_extensions(dist):
    (file,) = dist.glob("sidecar/*/THIRD-PARTY-LICENSES.txt")
    _, *parts = file.read_text(encoding="utf-8").split("=" * 79 + "\n")
    sections = {title.rpartition(" ")[0]: text for title, text in zip(parts[::2], parts[1::2], strict=True)}
    assert "\npyo3" in sections["Rust crates in cryptography"]
    assert "\npyo3" in sections["Rust crates in cbor2"]
    assert "Version 2.0, January 2004" in sections["failover"], "the crates refer to this copy of Apache 2.0"


@pytest.mark.long
def test_the_recorded_crates_of_cbor2_are_those_of_the_packed_version():
    assert metadata.version("cbor2") == crates.CBOR2_VERSION, "update crates.py from cbor2's rust/Cargo.lock"
