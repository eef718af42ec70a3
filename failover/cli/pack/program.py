"""Turns a Python program into a self-contained folder with PyInstaller.

The result is a folder, not a single file. A single-file executable unpacks itself into the temporary folder on
every start, which is slow, and leaves those files behind when it is killed.
"""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from importlib.util import find_spec
from pathlib import Path

import failover
from failover.cli.pack import licenses, working_folder
from failover.cli.pack.servers import Arguments, find_arguments
from failover.hosting.children.command import Role, is_script, main_file, packed_name
from failover.node.hosting import watchdog
from failover.node.hosting.watchdog_command import PACKED_MARKER, WATCHDOG_ARGUMENT
from failover.ui.launch_window import TOOLKITS
from failover.util.portability import SERVER_ARGUMENT
from failover.util.sources import PACKED_DIGESTS, file_digest, game_files
from failover.worlds import PACKED_DISTRIBUTIONS, describe_packed

ARCHIVE_FORMAT = "zip" if sys.platform == "win32" else "gztar"
"""Python's zip files would lose the symbolic links that PyInstaller creates on Linux and macOS."""

_UNUSED_MODULES = (
    "readline",  # would bring in a GPL library
    *("setuptools", "pkg_resources", "_distutils_hack"),  # PyInstaller would import these on every start
    *("pytest", "_pytest", "hypothesis", "mypy"),  # optional imports of trio and others, for tests only
    "pygments.formatters.img",  # would bring in Pillow
    "_wmi",  # `platform` falls back to other system calls, and a WMI query aborts the process under Wine
)

# Runs before the program's own code. The watchdog is a copy of the library's script, so that the watchdog process
# starts without importing the library, and a game need not call `freeze_support`.
_STARTUP_HOOK = f"""\
import os
import sys

if sys.argv[1:] == [{WATCHDOG_ARGUMENT!r}]:
    import failover_watchdog

    failover_watchdog.main()
sys.{PACKED_MARKER} = True
if os.path.exists(os.path.join(sys._MEIPASS, {working_folder.MARKER!r})):
    os.chdir(sys._MEIPASS)
"""

# Runs after PyInstaller's own hooks, on which the server's imports may depend. A worker process of the server or
# the client is this executable too, and would otherwise show another start screen.
_SERVER_SCRIPT = f"""\
import multiprocessing
import sys

multiprocessing.freeze_support()
if sys.argv[1:2] == [{SERVER_ARGUMENT!r}]:
    from failover.hosting.server.packed import run_script

    run_script()
"""

# Socket.IO chooses its driver by name.
_ENGINEIO_HOOK = """\
from PyInstaller.utils.hooks import collect_submodules

hiddenimports = collect_submodules("engineio.async_drivers")
"""

# PyInstaller finds only import statements, but any release of a dependency may start to load its modules by name,
# as attrs 26.2 did. This script therefore runs twice: before the build, to list the modules that really get
# loaded, and inside the finished program, to prove that they load there. It is not part of the startup hook,
# because the imports may depend on PyInstaller's own hooks, which run after ours.
_IMPORTS_ARGUMENT = "--failover-list-imports"
_IMPORTS_SCRIPT = """\
import sys

if sys.argv[1:] == [{argument!r}]:
    preloaded = set(sys.modules)
    import {modules}

    for module in [{modules}]:
        if module.__name__.startswith("failover"):  # a package imports each name only when it is used
            for name in getattr(module, "__all__", ()):
                getattr(module, name)
    for name in sorted(set(sys.modules) - preloaded):
        spec = getattr(sys.modules[name], "__spec__", None)
        if spec is not None and spec.has_location:
            print(spec.name)
    sys.exit()
"""
_LIBRARY_IMPORTS = ("failover", "failover.storage.sqlite", "spake2", "zeroconf")
"""The library, and what it imports only when a game is saved, joined or searched for."""

