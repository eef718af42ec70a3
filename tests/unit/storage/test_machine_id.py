"""The computer's id on each system. The interfaces of Windows and macOS are mocks here."""

import ctypes
import runpy
import sys
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from failover.storage import machine_id

HEX_ID = "0123456789abcdef" * 2


def id_on(platform, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", platform)
        return runpy.run_path(machine_id.__file__)["machine_id"]()


@pytest.mark.parametrize("unusable", ["", "uninitialized\n", "0" * 32, "z" * 32])
def test_linux_skips_a_file_without_a_real_id(tmp_path, monkeypatch, unusable):
    first = tmp_path / "first"
    second = tmp_path / "second"
    monkeypatch.setattr(machine_id, "sys", SimpleNamespace(platform="linux"))
    monkeypatch.setattr(machine_id, "_LINUX_FILES", (first, second))
    first.write_text(unusable)
    assert machine_id.machine_id() is None
    second.write_text(f"{HEX_ID}\n")
    assert machine_id.machine_id() == HEX_ID.encode()


@pytest.mark.parametrize(
    ("status", "uuid", "expected"), [(0, b"u" * 16, b"u" * 16), (-1, b"u" * 16, None), (0, bytes(16), None)]
)
def test_macos_uses_the_host_uuid(monkeypatch, status, uuid, expected):
    def gethostuuid(buffer, timeout):
        buffer[:] = uuid
        return status

    monkeypatch.setattr(ctypes, "CDLL", lambda *_, **__: SimpleNamespace(gethostuuid=gethostuuid))
    assert id_on("darwin", monkeypatch) == expected


@pytest.mark.parametrize(
    ("result", "expected"), [(("guid", 1), b"guid"), (("", 1), None), ((7, 4), None), (FileNotFoundError, None)]
)
def test_windows_uses_the_machine_guid(monkeypatch, result, expected):
    winreg = MagicMock()
    winreg.QueryValueEx.side_effect = [result]
    monkeypatch.setitem(sys.modules, "winreg", winreg)
    assert id_on("win32", monkeypatch) == expected


def test_another_system_has_no_id(monkeypatch):
    assert id_on("freebsd14", monkeypatch) is None
