"""Builds the Godot 4 addon, the npm package and the Unity package.

Each package consists of its folder in `failover/sidecar/packages`, the single-file client for its language, which
implements the protocol, and the packed sidecar for one or more platforms.
"""

import io
import re
import tarfile
import uuid
import zipfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path, PurePosixPath

import failover
from failover.cli.pack.program import PackError

_SOURCES = Path(failover.__file__).parent / "sidecar"
_PLATFORM = re.compile(r"(linux|windows|macos)-(x64|arm64)")
_UNITY_NAME = "org.failover.sidecar"
_MODIFIED = 1_577_836_800
"""The modification time of every archived file (2020), so that equal inputs give equal contents."""


@dataclass(frozen=True)
class File:
    content: bytes
    is_executable: bool = False


Files = dict[str, File]
"""Maps the paths inside a package to their files."""


def sidecar_folders(parent: Path) -> list[Path]:
    """Return the packed sidecars in a folder that has one subfolder for each platform."""
    folders = [folder for folder in sorted(parent.iterdir()) if _PLATFORM.fullmatch(folder.name)]
    if not folders:
        raise PackError(f"{parent} has no subfolder such as linux-x64; build one with `failover pack sidecar`")
    for folder in folders:
        if not _executable(folder).is_file():
            raise PackError(f"{_executable(folder)} is missing; build it with `failover pack sidecar`")
    return folders


def build_all(sidecars: Sequence[Path], output: Path) -> Iterator[Path]:
    """Write each package to `output`, and yield its path."""
    output.mkdir(parents=True, exist_ok=True)
    version = failover.__version__
    bundled = _bundle(sidecars)

    # `.gdignore` keeps Godot from importing the sidecar's files and from exporting them as resources.
    godot = _sources("godot") | _inside("sidecar", bundled | {".gdignore": File(b"")})
    godot["client.gd"] = File(_client("failover_client_godot4.gd"))
    yield _write_zip(output / f"failover-godot-{version}.zip", _inside("addons/failover", godot))

    node = _sources("node") | _inside("sidecar", bundled) | {"client.js": File(_client("failover_client.js"))}
    yield _write_tarball(output / f"failover-sidecar-{version}.tgz", _inside("package", node))

    unity = _sources("unity") | {"Runtime/SidecarGame.cs": File(_in_namespace(_client("FailoverClient.cs")))}
    unity |= _unity_meta_files(unity) | _inside("Sidecar~", bundled)  # Unity ignores folders that end in "~"
    yield _write_tarball(output / f"{_UNITY_NAME}-{version}.tgz", _inside("package", unity))


def _executable(sidecar: Path) -> Path:
    return sidecar / ("failover.exe" if sidecar.name.startswith("windows") else "failover")


def _bundle(sidecars: Sequence[Path]) -> Files:
    """Read the sidecars. Symbolic links become copies, because npm and Godot do not unpack links."""
    return {
        f"{sidecar.name}/{name}": File(path.read_bytes(), is_executable=path == _executable(sidecar))
        for sidecar in sidecars
        for name, path in _walk(sidecar)
    }


def _walk(folder: Path, prefix: str = "") -> Iterator[tuple[str, Path]]:
    """Yield the relative name and the path of every file in a folder, following symbolic links."""
    for path in sorted(folder.iterdir()):
        if path.is_dir():
            yield from _walk(path, f"{prefix}{path.name}/")
        else:
            yield f"{prefix}{path.name}", path


def _sources(engine: str) -> Files:
    version = failover.__version__.encode()
    files = {
        name: File(path.read_bytes().replace(b"0.0.0-version", version))
        for name, path in _walk(_SOURCES / "packages" / engine)
    }
    license_text = metadata.distribution("failover").read_text("licenses/LICENSE")
    assert license_text is not None
    return files | {"LICENSE.md": File(license_text.encode())}


def _client(name: str) -> bytes:
    return (_SOURCES / "clients" / name).read_bytes()


def _inside(folder: str, files: Files) -> Files:
    return {f"{folder}/{name}": file for name, file in files.items()}


def _in_namespace(source: bytes) -> bytes:
    """Move the C# client into a namespace, so that `Map` and `Json` cannot collide with a game's own classes."""
    return b"namespace Failover\n{\n" + source + b"}\n"


def _unity_meta_files(files: Files) -> Files:
    """Return a `.meta` file for each file and folder. Unity ignores the assets of a package that lack one.

    The GUIDs depend only on the paths, so that references from a project survive an upgrade of the package.
    """
    folders = {str(parent) for name in files for parent in PurePosixPath(name).parents[:-1]}
    metas = {}
    for name in sorted({*files, *folders}):
        text = f"fileFormatVersion: 2\nguid: {uuid.uuid5(uuid.NAMESPACE_URL, f'{_UNITY_NAME}/{name}').hex}\n"
        metas[f"{name}.meta"] = File((text + ("folderAsset: yes\n" if name in folders else "")).encode())
    return metas


def _mode(file: File) -> int:
    return 0o755 if file.is_executable else 0o644


def _write_zip(path: Path, files: Files) -> Path:
    with zipfile.ZipFile(path, "w") as archive:
        for name, file in files.items():
            entry = zipfile.ZipInfo(name, (2020, 1, 1, 0, 0, 0))
            entry.create_system, entry.external_attr = 3, (0o100000 | _mode(file)) << 16  # a regular Unix file
            archive.writestr(entry, file.content, zipfile.ZIP_DEFLATED)
    return path


def _write_tarball(path: Path, files: Files) -> Path:
    with tarfile.open(path, "w:gz", compresslevel=6) as archive:
        for name, file in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(file.content), _mode(file), _MODIFIED
            archive.addfile(entry, io.BytesIO(file.content))
    return path