_SPEC = """\
import json
import re
from pathlib import Path

from PyInstaller.utils.hooks import collect_data_files, collect_submodules, copy_metadata

work = Path(SPECPATH)
recipe = json.loads((work / "recipe.json").read_bytes())
analysis = Analysis(
    [str(work / "failover_imports.py"), str(work / "failover_run_server.py"), recipe["script"]],
    pathex=[str(work), *recipe["paths"]],
    hiddenimports=recipe["modules"] + [each for name in recipe["packages"] for each in collect_submodules(name)],
    datas=[tuple(each) for each in recipe["data"]]
    + [each for name in recipe["packages"] for each in collect_data_files(name, excludes=["**/*.md"])]
    + [each for name in recipe["metadata"] for each in copy_metadata(name)],
    excludes=recipe["excludes"],
    hookspath=[str(work)],
    runtime_hooks=[str(work / "failover_startup.py")],
    module_collection_mode={"zeroconf": "py"},  # the LGPL requires that users can replace this library
)
sources = [source for _, source, kind in analysis.pure + analysis.binaries + analysis.datas if kind != "SYMLINK"]
(work / "sources.json").write_text(json.dumps(sources))
(work / "modules.json").write_text(json.dumps({name: source for name, source, _ in analysis.pure}))

# On macOS, Python may be a framework, which codesign rejects once a package has turned its links into copies. The
# bootloader only needs the library, so that replaces its link in the top folder. This must precede COLLECT, which
# sets each library's search path and signs it according to its location.
files = {}
for name, source, kind in analysis.binaries + analysis.datas:
    if not re.match("Python[3T]?[.]framework/", name):
        files.setdefault(name, (source, kind))
    elif kind == "BINARY":
        files[Path(name).name] = (source, kind)

# PyInstaller takes a program among the data for a library. Stripping it would cut off an appended archive.
own_paths = [Path(source) for source, _ in recipe["data"]] if recipe["strip"] else []
for name, (source, kind) in files.items():
    if kind == "BINARY" and any(map(Path(source).is_relative_to, own_paths)):
        files[name] = (source, "DATA")

options = {"strip": recipe["strip"], "upx": False}
code = (PYZ(analysis.pure), analysis.scripts)
executables = [EXE(*code, exclude_binaries=True, **each, **options) for each in recipe["executables"]]
COLLECT(*executables, [(name, *file) for name, file in files.items()], name=recipe["name"], **options)
"""


class PackError(Exception):
    """A build cannot start or has failed. The message is meant for the user."""


@dataclass(frozen=True)
class Recipe:
    """What to put into one program, in addition to the imports that PyInstaller finds by itself."""

    name: str
    """The name of the executable, without `.exe`."""
    script: Path
    paths: Sequence[Path] = ()
    """Additional folders to import from."""
    modules: Sequence[str] = ()
    """Modules that the program imports on demand. The build checks that they load."""
    servers: Sequence[Path | str] = ()
    """The scripts and modules that `share_hosting` runs."""
    server_arguments: Mapping[str, Arguments] = field(default_factory=dict)
    """By `server_module`, for the servers that the game's source names."""
    clients: Sequence[Path | str] = ()
    """The scripts that `launch` runs."""
    toolkit: str = ""
    """The package with which `launch` opens its window, if any. It needs a display, so it is not checked."""
    packages: Sequence[str] = ()
    """Packages to include whole, with all their submodules and data files."""
    data: Sequence[tuple[Path, str]] = ()
    """Files and folders, each with its destination folder inside the program."""
    metadata: Sequence[str] = ()
    """Distributions whose versions the program looks up at run time."""
    excludes: Sequence[str] = ()
    requires: Sequence[str] = ()
    """Optional dependencies. PyInstaller would silently build a broken program without them."""
    extras: str = "pack"
    """The extras of failover that install PyInstaller and `requires`."""
    hides_console: bool = False
    """Whether to hide the console window that Windows opens when the program is double-clicked."""
    changes_folder: bool | None = False
    """Whether the program starts in its data folder. None leaves that to `working_folder`."""
    codesign_identity: str | None = None
    """The certificate that signs every binary on macOS. Without one, the signatures are ad hoc."""


