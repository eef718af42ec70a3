"""Starts a process that ends with this one, together with its descendants, however this one ends.

The child cannot see to that itself, because it may be stuck, or may not have imported the library yet.
"""

import os
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any

import trio

from failover import inherited_files

EXIT_TIMEOUT_S = 2.0

Options = dict[str, Any]


@asynccontextmanager
async def open_contained(
    arguments: Sequence[str], *, shares_terminal: bool = False, **options: Any
) -> AsyncIterator[trio.Process]:
    """Run a command until the block exits. Raises OSError.

    Args:
        shares_terminal: Whether it gets the standard input and Ctrl+C. Its `env` then needs `Family.mark`.
        options: Further arguments for `subprocess.Popen`.
    """
    process = None
    try:
        async with AsyncExitStack() as cleanup:
            start = _start_in_terminal if shares_terminal else _start_detached
            process = await start(arguments, options, cleanup)
            yield process
    finally:
        if process is not None:
            with trio.move_on_after(EXIT_TIMEOUT_S, shield=True):
                await process.wait()


if sys.platform == "win32":
    import ctypes
    from ctypes import wintypes

    _EXTENDED_LIMIT_INFORMATION = 9
    _KILL_ON_JOB_CLOSE = 0x2000
    _CREATE_SUSPENDED = 0x4
    _SET_QUOTA_TERMINATE_AND_RESUME = 0x0901

    class _JobLimits(ctypes.Structure):
        """JOBOBJECT_EXTENDED_LIMIT_INFORMATION, of which only the flags are used."""

        _fields_ = (
            ("time_limits", ctypes.c_int64 * 2),
            ("flags", wintypes.DWORD),
            ("working_set", ctypes.c_size_t * 2),
            ("process_limit", wintypes.DWORD),
            ("affinity", ctypes.c_size_t),
            ("classes", wintypes.DWORD * 2),
            ("io_counters", ctypes.c_uint64 * 6),
            ("memory", ctypes.c_size_t * 4),
        )

    async def _start_detached(arguments: Sequence[str], options: Options, cleanup: AsyncExitStack) -> trio.Process:
        detached = {"stdin": subprocess.DEVNULL, "creationflags": subprocess.CREATE_NEW_PROCESS_GROUP}
        return await _start_in_terminal(arguments, options | detached, cleanup)

    async def _start_in_terminal(
        arguments: Sequence[str], options: Options, cleanup: AsyncExitStack
    ) -> trio.Process:
        """Windows kills a job's processes when its last handle is closed."""
        kernel32 = ctypes.WinDLL("kernel32", use_last_error=True)
        kernel32.CreateJobObjectW.restype = kernel32.OpenProcess.restype = wintypes.HANDLE
        job = wintypes.HANDLE(kernel32.CreateJobObjectW(None, None))
        cleanup.callback(kernel32.CloseHandle, job)
        limits = _JobLimits(flags=_KILL_ON_JOB_CLOSE)
        size = ctypes.sizeof(limits)
        if not kernel32.SetInformationJobObject(job, _EXTENDED_LIMIT_INFORMATION, ctypes.byref(limits), size):
            raise ctypes.WinError(ctypes.get_last_error())
        # The process must not run until it is in the job, or its first children would be left out.
        flags = options.get("creationflags", 0) | _CREATE_SUSPENDED
        process = await trio.lowlevel.open_process(arguments, **options | {"creationflags": flags})
        cleanup.callback(process.kill)
        handle = wintypes.HANDLE(kernel32.OpenProcess(_SET_QUOTA_TERMINATE_AND_RESUME, False, process.pid))
        cleanup.callback(kernel32.CloseHandle, handle)
        if not kernel32.AssignProcessToJobObject(job, handle):
            raise ctypes.WinError(ctypes.get_last_error())
        if ctypes.WinDLL("ntdll").NtResumeProcess(handle) != 0:  # Popen has closed the handle for ResumeThread
            raise OSError("Windows refused to resume the new process")
        return process

else:
    import signal

    from failover.hosting.children import reaper
    from failover.hosting.children.command import helper_arguments
    from failover.node.hosting.watchdog_command import is_packed

    _REAPER = 'exec 3<&0 </dev/null; { read -r _ <&3; kill -s KILL 0; } >/dev/null 2>&1 & exec "$@" 3<&-'
    """Leaves a shell in the command's process group, which kills the group when its standard input is closed."""
    _AFTER_INPUT = 'read -r pid; read -r _; exec "$@" $pid'
    """Runs a command once the input has ended. A waiting interpreter would cost 13 MB and 60 ms of CPU time."""

    async def _start_detached(arguments: Sequence[str], options: Options, cleanup: AsyncExitStack) -> trio.Process:
        process, _ = await _start_with_pipe(["/bin/sh", "-c", _REAPER, "sh", *arguments], options, cleanup)
        cleanup.callback(_kill_group, process.pid)  # the shell cannot, if the whole group is stopped
        return process

    async def _start_in_terminal(
        arguments: Sequence[str], options: Options, cleanup: AsyncExitStack
    ) -> trio.Process:
        mark = options["env"][reaper.VARIABLE]
        session = os.getsid(0)
        command = [*helper_arguments(reaper), mark, str(session)]
        if not is_packed():  # a game that is a single file deletes its unpacked files as soon as it dies
            command = ["/bin/sh", "-c", _AFTER_INPUT, "sh", *command]
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        helper, writer = await _start_with_pipe(command, quiet, cleanup)
        cleanup.push_async_callback(_end_helper, helper)

        async def stop() -> None:
            client_ids = [process.pid] if process.returncode is None else []
            # psutil raises these errors without /proc.
            with trio.CancelScope(shield=True), suppress(OSError, IndexError):
                await trio.to_thread.run_sync(reaper.reap, mark, session, client_ids)
            process.kill()

        process = await trio.lowlevel.open_process(arguments, **options)
        cleanup.push_async_callback(stop)
        os.write(writer, f"{process.pid}\n".encode())
        return process

    async def _end_helper(helper: trio.Process) -> None:
        _kill_group(helper.pid)
        with trio.move_on_after(EXIT_TIMEOUT_S, shield=True):
            await helper.wait()

    async def _start_with_pipe(
        arguments: Sequence[str], options: Options, cleanup: AsyncExitStack
    ) -> tuple[trio.Process, int]:
        """Return a process in a new session, and the pipe to its standard input, which only this one holds."""
        reader, writer = os.pipe()
        cleanup.callback(os.close, writer)
        inherited_files.close_on_fork(writer)
        cleanup.callback(inherited_files.unregister, writer)
        try:
            process = await trio.lowlevel.open_process(arguments, stdin=reader, start_new_session=True, **options)
        finally:
            os.close(reader)
        return process, writer

    def _kill_group(group: int) -> None:
        with suppress(OSError):
            os.killpg(group, signal.SIGKILL)
