"""Starts and supervises the watchdog, the helper process that reports this member's crash to its peers.

The crash report contains a secret. This module sends the hash of that secret to the peers in advance, so that they
can verify the report, and keeps the watchdog supplied with a datagram for each peer's current path.

If anything goes wrong here, the other members treat a crash like a power cut, and detect it through a timeout.
"""

import hashlib
import logging
import os
import socket
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any, cast

import trio

from failover import inherited_files
from failover.logs import player_logger, remembering
from failover.net.datagram import EXIT_NOTICE_HEADER, EXIT_NOTICE_SIZE
from failover.net.sockets import Transport, UdpTransport, network_cut
from failover.node.hosting.watchdog import READY
from failover.node.hosting.watchdog_command import watchdog_command
from failover.node.runtime.context import NodeContext
from failover.node.runtime.surroundings import system_clock
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

log = remembering(player_logger())

START_TIMEOUT_S = 30.0
RESTART_DELAY_MIN_S = 0.5
RESTART_DELAY_MAX_S = 60.0
_REPLY_SIZE_MAX = 512


@ki_protected
async def run_watchdog(context: NodeContext, transport: Transport, polled: Signal) -> None:
    """Keep a watchdog process running until cancelled, so that peers learn of a crash immediately.

    A watchdog is useful only if this member can become the host of other members. It is therefore not started
    until this member is a voter and has at least one peer. With `Settings.survivor_continues`, a learner has one
    too, because its crash must be detectable from the moment it is promoted.

    The watchdog and the paths to the peers are checked whenever `polled` is notified.
    """
    if not context.settings.exit_notice or context.replica.is_witness:
        return
    if not isinstance(transport, UdpTransport) or context.loop.clock is not system_clock:
        # The watchdog sends its report after this process has ended, so it needs a real UDP socket. A custom
        # transport would no longer work by then. Simulations get no watchdog either, because they must not start
        # real processes.
        return
    pid = os.getpid()
    while not _is_needed(context):
        await polled.wait()
    command = watchdog_command()
    if command is None:
        log.info(
            "fast crash detection is off: either Python is embedded in another program, or this is a "
            "packaged game that did not call failover.freeze_support()"
        )
        return
    delay_s = RESTART_DELAY_MIN_S
    # Leave the loop if this code is running in a forked child of the member's process. A watchdog started by the
    # child would report the child's exit as a crash of the member.
    while context.exit_notice.is_on and os.getpid() == pid:
        level = logging.WARNING if delay_s == RESTART_DELAY_MIN_S else logging.DEBUG
        try:
            await _run_once(command, context, transport, polled)
        except Exception as error:
            # Do not retry. If the watchdog command is the game's own executable, every attempt might open another
            # game window.
            log.log(
                level,
                "cannot start the watchdog (%s); without this helper process, the other members will "
                "detect a crash of this member only after a timeout",
                error,
            )
            return
        if not context.exit_notice.is_on:
            log.info(
                "fast crash detection is now off for this member: the server function read Host.lease_s, "
                "so no other member may take over before the lease ends"
            )
            return
        log.log(level, "the watchdog process ended unexpectedly; restarting it")
        await trio.sleep(delay_s)
        delay_s = min(2 * delay_s, RESTART_DELAY_MAX_S)


def _is_needed(context: NodeContext) -> bool:
    membership = context.loop.engine.view.membership
    if membership is None or len(membership.members) == 1:
        return False
    return context.me in membership.all_voters or bool(context.settings.survivor_continues)


async def _run_once(command: list[str], context: NodeContext, transport: UdpTransport, polled: Signal) -> None:
    """Start one watchdog process, and return when it has ended. Raises only if it fails to start."""
    async with _open_process(command, transport.fileno()) as process:
        assert process.stdin is not None and process.stdout is not None
        shared = _share_socket(transport.fileno(), process.pid)
        await process.stdin.send_all(f"{os.getpid()} {shared}\n".encode())
        # Give the watchdog the datagrams first, and publish the hash of the secret afterward. Peers rely on the
        # crash report as soon as they have the hash, so the watchdog must be able to reach them by then.
        secret = context.surroundings.entropy(EXIT_NOTICE_SIZE - len(EXIT_NOTICE_HEADER))
        sent, commitment = _datagrams(context, secret), hashlib.sha256(secret).digest()
        await process.stdin.send_all(sent)
        await _wait_until_ready(process.stdout)
        context.exit_notice.watchdog = process
        if not context.exit_notice.is_on:
            return
        context.loop.command(lambda core, _: core.set_exit_commitment(commitment))
        with suppress(trio.BrokenResourceError):
            while process.poll() is None:
                if (current := _datagrams(context, secret)) != sent:
                    await process.stdin.send_all(sent := current)
                await polled.wait()
        context.loop.command(lambda core, _: core.set_exit_commitment(None))


@asynccontextmanager
async def _open_process(command: list[str], socket_descriptor: int) -> AsyncIterator[trio.Process]:
    """Start the watchdog process, detached from the terminal.

    When the `with` block ends, the process is killed and reaped, which frees the UDP port that it shares.
    """
    options: dict[str, Any]
    if sys.platform == "win32":
        options = {"creationflags": subprocess.CREATE_NO_WINDOW | subprocess.CREATE_NEW_PROCESS_GROUP}
    else:
        options = {"start_new_session": True, "pass_fds": [socket_descriptor]}
    process = await trio.lowlevel.open_process(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        cwd=os.sep,  # do not keep the game's directory in use, which could prevent deleting it
        **options,
    )
    assert process.stdio is not None
    descriptors: list[int] = []
    if sys.platform != "win32":
        descriptors = [cast(trio.lowlevel.FdStream, pipe).fileno() for pipe in (process.stdin, process.stdout)]
    for descriptor in descriptors:
        inherited_files.close_on_fork(descriptor)
    try:
        yield process
    finally:
        process.kill()
        for descriptor in descriptors:
            inherited_files.unregister(descriptor)
        with trio.CancelScope(shield=True):
            await process.stdio.aclose()
            await process.wait()


def _share_socket(descriptor: int, pid: int) -> str:
    """Return a string from which the watchdog process can reconstruct the member's socket."""
    if sys.platform == "win32":
        borrowed = socket.socket(fileno=descriptor)
        try:
            return borrowed.share(pid).hex()
        finally:
            borrowed.detach()
    else:
        return str(descriptor)


async def _wait_until_ready(stream: trio.abc.ReceiveStream) -> None:
    reply = b""
    with trio.move_on_after(START_TIMEOUT_S):
        async for data in stream:
            reply += data
            if b"\n" in reply or len(reply) > _REPLY_SIZE_MAX:
                break
    if reply != READY:
        text = reply[:_REPLY_SIZE_MAX].decode("ascii", "replace").strip()
        raise ChildProcessError(f"the watchdog replied {text!r}" if text else "the watchdog did not reply")


def _datagrams(context: NodeContext, secret: bytes) -> bytes:
    """Encode the crash report for each other member, as a line of input for the watchdog process.

    Voters come first, because they elect the next host.
    """
    if network_cut.is_set():
        return b"\n"
    membership = context.loop.engine.view.membership
    members = [*sorted(membership.all_voters), *sorted(membership.learners)] if membership else []
    prepared = context.loop.with_peers(lambda peers, _: peers.prepare_exit_notices(members, secret))
    words = (",".join([to.ip, str(to.port), *map(bytes.hex, datagrams)]) for datagrams, to in prepared)
    return " ".join(words).encode() + b"\n"