_LIBRARY = Path(failover.__file__).parent
_OPTIONAL_IMPORTS = ("tkinter", "numpy", "PIL", "IPython")
"""Packages that our dependencies import only on request. PyInstaller includes them if they are installed."""
_GUEST_FILES = (_LIBRARY / "rooms" / "guests" / "web", "failover/rooms/guests/web")
"""The built-in page and `failover.js`. Every game gets them, because a build cannot tell if it has guests."""
SIDECAR_COMMANDS = ("sidecar", "witness", "relay", "doctor", "ticket")
SIDECAR = Recipe(
    name="failover",
    script=Path(__file__).with_name("sidecar_main.py"),
    modules=[f"failover.cli.{command}" for command in SIDECAR_COMMANDS],
    data=[
        (_LIBRARY / "http" / "member_api" / "page", "failover/http/member_api/page"),
        (_LIBRARY / "sidecar" / "clients" / "*.*", "failover/sidecar/clients"),
    ],
    excludes=[*_OPTIONAL_IMPORTS, "curses", "lzma", "bz2", "pygments", "failover.rooms", "failover.hosting"],
    requires=["wsproto", "prometheus_client"],
)


def current_platform() -> str:
    """Return the name under which the engine packages look for this computer's sidecar, such as `linux-x64`."""
    system = {"win32": "windows", "darwin": "macos"}.get(sys.platform, sys.platform)
    # An x64 interpreter on Windows for Arm builds x64 programs, so ask about the interpreter where possible.
    machine = sysconfig.get_platform().rpartition("-")[2] if sys.platform == "win32" else platform.machine()
    return f"{system}-{ {'amd64': 'x64', 'x86_64': 'x64', 'aarch64': 'arm64'}.get(machine, machine) }"


def game_recipe(
    game: str,
    name: str | None,
    data: Sequence[Path],
    changes_folder: bool | None = None,
    server: str | None = None,
    client: str | None = None,
) -> Recipe:
    """Return the recipe for a script or for an installed package that has a `__main__.py`."""
    script, package = Path(game).absolute(), None
    if not script.is_file():
        package = script.name
        spec = find_spec(package) if package.isidentifier() else None
        if not (script / "__main__.py").is_file() and spec is not None and spec.origin is not None:
            script = Path(spec.origin).parent if spec.submodule_search_locations else script
        script /= "__main__.py"
        if not script.is_file():
            raise PackError(f"{game} is neither a script nor a package with a __main__.py")
    name = name or package or script.stem
    if not re.fullmatch(r"\w[\w .-]*", name):
        raise PackError(f"the name may contain only letters, digits, spaces, '.', '-' and '_', got {name!r}")
    servers = find_arguments(script.parent, "server")
    clients = find_arguments(script.parent, "client")
    recipe = Recipe(
        name=name,
        script=script,
        paths=[script.parents[1]] if package else [],
        modules=["failover.rooms", "failover.hosting", "segno"],
        servers=_scripts(script, "server", server, servers),
        server_arguments={server_module(each): arguments for each, arguments in servers.items()},
        clients=_scripts(script, "client", client, clients),
        toolkit=next(filter(find_spec, TOOLKITS), "") if client or clients else "",
        packages=[package] if package else [],
        data=[_GUEST_FILES, *((path.absolute(), each) for path in data for each in _destinations(path, script))],
        changes_folder=changes_folder if data else bool(changes_folder),
    )
    if recipe.clients:
        _check_module_names(recipe)
    return _for_hexhold(recipe) if package == "demo_game" else recipe


def server_module(server: Path | str) -> str:
    """Return the module under which a build has a server's script or module."""
    return packed_name(str(server), "server") if is_script(str(server)) else str(server)


