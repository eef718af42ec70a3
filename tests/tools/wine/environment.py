"""Builds a Windows installation of Python with this project in it, and runs its programs under Wine.

The interpreter is conda-forge's build of CPython for Windows, and the dependencies are the wheels that a Windows
user gets. They go into a real virtual environment, whose python.exe is a launcher with a child process.
"""

import ctypes
import hashlib
import os
import re
import select
import shutil
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.tools.environments import LOCK_FILE

TOOLS = ("micromamba", "wine", "wineserver", "x86_64-w64-mingw32-ld")
NOISE = re.compile(rb"wine: Read access denied for device .*\n")
"""Wine prints this whenever a program lists the drives, regardless of WINEDEBUG."""
_CONDA_FORGE = ("--yes", "--quiet", "--override-channels", "--channel", "conda-forge")

# Wine 8 aborts a process that calls CopyFile2 or queries WMI. `shutil` and `platform` have fallbacks for both.
_SITECUSTOMIZE = 'import _winapi, sys; vars(_winapi).pop("CopyFile2", None); sys.modules["_wmi"] = None\n'

_CLONE_NEWNET = 0x40000000
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 1
_ADDR_NO_RANDOMIZE = 0x40000

Argument = str | Path


def missing_tools() -> list[str]:
    return [tool for tool in TOOLS if shutil.which(tool) is None]


def windows_path(path: Path) -> str:
    """Return the name of a file on drive Z:, which Wine maps to the root directory."""
    return "Z:" + str(path.absolute()).replace("/", "\\")


def isolate_network() -> bool:
    """Move this process into a network namespace with only a loopback interface, if it has the privilege.

    Wine's server creates the sockets of all Windows programs, so it must be started afterwards.
    """
    import fcntl  # not at the top, so that Windows can import this module and report that it skips

    if ctypes.CDLL(None).unshare(_CLONE_NEWNET) != 0:
        return False
    with socket.socket() as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
    return True


def use_one_core() -> None:
    """Confine this process and its future children to one core.

    Almost every Windows system call is a round trip to Wine's server. If client and server run on different cores
    of a busy computer, each call waits for the scheduler twice, and starting Python takes minutes.
    """
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})


def disable_address_randomization() -> None:
    """Give this process's future children a fixed memory layout, where the system allows that.

    Debian's Wine has no preloader to reserve the addresses that Windows uses. Once in about a thousand starts,
    Linux puts the heap over the page at 0x7FFE0000. Wine then exits with "failed to map the shared user data", and
    the parent gets WinError 1359.
    """
    ctypes.CDLL(None).personality(_ADDR_NO_RANDOMIZE)


