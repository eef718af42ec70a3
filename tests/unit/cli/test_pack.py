"""`failover pack`, apart from PyInstaller. tests/system/shipping runs real builds."""

import json
import os
import re
import runpy
import subprocess
import sys
import tarfile
import zipfile
from importlib import metadata
from pathlib import Path
from unittest.mock import MagicMock

import pytest
from click.testing import CliRunner

import failover
from failover.cli.main import main
from failover.cli.pack import licenses, program

EXECUTABLES = ("linux-x64/failover", "macos-arm64/failover", "windows-x64/failover.exe")


def pack(*arguments):
    return CliRunner().invoke(main, ["pack", *map(str, arguments)])


@pytest.fixture
def sidecars(tmp_path):
    """Return a folder of sidecars that have lost their permissions, as in a downloaded workflow artifact."""
    for name in (*EXECUTABLES, "macos-arm64/_internal/.dylibs/library"):
        path = tmp_path / "sidecars" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)
    return tmp_path / "sidecars"


@pytest.fixture
def packages(sidecars, tmp_path):
    """Return the Godot, npm and Unity packages, each as {name: (content, is executable)}."""
    result = pack("engines", "--sidecars", sidecars, "--output", tmp_path / "dist")
    assert result.exit_code == 0, result.output
    godot, *tarballs = result.output.splitlines()
    with zipfile.ZipFile(godot) as zipped:
        found = [{e.filename: (zipped.read(e), bool(e.external_attr >> 16 & 0o100)) for e in zipped.infolist()}]
    for tarball in tarballs:
        with tarfile.open(tarball) as archive:
            found.append({e.name: (archive.extractfile(e).read(), bool(e.mode & 0o100)) for e in archive})
    return found


def test_every_package_has_an_executable_sidecar_for_each_platform(packages):
    for files, folder in zip(
        packages, ("addons/failover/sidecar", "package/sidecar", "package/Sidecar~"), strict=True
    ):
        assert [name for name, (_, is_executable) in files.items() if is_executable] == [
            f"{folder}/{name}" for name in EXECUTABLES
        ]
        assert f"{folder}/macos-arm64/_internal/.dylibs/library" in files


def test_every_package_has_the_version_of_the_library(packages):
    godot, node, unity = packages
    assert f'version="{failover.__version__}"'.encode() in godot["addons/failover/plugin.cfg"][0]
    for files in (node, unity):
        assert json.loads(files["package/package.json"][0])["version"] == failover.__version__


def test_the_node_package_accepts_any_version_of_its_optional_peers(packages):
    _, node, _ = packages
    assert json.loads(node["package/package.json"][0])["peerDependencies"] == {"@types/node": "*"}


def test_every_asset_of_the_unity_package_has_a_meta_file_with_its_own_guid(packages):
    files = {name: content for name, (content, _) in packages[2].items() if "Sidecar~" not in name}
    metas = {name for name in files if name.endswith(".meta")}
    assert metas == {f"{name}.meta" for name in (*files.keys() - metas, "package/Runtime", "package/Editor")}
    assert len({re.search(rb"guid: ([0-9a-f]{32})\n", files[name])[1] for name in metas}) == len(metas)


def test_an_incomplete_folder_of_sidecars_is_refused(sidecars, tmp_path):
    assert "has no subfolder such as linux-x64" in pack("engines", "--sidecars", tmp_path).output
    (sidecars / EXECUTABLES[2]).unlink()
    assert "failover.exe is missing" in pack("engines", "--sidecars", sidecars).output


def test_a_folder_that_is_not_an_earlier_build_is_never_replaced(tmp_path):
    (tmp_path / "notes.txt").write_text("mine")
    with pytest.raises(program.PackError, match="is not an earlier build"):
        program.build(program.SIDECAR, tmp_path)
    assert (tmp_path / "notes.txt").read_text() == "mine"


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["missing.py"], "missing.py is neither a script nor a package"),
        (["json.decoder"], "is neither a script nor a package"),
        (["demo_game", "--name", "../up"], "the name may contain only"),
    ],
)
def test_an_invalid_game_is_refused_in_one_line(arguments, expected):
    result = pack("game", *arguments)
    assert result.exit_code == 1 and expected in result.output and result.output.count("\n") == 1


def test_a_missing_dependency_is_named_before_the_build_starts(monkeypatch):
    monkeypatch.setattr("failover.cli.pack.find_spec", lambda name: None if name == "pyglet" else name)
    assert (
        "needs the package pyglet; run: pip install 'PATH/TO/failover[pack,game]'"
        in pack("game", "demo_game").output
    )


def test_an_installed_package_is_found_from_any_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    assert (
        program.game_recipe("demo_game", None, []).script
        == Path(failover.__file__).parents[1] / "demo_game/__main__.py"
    )