def _scripts(script: Path, role: Role, named: str | None, found: Iterable[str]) -> list[Path | str]:
    """Return the script or module that the author has named, or else those in the game's source that exist."""
    scripts: list[Path | str] = []
    for name in filter(None, [named] if named else found):
        paths = [folder / name.replace("\\", "/") for folder in (script.parent, Path.cwd())]
        if not is_script(name):
            scripts.append(name)
        elif path := next(filter(Path.is_file, paths), None):
            scripts.append(path.resolve())
        elif named:
            raise PackError(f"cannot find the {role}'s script {named}")
    return scripts


def _check_module_names(recipe: Recipe) -> None:
    """A build has one search path, whereas each script would import from its own folder."""
    scripts = [each for each in (*recipe.servers, *recipe.clients) if isinstance(each, Path)]
    seen: dict[str, Path] = {}
    for folder in dict.fromkeys(each.parent for each in scripts):
        for path in sorted({*folder.glob("[!_]*.py")} - {*scripts}):
            other = seen.setdefault(path.name, path)
            if other.read_bytes() != path.read_bytes():
                raise PackError(f"a build can hold only one module named {path.stem}; rename {other} or {path}")


def _destinations(path: Path, script: Path) -> list[str]:
    """Return the folders for a data file or folder: beside the script, and where the unpacked game has it."""
    folders = [path.resolve().name if path.is_dir() else "."]
    source = Path(os.path.abspath(path if path.is_dir() else path.parent))
    home = os.path.abspath(script.parent)
    if source.is_relative_to(home):
        folders.append(source.relative_to(home).as_posix())
    return list(dict.fromkeys(folders))


def starts_in_data_folder(folder: Path) -> bool:
    """Return whether a finished build changes its working directory when it starts."""
    return (folder / "_internal" / working_folder.MARKER).exists()


def _for_hexhold(recipe: Recipe) -> Recipe:
    return replace(
        recipe,
        metadata=["failover", "trio", "cryptography", "pyglet"],  # for `showcase --report`
        excludes=_OPTIONAL_IMPORTS,
        requires=["pyglet", "chardet"],
        extras="pack,game",
        hides_console=True,
    )


def build(recipe: Recipe, folder: Path) -> list[str]:
    """Build a program in `folder`, replacing an earlier build. Return the components whose license is missing."""
    if folder.exists() and any(folder.iterdir()) and not (folder / licenses.FILE_NAME).exists():
        raise PackError(f"{folder} exists and is not an earlier build; move it, or choose another --output")
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="failover-pack-") as temporary:
        work = Path(temporary)
        _run_pyinstaller(recipe, work)
        built = work / "dist" / recipe.name
        sources = [Path(source) for source in json.loads((work / "sources.json").read_bytes()) if source]
        text, unlicensed = licenses.collect(sources)
        (built / licenses.FILE_NAME).write_text(text, encoding="utf-8")
        (built / "_internal" / PACKED_DISTRIBUTIONS).write_text(describe_packed(sources), encoding="ascii")
        digests = _source_digests(recipe, json.loads((work / "modules.json").read_bytes()))
        (built / "_internal" / PACKED_DIGESTS).write_text(json.dumps(digests), encoding="ascii")
        changes_folder = recipe.changes_folder
        if changes_folder is None:
            changes_folder = not working_folder.locates_its_data(recipe.script, sources)
        if changes_folder:
            (built / "_internal" / working_folder.MARKER).touch()
        if folder.exists():
            shutil.rmtree(folder)
        shutil.move(built, folder)
    _run(
        [folder.absolute() / executable_name(recipe), _IMPORTS_ARGUMENT],
        folder,
        "the packed program cannot start",
    )
    return unlicensed


def _source_digests(recipe: Recipe, modules: dict[str, str]) -> dict[str, str]:
    """Return the digest of each module that can hold the rules or the server, given the source of every module."""
    own_files = set(game_files(recipe.script))
    paths = {name: Path(source) for name, source in modules.items() if Path(source).resolve() in own_files}
    paths["__main__"] = recipe.script
    for server in recipe.servers:
        if isinstance(server, Path):
            paths[packed_name(server.name, "server")] = server
        elif server in modules:
            paths[server] = main_file(Path(modules[server]))
    return {name: file_digest(path).hex() for name, path in sorted(paths.items())}


