"""Creates and cleans up network namespaces, and runs commands and opens sockets inside them."""

import ctypes
import itertools
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

COMMAND_S = 60.0
_CLONE_NEWNET = 0x4000_0000
_OWNED = re.compile(r"fo-([0-9]+)-")
_numbers = itertools.count(1)


class NoLab(Exception):
    """This computer cannot run the network lab. The message names what is missing."""


def check_machine(*programs: str) -> None:
    """Raise `NoLab` unless this process can create network namespaces and `programs` are installed."""
    if sys.platform != "linux" or os.geteuid() != 0:
        raise NoLab("network namespaces require root on Linux")
    packages = {"ip": "iproute2", "nft": "nftables", "node": "nodejs"}
    for program in ("ip", *programs):
        if shutil.which(program) is None:
            raise NoLab(f"{program} is not installed; install the package {packages.get(program, program)}")


def run(*command: str, text: str | None = None) -> str:
    """Run a command with `text` as its stdin and return its stdout. Raises RuntimeError with its stderr if it
    fails.
    """
    done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=COMMAND_S, check=False)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: {done.stderr.strip() or done.returncode}")
    return done.stdout


def realtime_prefix() -> list[str]:
    """Return the prefix that runs a command at real-time priority, or an empty list if that is not permitted.

    `nice` is not enough: if the kernel groups processes by session (autogroup), it applies only within a session.
    """
    command = ["chrt", "--rr", "5"]
    try:
        run(*command, "true")
    except OSError, RuntimeError:
        return []
    return command


class Namespaces:
    """A group of network namespaces that this process owns. `close` removes them and their interfaces.

    Their names include the process ID, so that `remove_orphans` can clean up after a process that was killed.
    """

    def __init__(self) -> None:
        self._tag = f"fo-{os.getpid()}-{next(_numbers)}-"
        self._names: list[str] = []

    def add(self, word: str) -> str:
        """Create a namespace whose name ends in `word`, and return its full name."""
        name = self._tag + word
        run("ip", "netns", "add", name)
        self._names.append(name)
        ip(name, "link set lo up")
        return name

    def close(self) -> None:
        """Remove the namespaces, ignoring any that no longer exist."""
        for name in self._names:
            subprocess.run(["ip", "netns", "delete", name], capture_output=True, timeout=COMMAND_S, check=False)
        self._names.clear()


def enter_private_network() -> None:
    """Move this thread and its future children into a new network namespace with loopback and one empty LAN."""
    check_machine()
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET):
        raise NoLab(f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    commands = (
        "link set lo up",
        "link add eth0 type veth peer name switch",
        "link set eth0 addrgenmode none",
        "link set switch addrgenmode none",
        "link set switch up",
        "address add 10.76.0.1/24 broadcast + dev eth0",
        "link set eth0 up",
        "route add default dev eth0",
    )
    run("ip", "-batch", "-", text="\n".join(commands))


def remove_orphans() -> None:
    """Remove the namespaces left behind by processes that no longer exist."""
    for path in Path("/run/netns").glob("fo-*"):
        owner = _OWNED.match(path.name)
        if owner is not None and not Path("/proc", owner[1]).exists():
            subprocess.run(
                ["ip", "netns", "delete", path.name], capture_output=True, timeout=COMMAND_S, check=False
            )


def ip(namespace: str, *lines: str) -> None:
    """Run `ip` commands in a namespace, as one batch."""
    run("ip", "-n", namespace, "-batch", "-", text="\n".join(lines))


def inside(namespace: str) -> list[str]:
    """Return the prefix that runs a command in the namespace."""
    return ["ip", "netns", "exec", namespace]


def set_kernel_values(namespace: str, values: dict[str, object]) -> None:
    """Set sysctl values in a namespace, such as `{"net.ipv4.ip_forward": 1}`."""
    script = "; ".join(f"echo {value} > /proc/sys/{name.replace('.', '/')}" for name, value in values.items())
    run(*inside(namespace), "sh", "-ec", script)


def call_inside[T](namespace: str, function: Callable[[], T]) -> T:
    """Call `function` in a temporary thread that has entered the namespace. Sockets that it opens stay in
    there.
    """
    results: list[T] = []
    errors: list[BaseException] = []

    def enter_and_call() -> None:
        try:
            with Path("/run/netns", namespace).open("rb") as file:
                libc = ctypes.CDLL(None, use_errno=True)
                if libc.setns(file.fileno(), _CLONE_NEWNET):
                    raise OSError(ctypes.get_errno(), f"setns to {namespace}")
            results.append(function())
        except BaseException as error:
            errors.append(error)

    thread = threading.Thread(target=enter_and_call)
    thread.start()
    thread.join()
    if errors:
        raise errors[0]
    return results[0]


def udp_socket(namespace: str, address: str = "0.0.0.0", port: int = 0, timeout_s: float = 0.3) -> socket.socket:
    """Open a plain UDP socket in the namespace, for tests of the network itself."""

    def make() -> socket.socket:
        made = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
        made.settimeout(timeout_s)
        made.bind((address, port))
        return made

    return call_inside(namespace, make)
