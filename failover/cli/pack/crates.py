"""Lists the Rust crates that are compiled into a wheel's extension modules, with their licenses.

Most such wheels name their crates and licenses in a CycloneDX SBOM (PEP 770), but carry no license texts. Nearly
every crate is available under Apache 2.0, whose text is the same for all. The folder `crate_licenses` has the
texts for the other crates in our dependencies. Anything else is reported as missing, never guessed.
"""

import json
import re
from collections.abc import Iterable, Iterator
from importlib import metadata
from pathlib import Path

_INTRODUCTION = """\
Where Apache-2.0 is one of the choices, the code is used under that license, whose text is in the section for
failover. The other texts follow the list. Some of these crates are only used during compilation.
"""
_DUAL = "MIT OR Apache-2.0"
_STANDARD_LIBRARY = ("The Rust standard library", "", f"({_DUAL}) AND Unicode-3.0")
_TEXTS = Path(__file__).with_name("crate_licenses")
_TEXT_BY_CRATE = {
    ("asn1", "BSD-3-Clause"): "asn1",
    ("asn1_derive", "BSD-3-Clause"): "asn1",
    ("openssl-sys", "MIT"): "openssl-sys",
    ("pem", "MIT"): "pem",
}
"""The files for licenses that name a copyright holder. A crate that changes its license no longer matches."""

CBOR2_VERSION = "6.4.1"
"""cbor2 has no SBOM, so its crates come from `rust/Cargo.lock` in the sdist of this version."""
_CBOR2_CRATES = {
    **dict.fromkeys(("bigdecimal", "cfg-if", "half", "libc", "num-bigint", "num-integer", "num-traits"), _DUAL),
    **dict.fromkeys(("once_cell", "portable-atomic", "pyo3", "pyo3-ffi"), _DUAL),
    "zerocopy": f"BSD-2-Clause OR {_DUAL}",
}
"""Omits macros, build scripts, and crates that desktop builds do not use (libm and crunchy)."""

# Panic messages contain source paths. They reveal that a binary is written in Rust, and many of its crates.
_RUST_PATH = re.compile(rb"rustc[/\\][0-9a-f]{40}|library[/\\]core[/\\]src[/\\]")
_CRATE_PATH = re.compile(rb"registry[/\\]src[/\\][\w.-]+[/\\]([\w-]+?)-(\d+\.\d+\.\d+[\w.+-]*)[/\\]")

Crate = tuple[str, str, str]
"""A name, a version and an SPDX license expression. The last two are empty if they are unknown."""


def notice(distribution: metadata.Distribution, packed: Iterable[Path]) -> tuple[str, list[str]]:
    """Return the notice for the crates in a distribution's packed files, and the crates that lack a license.

    The notice is empty if none of the files contains Rust code.
    """
    code = b"".join(file.read_bytes() for file in packed if file.suffix in (".so", ".pyd", ".dylib", ".dll"))
    if not _RUST_PATH.search(code):
        return "", []
    seen = {name.decode(): version.decode() for name, version in _CRATE_PATH.findall(code)}
    crates = set(_from_sboms(distribution))
    if not crates and distribution.name == "cbor2":
        crates = {(name, seen.get(name, ""), terms) for name, terms in _CBOR2_CRATES.items()}
    missing = [] if crates or seen else ["all crates"]
    crates |= {(name, seen[name], "") for name in seen.keys() - {name for name, _, _ in crates}}

    lines, texts = [_INTRODUCTION], set[str]()
    for name, version, terms in [_STANDARD_LIBRARY, *sorted(crates)]:
        lines.append(f"{name} {version}".strip() + f": {terms or 'unknown license'}")
        if (needed := _texts_for(name, terms)) is None:
            missing.append(name)
            lines[-1] += " (no license file was found)"
        texts.update(needed or ())
    lines += [
        f"\n--- {name} ---\n\n{(_TEXTS / f'{name}.txt').read_text('utf-8').strip()}" for name in sorted(texts)
    ]
    return "\n".join(lines), missing


def _from_sboms(distribution: metadata.Distribution) -> Iterator[Crate]:
    for file in distribution.files or ():
        if not file.match("*.dist-info/sboms/*.json"):
            continue
        try:
            components = json.loads(file.read_binary()).get("components", ())
        except OSError, ValueError:
            continue  # the crates are then reported as missing
        for component in components:
            url, version = component.get("purl", ""), component.get("version", "")
            if url.startswith("pkg:generic/openssl@"):  # linked into cryptography, and listed without a license
                yield "OpenSSL", version, "" if version.startswith("1.") else "Apache-2.0"
            # Crates with a file URL are the distribution's own code. Build tools have the scope "excluded".
            elif url.startswith("pkg:cargo/") and "=file:" not in url and component.get("scope") != "excluded":
                licenses = component.get("licenses", ())
                terms = (each.get("expression") or each.get("license", {}).get("id", "") for each in licenses)
                yield component["name"], version, " AND ".join(terms)


def _texts_for(crate: str, terms: str) -> list[str] | None:
    """Return the names of the texts that a crate needs besides Apache 2.0, or None if we lack one of them."""
    texts = []
    for required in terms.split(" AND "):
        if (crate, required) in _TEXT_BY_CRATE:
            texts.append(_TEXT_BY_CRATE[crate, required])
        elif required in ("Unicode-3.0", "Unicode-DFS-2016"):
            texts.append(required)
        elif "Apache-2.0" not in required.strip("()").split(" OR "):
            return None
    return texts