def executable_name(recipe: Recipe) -> str:
    """Return the file name of the executable that has a console."""
    return f"{recipe.name}.exe" if sys.platform == "win32" else recipe.name


def _executables(recipe: Recipe) -> list[dict[str, object]]:
    """Return the arguments of PyInstaller's `EXE` for each executable."""
    if recipe.hides_console and current_platform().startswith("windows"):
        # Windows Terminal may ignore the request to hide (PyInstaller issue 8022), so players get an executable
        # without a console. That one cannot print to a terminal, so commands still need the first.
        return [
            {"name": recipe.name, "hide_console": "hide-early"},
            {"name": f"Play {recipe.name}", "console": False},
        ]
    # To codesign, "-" means ad hoc. PyInstaller would add the hardened runtime, which rejects ad hoc libraries.
    identity = None if recipe.codesign_identity == "-" else recipe.codesign_identity
    return [{"name": recipe.name, "codesign_identity": identity}]


def _run_pyinstaller(recipe: Recipe, work: Path) -> None:
    modules = ", ".join([*_LIBRARY_IMPORTS, *recipe.modules, *recipe.requires])
    script = _IMPORTS_SCRIPT.format(argument=_IMPORTS_ARGUMENT, modules=modules)
    loaded = _run([sys.executable, "-c", script, _IMPORTS_ARGUMENT], _LIBRARY.parent, "cannot import the library")
    folders = []
    unimported = [f"failover.ui.{recipe.toolkit}"] if recipe.toolkit else []
    roles: dict[Role, Sequence[Path | str]] = {"server": recipe.servers, "client": recipe.clients}
    for role, scripts in roles.items():
        for each in scripts:
            if isinstance(each, Path):
                module = packed_name(each.name, role)
                shutil.copy(each, work / f"{module}.py")
                folders.append(each.parent)
                unimported.append(module)
            else:
                unimported += [each, f"{each}.__main__"]  # it may be a package
    # PyInstaller searches its own environment anyway, and its version 7 refuses to be given a `site-packages`.
    paths = [each for each in (*recipe.paths, *folders, _LIBRARY.parent) if each.name != "site-packages"]
    settings = {
        "name": recipe.name,
        "script": recipe.script,
        "paths": paths,
        "modules": [*loaded.split(), *unimported],
        "packages": recipe.packages,
        "data": recipe.data,
        "metadata": recipe.metadata,
        "excludes": [*_UNUSED_MODULES, *recipe.excludes],
        "strip": sys.platform == "linux" and shutil.which("strip") is not None,
        "executables": _executables(recipe),
    }
    (work / "recipe.json").write_text(json.dumps(settings, default=str), encoding="ascii")
    (work / "failover_startup.py").write_text(_STARTUP_HOOK, encoding="ascii")
    (work / "failover_imports.py").write_text(script, encoding="ascii")
    (work / "failover_run_server.py").write_text(_SERVER_SCRIPT, encoding="ascii")
    (work / "hook-engineio.py").write_text(_ENGINEIO_HOOK, encoding="ascii")
    (work / "program.spec").write_text(_SPEC, encoding="ascii")
    shutil.copy(watchdog.__file__, work / "failover_watchdog.py")
    _run([sys.executable, "-m", "PyInstaller", "--log-level=WARN", "program.spec"], work, "PyInstaller failed")


def _run(command: Sequence[str | Path], folder: Path, problem: str) -> str:
    """Return a command's standard output. If it fails, raise `PackError` with `problem` and its last lines."""
    done = subprocess.run(  # noqa: S603 - this is Python itself, or the program that was just built
        command,
        cwd=folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        check=False,
    )
    if done.returncode:
        last_lines = (done.stdout + done.stderr).splitlines()[-15:]
        raise PackError("\n".join([f"{problem}:", *last_lines]))
    return done.stdout
