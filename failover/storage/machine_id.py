"""Reads the operating system's persistent id for this computer.

The id never leaves this process; only a salted hash of it is stored.
"""

import ctypes
import sys
from contextlib import suppress
from pathlib import Path

if sys.platform == "win32":
    import winreg

_LINUX_FILES = (Path("/etc/machine-id"), Path("/var/lib/dbus/machine-id"))
_HEX_DIGITS = 32
_UUID_SIZE = 16


def machine_id() -> bytes | None:
    """Return this computer's id, or None if it has none, as in some containers and embedded systems."""
    with suppress(OSError, AttributeError, ValueError):
        if sys.platform == "linux":
            return _of_linux()
        if sys.platform == "darwin":
            return _of_macos()
        if sys.platform == "win32":
            return _of_windows()
    return None


def _of_linux() -> bytes | None:
    """Read the id from the machine-id(5) file.

    The file contains 32 hex digits, or the word "uninitialized" in a system image that has not booted yet.
    """
    for file in _LINUX_FILES:
        with suppress(OSError, ValueError):
            text = file.read_text(encoding="ascii").strip()
            if len(text) == _HEX_DIGITS and int(text, 16):
                return text.encode()
    return None


def _of_macos() -> bytes | None:
    """Read the IOPlatformUUID with gethostuuid(3), which avoids starting a subprocess."""
    found = (ctypes.c_ubyte * _UUID_SIZE)()
    wait = (ctypes.c_long * 2)(1, 0)  # a timeout of one second, as a `struct timespec`
    failed = ctypes.CDLL(None, use_errno=True).gethostuuid(found, wait)
    return None if failed or not any(found) else bytes(found)


if sys.platform == "win32":

    def _of_windows() -> bytes | None:
        """Read the MachineGuid that Windows generates during installation."""
        access = winreg.KEY_READ | winreg.KEY_WOW64_64KEY
        with winreg.OpenKey(winreg.HKEY_LOCAL_MACHINE, r"SOFTWARE\Microsoft\Cryptography", 0, access) as key:
            text, _ = winreg.QueryValueEx(key, "MachineGuid")
        return text.encode() if isinstance(text, str) and text else None