class Windows:
    """One installation, cached in `folder`. Call `download`, then use it inside `running`."""

    def __init__(self, folder: Path, python_version: str) -> None:
        self._folder = folder.absolute()
        self._version = python_version
        self._base = self._folder / "python"
        self._prefix = self._folder / "prefix"
        self._venv = self._folder / "venv"
        self._packages = self._venv / "Lib" / "site-packages"
        self._stamp = self._folder / "complete"
        recipe = (ROOT / "pyproject.toml").read_bytes() + LOCK_FILE.read_bytes() + Path(__file__).read_bytes()
        self._fingerprint = hashlib.sha256(recipe + f"{ROOT} {python_version}".encode()).hexdigest()

    @property
    def environment(self) -> dict[str, str]:
        # The Linux interpreter's settings would mislead the Windows one, or hide code page bugs (PYTHONUTF8).
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("PYTHON", "PIP_", "WINE", "VIRTUAL_ENV"))
        }
        search_path = (self._venv / "Scripts", self._base / "Library" / "bin")
        return inherited | {
            "WINEPREFIX": str(self._prefix),
            "WINEPATH": ";".join(map(windows_path, search_path)),
            "WINEDEBUG": "-all",
            # No .NET, no browser, no desktop entries, and no debugger that waits after a crash. NumPy needs
            # Microsoft's C runtime, which comes with this Python, because that of Wine 8 lacks `crealf`.
            "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe,winedbg.exe=;ucrtbase=native,builtin",
            "LC_ALL": "C.UTF-8",  # for file names; the ANSI code page is then 1252
        }

    def command(self, program: str, *arguments: Argument) -> list[str]:
        """Return the Linux command line for a program of the virtual environment."""
        return _under_wine(self._venv / "Scripts" / f"{program}.exe", *arguments)

    def run(self, program: str, *arguments: Argument) -> None:
        """Run a program of the virtual environment in the checkout. Raises `CalledProcessError` if it fails."""
        self._relay(self.command(program, *arguments))

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Wait for other runs that use this installation; they would stop each other's Wine server."""
        import fcntl

        self._folder.mkdir(parents=True, exist_ok=True)
        with (self._folder / "lock").open("wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def download(self) -> None:
        """Fetch Python and the wheels, unless they are cached. This is the only step that needs a network."""
        if self._is_complete():
            return
        self._stamp.unlink(missing_ok=True)
        tools = self._folder / "tools"
        for stale in (self._base, self._venv, self._prefix, tools):
            shutil.rmtree(stale, ignore_errors=True)
        create = ("micromamba", "create", *_CONDA_FORGE, "--prefix")
        # micromamba writes the prefix into _tkinter.pyd, and corrupts that file if the prefix is long.
        short_prefix = ("--relocate-prefix", "/python")
        _check(*create, self._base, *short_prefix, "--platform", "win-64", f"python={self._version}")
        # Some packages are unpacked as for Linux, and Wine could pick that `lib` instead of `Lib`.
        shutil.rmtree(self._base / "lib", ignore_errors=True)
        # Unlike pip, uv evaluates environment markers for the target platform.
        _check(*create, tools, "uv")
        _check(
            *(tools / "bin" / "uv", "pip", "install", "--quiet", "--system-certs", "--link-mode", "copy"),
            *("--python", sys.executable, "--python-platform", "windows", "--python-version", self._version),
            *("--only-binary", ":all:", "--target", self._packages),
            *("--requirements", ROOT / "pyproject.toml", "--extra", "test", "--extra", "game"),
            *("--constraints", LOCK_FILE.as_uri()),
            *("hatchling", "editables"),  # to install the checkout later, without a network
        )
        self._patch_trio()
        (self._base / "Lib" / "sitecustomize.py").write_text(_SITECUSTOMIZE, encoding="ascii")
        # The tests' own `sitecustomize` takes the place of that one in the processes that they start.
        (self._packages / "wine.pth").write_text(_SITECUSTOMIZE, encoding="ascii")

    @contextmanager
    def running(self) -> Iterator[None]:
        """Start Wine's server for this installation. On exit, stop it together with all its Windows processes."""
        disable_address_randomization()
        self._prefix.mkdir(exist_ok=True)
        # Debian's Wine picks a random socket folder when a prefix is first used. If the server and the first probe
        # did that concurrently, each could pick its own, and the probe would never find the server.
        self._finds_server()
        # In the foreground, the server stays in our session and so shares a scheduling group with its clients.
        # There it also dumps its remaining objects on exit, which is of no interest.
        command = ["wineserver", "--foreground", "--persistent"]
        server = subprocess.Popen(command, env=self.environment, stderr=subprocess.DEVNULL)
        try:
            self._wait_for_server(server)
            if self._is_complete():
                self._in_background("wine", "cmd", "/c", "exit")
            else:
                self._in_background("wine", "winecfg", "-v", "win10")  # creates the prefix first
                self._add_bcryptprimitives()
                self._install_project()
                self._stamp.write_text(self._fingerprint, encoding="ascii")
            yield
        finally:
            # This addresses only the server of our own WINEPREFIX, which then ends its Windows processes.
            subprocess.run(["wineserver", "--kill"], env=self.environment, check=False)
            server.kill()
            server.wait()

    def _wait_for_server(self, server: subprocess.Popen[bytes]) -> None:
        """Wait until the server is running. Before that, a client would start a server of its own."""
        wait_for(lambda: self._finds_server() or server.poll() is not None, "Wine's server")
        if not self._finds_server():
            raise subprocess.CalledProcessError(server.returncode, server.args)

    def _finds_server(self) -> bool:
        """Return whether signal 0 reaches the server of this prefix."""
        return subprocess.run(["wineserver", "-k0"], env=self.environment, check=False).returncode == 0

    def _is_complete(self) -> bool:
        return self._stamp.exists() and self._stamp.read_text(encoding="ascii") == self._fingerprint

    def _in_background(self, *command: str) -> None:
        """Run a command that leaves services behind. They must not inherit our output, or they hold it open."""
        null = subprocess.DEVNULL
        subprocess.run(command, env=self.environment, stdin=null, stdout=null, stderr=null, check=True)

    def _relay(self, command: list[str]) -> None:
        """Run a command with its output going through a pipe: Python under Wine rejects a Linux file there."""
        with subprocess.Popen(
            command,
            cwd=ROOT,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        ) as process:
            assert process.stdout is not None
            try:
                while output := _read_output(process):
                    sys.stdout.buffer.write(NOISE.sub(b"", output))
                    sys.stdout.buffer.flush()
            except BaseException:
                process.kill()
                raise
        if process.returncode:
            raise subprocess.CalledProcessError(process.returncode, command)

    def _patch_trio(self) -> None:
        """Work around an ioctl that Wine 8 lacks.

        At startup, trio compares SIO_BSP_HANDLE_SELECT with SIO_BASE_HANDLE to detect layered network providers.
        Wine has no such providers, so the second ioctl is a correct substitute for the first.
        """
        file = self._packages / "trio" / "_core" / "_windows_cffi.py"
        source, missing, substitute = file.read_bytes(), b"= 0x4800001C", b"= 0x48000022"
        if source.count(missing) != 1:
            raise RuntimeError(f"cannot find SIO_BSP_HANDLE_SELECT in {file}; update this workaround")
        file.write_bytes(source.replace(missing, substitute))

    def _add_bcryptprimitives(self) -> None:
        """Provide ProcessPrng, which extensions written in Rust import and Wine 8 lacks, as a forwarder."""
        library = self._prefix / "drive_c" / "windows" / "system32" / "bcryptprimitives.dll"
        if library.exists():
            return
        exports = self._folder / "bcryptprimitives.def"
        exports.write_text("EXPORTS\nProcessPrng = advapi32.SystemFunction036\n", encoding="ascii")
        _check("x86_64-w64-mingw32-ld", "--shared", "--entry", "0", "-o", library, exports)

    def _install_project(self) -> None:
        """Create the virtual environment around the wheels, and let Windows' pip install the checkout into it."""
        python = self._base / "python.exe"
        self._relay(_under_wine(python, "-m", "venv", "--without-pip", self._venv))
        pip = next((self._base / "Lib" / "ensurepip" / "_bundled").glob("pip-*.whl"))
        offline = ("--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--disable-pip-version-check")
        self.run("python", pip / "pip", "install", *offline, "--editable", ROOT)


def _read_output(process: subprocess.Popen[bytes]) -> bytes:
    """Return more output, or b"" after the process has exited. An orphaned conhost.exe can keep the pipe open."""
    while True:
        has_exited = process.poll() is not None
        readable, _, _ = select.select([process.stdout], [], [], 0.5)
        if readable:
            return os.read(process.stdout.fileno(), 65_536)
        if has_exited:
            return b""


def _under_wine(*command: Argument) -> list[str]:
    return ["wine", *(windows_path(part) if isinstance(part, Path) else part for part in command)]


def _check(*command: Argument) -> None:
    subprocess.run(command, stdin=subprocess.DEVNULL, check=True)
