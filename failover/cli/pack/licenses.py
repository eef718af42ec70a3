"""Collects the licenses of the files that PyInstaller put into a program.

A file belongs to a Python distribution, to the interpreter or to a native library of the build computer. The
licenses of native libraries are found through conda or dpkg. Installers from python.org keep them in Python's own
license file.
"""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from importlib import metadata
from pathlib import Path

from failover.cli.pack import crates

FILE_NAME = "THIRD-PARTY-LICENSES.txt"

_HEADER = """\
This program contains the software listed below. PyInstaller contributes only its bootloader and startup code,
which its license allows in programs under any license. zeroconf is under the LGPL: it is included as separate
files in _internal/zeroconf, which you may replace.
"""
_LICENSE_FILE = re.compile(r"licen[cs]e|copying|notice", re.IGNORECASE)
_NATIVE_LIBRARY = re.compile(r".*\.(so(\.[\d.]+)?|dylib|dll)", re.IGNORECASE)


def collect(sources: Iterable[Path]) -> tuple[str, list[str]]:
    """Return the text of the license file for these bundled files, and the components that lack a license."""
    remaining = {os.path.normcase(os.path.realpath(source)) for source in sources}
    texts = {f"Python {platform.python_version()}": _read(_python_license())}
    unlicensed_crates = []
    for distribution in sorted(metadata.distributions(), key=lambda each: each.name.lower()):
        files = [Path(str(file.locate())) for file in distribution.files or ()]
        folder = os.path.realpath(str(distribution.locate_file("")))
        own = {os.path.normcase(os.path.join(folder, file)) for file in distribution.files or ()}
        # An editable installation of failover does not list its files.
        if own & remaining or distribution.name.lower() in ("failover", "pyinstaller"):
            texts[f"{distribution.name} {distribution.version}"] = _read(_license_files(files))
            notice, missing = crates.notice(distribution, map(Path, sorted(own & remaining)))
            if notice:
                texts[f"Rust crates in {distribution.name} {distribution.version}"] = notice
            if missing:
                unlicensed_crates.append(f"Rust crates in {distribution.name} ({', '.join(missing)})")
            remaining -= own
    for library in sorted(Path(file) for file in remaining if _is_native_library(Path(file))):
        name, files = _conda_package(library) or _debian_package(library) or (library.name, [])
        if files or not library.is_relative_to(os.path.normcase(os.path.realpath(sys.base_prefix))):
            texts[name] = _read(files)
    sections = [
        f"{'=' * 79}\n{name}\n{'=' * 79}\n\n{text or 'No license file was found.'}\n"
        for name, text in texts.items()
    ]
    return "\n".join([_HEADER, *sections]), [name for name, text in texts.items() if not text] + unlicensed_crates


def _license_files(files: list[Path]) -> list[Path]:
    """Return the license files in a distribution's metadata, or else those among its documents, as for pygame."""
    declared = [file for file in files if _is_license_file(file)]
    return declared or [file for file in files if file.name == "LGPL.txt"]


def _is_license_file(file: Path) -> bool:
    is_metadata = any(part.endswith(".dist-info") for part in file.parts)
    return is_metadata and (_LICENSE_FILE.search(file.name) is not None or "licenses" in file.parts[-3:])


def _is_native_library(file: Path) -> bool:
    """Return whether a file is a shared library other than the interpreter and its extension modules."""
    is_python = re.search(r"^(lib)?python\d|\.cpython-|\.abi3\.", file.name) is not None
    return _NATIVE_LIBRARY.fullmatch(file.name) is not None and not is_python


def _read(files: Iterable[Path]) -> str:
    return "\n\n".join(file.read_text("utf-8", errors="replace").strip() for file in files if file.is_file())


def _python_license() -> Iterator[Path]:
    for folder in (Path(sys.base_prefix), Path(sysconfig.get_path("stdlib"))):
        yield from folder.glob("LICENSE*.txt")


def _conda_package(library: Path) -> tuple[str, list[Path]] | None:
    """Return the name and license files of the conda package that installed a library, if any."""
    for record in Path(sys.base_prefix).glob("conda-meta/*.json"):
        package = json.loads(record.read_bytes())
        if any(file.lower().endswith(library.name.lower()) for file in package.get("files", ())):
            folder = Path(package.get("extracted_package_dir", ""), "info", "licenses")
            texts = (file for file in folder.rglob("*") if file.suffix.lower() not in (".docx", ".pdf", ".rtf"))
            return f"{package['name']} {package['version']}", sorted(texts)
    return None


def _debian_package(library: Path) -> tuple[str, list[Path]] | None:
    """Return the name and license files of the Debian package that installed a library, if any."""
    if (dpkg_query := shutil.which("dpkg-query")) is None:
        return None
    # dpkg may have recorded the file under /lib, which is a link to /usr/lib.
    command = [dpkg_query, "--search", "*" + str(library).removeprefix("/usr")]
    found = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603 - no shell
    if found.returncode:
        return None
    name = found.stdout.partition(":")[0]
    notice = Path("/usr/share/doc", name, "copyright")
    # Debian's notices refer to shared copies of the common licenses.
    shared = re.findall(r"/usr/share/common-licenses/[\w.-]*\w", _read([notice]))
    return name, [notice, *map(Path, sorted(set(shared)))]