@pytest.fixture
def run_spec(monkeypatch, tmp_path):
    """Return a function that packs as on another platform, and returns the mock that stood in for PyInstaller."""

    def run(platform, *arguments, binaries=(), datas=(), lists_imports=False, start_error=""):
        mock = MagicMock()
        mock.Analysis.return_value.configure_mock(pure=[], binaries=[*binaries], datas=[*datas])

        def run_command(command, *, cwd, **options):
            if command[0] != sys.executable:
                return MagicMock(returncode=bool(start_error), stdout="", stderr=start_error)
            if "PyInstaller" in command:
                return pyinstaller(command, cwd)
            if lists_imports:
                return subprocess.run(command, cwd=cwd, check=options.pop("check"), **options)
            return MagicMock(returncode=0, stdout="")

        def pyinstaller(command, cwd):
            names = {name: getattr(mock, name) for name in ("Analysis", "PYZ", "EXE", "COLLECT")}
            runpy.run_path(str(cwd / command[-1]), {"SPECPATH": cwd, **names})
            (cwd / "dist" / mock.COLLECT.call_args.kwargs["name"] / "_internal").mkdir(parents=True)
            return MagicMock(returncode=0)

        monkeypatch.setitem(sys.modules, "PyInstaller.utils.hooks", MagicMock())
        monkeypatch.setattr("failover.cli.pack.find_spec", lambda name: name)
        monkeypatch.setattr(program, "subprocess", MagicMock(run=run_command, DEVNULL=subprocess.DEVNULL))
        monkeypatch.setattr(program, "current_platform", lambda: platform)
        monkeypatch.setattr(licenses, "collect", lambda _: ("", []))
        result = pack(*arguments, "--output", tmp_path)
        assert result.exit_code == bool(start_error), result.output
        assert start_error in result.output
        return mock

    return run


@pytest.mark.slow
def test_a_module_that_a_dependency_imports_by_name_is_packed(run_spec, tmp_path, monkeypatch):
    (tmp_path / "game.py").touch()
    (tmp_path / "segno.py").write_text("__import__('loaded_by_name')")
    (tmp_path / "loaded_by_name.py").touch()
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    mock = run_spec("linux-x64", "game", tmp_path / "game.py", lists_imports=True)
    assert {"loaded_by_name", "attr.validators"} <= set(mock.Analysis.call_args.kwargs["hiddenimports"])


@pytest.mark.parametrize("name", ["site-packages", "checkout"])
def test_pyinstaller_is_given_the_folders_of_packages_except_site_packages(run_spec, tmp_path, monkeypatch, name):
    game = tmp_path / "games" / name / "cards"
    game.mkdir(parents=True)
    (game / "__main__.py").touch()
    monkeypatch.setattr(program, "_LIBRARY", tmp_path / name / "failover")
    _, *paths = run_spec("linux-x64", "game", game).Analysis.call_args.kwargs["pathex"]
    assert paths == ([str(game.parent), str(tmp_path / name)] if name == "checkout" else [])


@pytest.mark.parametrize("command", [["sidecar"], ["game", "demo_game"]])
def test_a_program_that_cannot_import_the_library_fails_the_build(run_spec, tmp_path, command):
    run_spec("linux-x64", *command, start_error="No module named 'attr.validators'")
    assert not any(each.is_file() for each in tmp_path.iterdir()), "there must be no archive to hand out"


@pytest.mark.parametrize("name", ["Python", "PythonT"])
def test_a_framework_python_is_packed_as_a_plain_library(run_spec, name):
    """The entries are those that `Analysis` and `collect_files_from_framework_bundles` add in PyInstaller 6."""
    version = f"{name}.framework/Versions/3.13"
    ssl = ("libssl.3.dylib", f"/{version}/lib/libssl.3.dylib", "BINARY")
    datas = [
        (name, f"{version}/{name}", "SYMLINK"),
        (f"{name}.framework/{name}", f"Versions/Current/{name}", "SYMLINK"),
        (f"{name}.framework/Resources", "Versions/Current/Resources", "SYMLINK"),
        (f"{name}.framework/Versions/Current", "3.13", "SYMLINK"),
        (f"{version}/Resources/Info.plist", f"/{version}/Resources/Info.plist", "DATA"),
    ]
    binaries = [(f"{version}/{name}", f"/{version}/{name}", "BINARY"), ssl]
    mock = run_spec("macos-arm64", "sidecar", binaries=binaries, datas=datas)
    assert mock.COLLECT.call_args.args[1:] == ([(name, f"/{version}/{name}", "BINARY"), ssl],)


@pytest.mark.parametrize("command", [["sidecar"], ["game", "demo_game"]])
@pytest.mark.parametrize(("identity", "expected"), [("Zoë (AB12)", "Zoë (AB12)"), ("-", None)])
def test_the_signing_identity_reaches_pyinstaller(run_spec, command, identity, expected):
    mock = run_spec("macos-arm64", *command, "--codesign-identity", identity)
    assert [call.kwargs["codesign_identity"] for call in mock.EXE.call_args_list] == [expected]


def test_a_signing_identity_is_refused_where_it_would_be_ignored(monkeypatch):
    monkeypatch.setattr(program, "current_platform", lambda: "windows-x64")
    assert "works only on macOS, not on windows-x64" in pack("sidecar", "--codesign-identity", "Zoë").output


