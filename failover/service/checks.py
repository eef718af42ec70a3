"""Health checks for the command that `failover run` supervises.

A health check either runs another program or sends an HTTP request.
"""

import subprocess
import urllib.request
from functools import partial
from http.client import HTTPException
from urllib.parse import urlsplit

import trio

import failover
from failover.service.command_runner import Check

TIMEOUT_S = 5.0


def check_command(command: list[str]) -> Check:
    """Return a health check that passes if `command` exits with status 0 within `TIMEOUT_S`."""

    async def check() -> str:
        with trio.move_on_after(TIMEOUT_S):
            try:
                done = await trio.run_process(command, check=False, stdin=subprocess.DEVNULL, capture_stdout=True)
            except OSError as error:
                return f"cannot run {command[0]}: {error.strerror}"
            return f"{command[0]} exited with status {done.returncode}" if done.returncode else ""
        return f"{command[0]} timed out after {TIMEOUT_S:g} s"

    return check


def check_http(url: str) -> Check:
    """Return a health check that passes if `url` responds with 2xx or 3xx within `TIMEOUT_S`.

    Raises UsageError if `url` is not an HTTP or HTTPS URL.
    """

    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise failover.UsageError(
            f"the health check needs a URL such as http://127.0.0.1:8080/health, got {url!r}"
        )
    # An opener with only these handlers uses no proxy, follows no redirect, and returns every status.
    opener = urllib.request.OpenerDirector()
    opener.add_handler(urllib.request.HTTPHandler())
    opener.add_handler(urllib.request.HTTPSHandler())

    def ask() -> str:
        try:
            with opener.open(url, timeout=TIMEOUT_S) as response:
                return "" if 200 <= response.status < 400 else f"{url}: {response.status} {response.reason}"
        except (OSError, HTTPException, ValueError) as error:
            return f"{url}: {getattr(error, 'reason', error)}"

    return partial(trio.to_thread.run_sync, ask, abandon_on_cancel=True)
