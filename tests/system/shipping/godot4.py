"""Provides Godot 4 on Debian 12, whose own packages end at Godot 3.

The engine and its libraries come from Debian unstable. They are unpacked into a folder, not installed.
No stable Debian release has Godot 4, and any upload to unstable can break this setup, so CI does not use it.
"""

import shutil
import subprocess
from pathlib import Path

from tests.support.paths import ROOT

FOLDER = ROOT / "build" / "godot4"
EDITOR = FOLDER / "root/usr/bin/godot"
EXPORT_TEMPLATE = FOLDER / "root/usr/bin/godot-template-release"
TOOLS = ("apt-get", "dpkg-deb", "patchelf")

_SOURCE = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian sid main\n"
_RENDERING_ONLY = ("libllvm", "mesa-", "libz3")


def install() -> None:
    """Download and unpack the editor and the export template, unless they are cached."""
    if (FOLDER / "complete").exists():
        return
    shutil.rmtree(FOLDER, ignore_errors=True)
    for package in _download():
        if not package.name.startswith(_RENDERING_ONLY):
            subprocess.run(("dpkg-deb", "--extract", package, FOLDER / "root"), check=True)
    # Setting LD_LIBRARY_PATH instead would also affect the sidecar that the game starts.
    (loader,) = (FOLDER / "root/usr/lib").glob("*-linux-gnu/ld-linux*")
    for program in (EDITOR, EXPORT_TEMPLATE):
        search_path = f"{loader.parent}:{loader.parent / 'pulseaudio'}"
        command = ("patchelf", "--set-interpreter", loader, "--force-rpath", "--set-rpath", search_path, program)
        subprocess.run(command, check=True)
    subprocess.run(("patchelf", "--remove-rpath", loader.with_name("libpulse.so.0")), check=True)
    (FOLDER / "complete").touch()


def _download() -> list[Path]:
    """Run apt with a state of its own, which leaves the computer's package lists untouched."""
    for name in ("lists/partial", "cache/archives/partial", "empty"):
        (FOLDER / name).mkdir(parents=True)
    (FOLDER / "status").touch()
    (FOLDER / "sources.list").write_text(_SOURCE, encoding="ascii")
    places = {
        "Etc::SourceList": "sources.list",
        "Etc::SourceParts": "empty",
        "State": ".",
        "State::Lists": "lists",
        "State::status": "status",
        "Cache": "cache",
    }
    apt = ["apt-get", "-qq", "-oAcquire::Languages=none", "-oAcquire::Retries=3", "-oAPT::Sandbox::User=root"]
    apt += [f"-oDir::{key}={FOLDER / name}" for key, name in places.items()]
    subprocess.run([*apt, "update"], check=True)
    options = ("--yes", "--download-only", "--no-install-recommends")
    subprocess.run([*apt, "install", *options, "godot", "godot-template-release"], check=True)
    return sorted((FOLDER / "cache/archives").glob("*.deb"))