def test_hexhold_for_windows_has_a_second_executable_without_a_console(run_spec):
    mock = run_spec("windows-x64", "game", "demo_game", "--name", "hexhold")
    consoles = {call.kwargs["name"]: call.kwargs.get("console", True) for call in mock.EXE.call_args_list}
    assert consoles == {"hexhold": True, "Play hexhold": False}


@pytest.mark.parametrize(
    ("source", "options", "expected"),
    [
        ("open('art/maps/map0')", ["--data", "art/maps"], True),
        ("open('art/maps/map0')", ["--data", "art/maps", "--no-chdir"], False),
        ("Path(__file__).parent / 'maps'", ["--data", "art/maps"], False),
        ("Path(__file__).parent / 'maps'", ["--data", "art/maps", "--chdir"], True),
        ("open(sys.argv[1])", [], False),
    ],
)
def test_a_game_starts_in_its_data_folder_only_if_it_needs_to(
    run_spec, tmp_path, monkeypatch, source, options, expected
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "art" / "maps").mkdir(parents=True)
    (tmp_path / "game.py").touch()
    (tmp_path / "model.py").write_text(source)
    dependency = tmp_path / "venv" / "site-packages" / "other.py"
    dependency.parent.mkdir(parents=True)
    dependency.write_text("__file__")
    modules = [(each.name, str(each), "DATA") for each in (tmp_path / "model.py", dependency)]
    mock = run_spec("linux-x64", "game", "game.py", *options, datas=modules)
    assert program.starts_in_data_folder(tmp_path / "game-linux-x64") is expected
    destinations = [folder for _, folder in mock.Analysis.call_args.kwargs["datas"][1:]]
    assert destinations == (["maps", "art/maps"] if options else [])


def crate(name, terms, **fields):
    licenses = [{"expression": terms}]
    return {"name": name, "version": "1.2.3", "purl": f"pkg:cargo/{name}@1.2.3", "licenses": licenses} | fields


@pytest.fixture
def collect_wheel(monkeypatch, tmp_path):
    """Return a function that installs a wheel with a Rust extension, and collects the licenses for one file."""

    def collect(name, components=None, *, paths="", packed="native.pyd"):
        files = {
            "native.pyd": f"/rustc/{'0' * 40}/library {paths}",
            "pure.py": "",
            "a.dist-info/METADATA": f"Name: {name}\nVersion: 1",
            "a.dist-info/LICENSE": "The wheel's own license",
        }
        if components:
            files["a.dist-info/sboms/rust.json"] = json.dumps({"components": components})
        (tmp_path / "a.dist-info" / "sboms").mkdir(parents=True)
        for file, text in {**files, "a.dist-info/RECORD": "\n".join(files)}.items():
            (tmp_path / file).write_text(text)
        monkeypatch.setattr(
            metadata, "distributions", lambda: [metadata.Distribution.at(tmp_path / "a.dist-info")]
        )
        text, missing = licenses.collect([tmp_path / packed])
        return text, [each for each in missing if not each.startswith("Python")]

    return collect


def test_the_crates_in_an_sbom_are_listed_with_their_license_texts(collect_wheel):
    tool, own = (
        crate("tool", "MIT", scope="excluded"),
        crate("own", "MIT", purl="pkg:cargo/own?download_url=file:."),
    )
    text, missing = collect_wheel("fast", [crate("new", "MIT OR Apache-2.0"), crate("pem", "MIT"), tool, own])
    assert re.findall(r"(\w+) 1.2.3: (.*)", text) == [("new", "MIT OR Apache-2.0"), ("pem", "MIT")]
    assert "Copyright (c) 2016 Jonathan Creekmore" in text and missing == []


@pytest.mark.parametrize(
    ("name", "terms"), [("new", "MIT"), ("new", "(MIT OR Apache-2.0) AND ISC"), ("new", ""), ("pem", "MPL-2.0")]
)
def test_a_crate_whose_license_text_we_lack_is_reported(collect_wheel, name, terms):
    assert collect_wheel("fast", [crate(name, terms)])[1] == [f"Rust crates in fast ({name})"]


@pytest.mark.parametrize("separator", ["/", "\\"])
def test_a_new_crate_in_a_wheel_without_an_sbom_is_found_in_the_binary(collect_wheel, separator):
    paths = "registry/src/index-1f/pyo3-ffi-9.0.0/lib.rs registry/src/index-1f/sha-1-0.1.0-rc.1/lib.rs"
    text, missing = collect_wheel("cbor2", paths=paths.replace("/", separator))
    assert "\npyo3-ffi 9.0.0: MIT OR Apache-2.0\n" in text and "\nhalf: MIT OR Apache-2.0\n" in text
    assert missing == ["Rust crates in cbor2 (sha-1)"]


def test_a_rust_extension_that_reveals_no_crates_is_reported(collect_wheel):
    assert collect_wheel("fast")[1] == ["Rust crates in fast (all crates)"]


def test_the_crates_of_an_extension_that_is_not_packed_are_left_out(collect_wheel):
    text, missing = collect_wheel("fast", [crate("new", "MIT")], packed="pure.py")
    assert "Rust crates" not in text and missing == []
