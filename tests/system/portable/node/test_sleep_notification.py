"""Sleep notifications on Windows and macOS. The tests call the registered C callbacks as the system would.

The system libraries are mocks, except in the one test that runs only on Windows.
"""

import ctypes
import threading
from contextlib import asynccontextmanager
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import trio
import trio.testing

from failover.node.hosting import sleep_notification
from failover.node.hosting.sleep_notification import watch_sleep
from tests.support.waiting import DEADLINE_S

SUSPEND, RESUME_BY_USER, RESUME = 0x4, 0x7, 0x12
CAN_SLEEP, WILL_SLEEP, WILL_NOT_SLEEP, HAS_POWERED_ON = 0xE0000270, 0xE0000280, 0xE0000290, 0xE0000300
WINDOWS_CALLBACK = ctypes.CFUNCTYPE(ctypes.c_uint32, ctypes.c_void_p, ctypes.c_uint32, ctypes.c_void_p)


@pytest.fixture(autouse=True)
def patient_system(monkeypatch):
    monkeypatch.setattr(sleep_notification, "WINDOWS_DELAY_S", DEADLINE_S)
    monkeypatch.setattr(sleep_notification, "MACOS_DELAY_S", DEADLINE_S)


def mock_system(monkeypatch, platform):
    """Make the module see this platform, and return the mock that stands for all system libraries."""
    library = Mock()
    library.PowerRegisterSuspendResumeNotification.return_value = 0
    library.IORegisterForSystemPower.return_value = 77
    library.IONotificationPortGetRunLoopSource.return_value = library.CFRunLoopGetCurrent.return_value = 1
    monkeypatch.setattr(ctypes.c_void_p, "in_dll", Mock(), raising=False)
    replaced = {"WinDLL": lambda _: library, "CDLL": lambda _: library, "WINFUNCTYPE": ctypes.CFUNCTYPE}
    monkeypatch.setattr(sleep_notification, "ctypes", SimpleNamespace(**vars(ctypes) | replaced))
    monkeypatch.setattr(sleep_notification, "_relay", sleep_notification._Relay())
    monkeypatch.setattr(sleep_notification, "sys", SimpleNamespace(platform=platform))
    return library


@asynccontextmanager
async def watching(calls, *, members=1, hand_over=trio.lowlevel.checkpoint):
    async def before_sleep():
        await hand_over()
        calls.append("sleep")

    async with trio.open_nursery() as nursery:
        for _ in range(members):
            nursery.start_soon(watch_sleep, before_sleep, lambda: calls.append("wake"))
        await trio.testing.wait_all_tasks_blocked()
        yield
        nursery.cancel_scope.cancel()


async def send_windows_event(event):
    """Call the function pointer that Windows was given, from another thread."""
    _, parameters = sleep_notification._relay._registration
    assert await trio.to_thread.run_sync(WINDOWS_CALLBACK(parameters[0]), None, event, None) == 0


async def check_windows_cycle():
    calls = []
    async with watching(calls, members=2, hand_over=partial(trio.sleep, 0.02)):
        await send_windows_event(SUSPEND)
        assert calls == ["sleep", "sleep"], "the callback returns only after both members have handed over"
        for event in (RESUME, RESUME_BY_USER, SUSPEND):
            await send_windows_event(event)
        assert sorted(calls) == ["sleep"] * 4 + ["wake"] * 2
    await send_windows_event(RESUME)
    await send_windows_event(SUSPEND)
    assert len(calls) == 6, "closed members are not notified"


async def test_windows_waits_for_all_members_and_registers_once(monkeypatch):
    library = mock_system(monkeypatch, "win32")
    await check_windows_cycle()
    library.PowerRegisterSuspendResumeNotification.assert_called_once()


@pytest.mark.only_on("win32", reason="needs powrprof.dll")
async def test_the_real_windows_library_accepts_the_registration():
    await check_windows_cycle()


async def test_a_member_that_hangs_cannot_keep_windows_awake(monkeypatch):
    mock_system(monkeypatch, "win32")
    monkeypatch.setattr(sleep_notification, "WINDOWS_DELAY_S", 0.01)
    calls = []
    async with watching(calls, hand_over=trio.sleep_forever):
        await send_windows_event(SUSPEND)
    assert calls == []


async def test_an_error_in_a_callback_is_logged_and_the_member_still_wakes(monkeypatch, caplog):
    mock_system(monkeypatch, "win32")
    calls = []
    async with watching(calls, hand_over=Mock(side_effect=KeyError("oops"))):
        for event in (SUSPEND, RESUME, SUSPEND):
            await send_windows_event(event)
    assert calls == ["wake"]
    assert "KeyError: 'oops'" in caplog.text


async def test_macos_gets_its_acknowledgment_after_the_hand_over(monkeypatch):
    library = mock_system(monkeypatch, "darwin")
    calls, is_serving = [], threading.Event()
    library.CFRunLoopRun = is_serving.set
    library.IOAllowPowerChange = lambda connection, notification: calls.append(
        (connection.value, notification.value)
    )

    async def send(message, notification):
        callback = library.IORegisterForSystemPower.call_args.args[2]
        await trio.to_thread.run_sync(callback, None, 0, message, notification)

    async with watching(calls):
        assert is_serving.wait(DEADLINE_S)
        messages = (CAN_SLEEP, WILL_NOT_SLEEP, WILL_SLEEP, HAS_POWERED_ON, WILL_SLEEP)
        for notification, message in enumerate(messages, 1):
            await send(message, notification)
    await send(CAN_SLEEP, 1 << 30)
    assert calls == [(77, 1), "sleep", (77, 3), "wake", "sleep", (77, 5), (77, 1 << 30)]


@pytest.mark.parametrize("platform", ["win32", "darwin", "sunos5"])
async def test_without_notifications_it_returns_quietly(monkeypatch, caplog, platform):
    library = mock_system(monkeypatch, platform)
    library.PowerRegisterSuspendResumeNotification.return_value = 87
    library.IORegisterForSystemPower.return_value = 0
    caplog.set_level("DEBUG", "failover")
    with trio.fail_after(DEADLINE_S):
        await watch_sleep(Mock(), Mock())
    (record,) = caplog.records
    assert record.levelname == "DEBUG" and "OSError" in record.message
