"""Provides Roslyn, the C# compiler that Unity uses, from conda-forge's .NET SDK. Debian does not package it."""

import json
import subprocess
from pathlib import Path

from tests.support.paths import ROOT

VERSION = "8.0.408"
FOLDER = ROOT / "build" / f"dotnet-{VERSION}"
DOTNET = FOLDER / "lib/dotnet/dotnet"


def install() -> None:
    """Download the SDK with micromamba, unless it is cached."""
    if not (FOLDER / "complete").exists():
        create = ("micromamba", "create", "--quiet", "--yes", "--prefix", FOLDER, "--channel", "conda-forge")
        subprocess.run((*create, f"dotnet-sdk={VERSION}"), check=True)
        (FOLDER / "complete").touch()


def compile_like_unity(program: Path, *arguments: str | Path) -> None:
    """Compile C# 9 against .NET Standard 2.1, as Unity 2021.3 does, into a program that `DOTNET` can run."""
    compiler = DOTNET.parent / f"sdk/{VERSION}/Roslyn/bincore/csc.dll"
    library = DOTNET.parent / "packs/NETStandard.Library.Ref/2.1.0/ref/netstandard2.1/netstandard.dll"
    options = ("-nologo", "-langversion:9", "-nostdlib", f"-reference:{library}", f"-out:{program}")
    subprocess.run((DOTNET, compiler, *options, *arguments), check=True)
    runtime = {"framework": {"name": "Microsoft.NETCore.App", "version": "8.0.0"}}
    program.with_suffix(".runtimeconfig.json").write_text(json.dumps({"runtimeOptions": runtime}))
