"""Runs a service on one computer: a cluster member, an HTTP server and the user's command."""

import logging
import signal
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial
from hashlib import blake2s
from pathlib import Path

import trio

import failover
from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Auth
from failover.http.member_api.log_stream import open_log
from failover.http.member_api.router import api_site
from failover.http.server import serve_site
from failover.machines.service.state import ServiceMachine
from failover.service import command_supervisor
from failover.service.cluster_file import ClusterFile
from failover.service.command_runner import CommandRunner, check_lease
from failover.service.coordinator import Coordinator
from failover.service.gate import Gate
from failover.util.portability import shutdown_signals
from failover.util.trio_tools import open_unwrapping_nursery

log = logging.getLogger("failover")

RETRY_DELAY_S = 2.0
STORAGE = "member.db"
_WILDCARDS = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 - compared, not bound
"""The addresses that stand for all interfaces, each with the loopback address that it includes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalConfig:
    """The configuration that is specific to one computer of a service."""

    name: str
    port: int
    """The member's UDP port."""
    folder: Path | None
    """Directory for the storage file, or None to keep the state in memory only."""
    http: tuple[str, int]
    """The address and TCP port on which the HTTP server listens."""


async def run_machine(
    cluster: ClusterFile, local: LocalConfig, make_runner: Callable[[Mapping[str, str]], CommandRunner] | None
) -> None:
    """Run this computer's member until a signal or `POST /stop` shuts it down.

    Args:
        cluster: The configuration that all computers share.
        local: This computer's own configuration.
        make_runner: A function that creates the `CommandRunner`, or None if there is no command to run. Its
            argument holds the `FAILOVER_*` environment variables for the user's command.

    Raises:
        FailoverError: The member failed and cannot continue.
    """
    runner = make_runner(_command_environment(cluster, local)) if make_runner is not None else None
    # Check that the host's lease is long enough to start the command. Skip the check in a cluster of one computer,
    # where the lease never expires.
    if runner is not None and cluster.group.machines > 1:
        check_lease(cluster.settings.timing, runner.protection.watchdog)
    if runner is not None:
        log.info("%s", runner.protection.describe())
    ending = trio.Event()
    bind, port = local.http
    tls = cluster.tls.server_context() if cluster.tls else None
    with open_log() as logs:
        gate = Gate(Auth(bind, cluster.token), logs)
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(_handle_signals, ending)
            nursery.start_soon(_shut_down, ending, runner, nursery.cancel_scope)
            url = await nursery.start(serve_site, api_site(gate.respond), bind, port, tls)
            log.info("serving HTTP at %s%s", url, " and on all other interfaces" if bind in _WILDCARDS else "")
            opener = partial(_open_member, cluster, local, runner, ending, gate)
            while True:
                try:
                    await failover.run_member(opener)
                    raise failover.Closed(
                        "this machine was removed from the cluster; delete its storage file to join as a new "
                        "member"
                    )
                except failover.FoundedElsewhere as error:
                    log.warning("%s", error)
                    _delete_storage(local)
                except (failover.Unreachable, failover.NotAdmitted) as error:
                    log.warning("%s; retrying", error)
                await trio.sleep(RETRY_DELAY_S)


@asynccontextmanager
async def _open_member(
    cluster: ClusterFile, local: LocalConfig, runner: CommandRunner | None, ending: trio.Event, gate: Gate
) -> AsyncIterator[failover.Member]:
    """Open the member, and run its coordinator and its HTTP API during the `async with` block."""
    if local.folder is not None:
        try:
            local.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise failover.StorageFailed(
                f"cannot create {local.folder}: {error.strerror}; choose a different --folder"
            ) from None
    # With `exit_notice`, the other members elect a new host as soon as this process dies. But the user's command
    # can outlive this process until the lease expires, so two copies of the command could run at once. Turn
    # `exit_notice` off if there is a command.
    settings = cluster.settings if runner is None else replace(cluster.settings, exit_notice=False)
    coordinator = Coordinator(cluster.name, cluster.group.machines, runner)
    async with (
        failover.open_member(
            ServiceMachine(),
            storage=local.folder / STORAGE if local.folder is not None else None,
            group=cluster.group,
            port=local.port,
            name=local.name,
            serve=coordinator.serve,
            fitness=coordinator.fitness,
            settings=settings,
        ) as member,
        open_unwrapping_nursery() as nursery,
    ):
        await nursery.start(coordinator.run, member)
        nursery.start_soon(gate.serve, AppState(member, gate.logs, ending.set, coordinator=coordinator))
        yield member
        nursery.cancel_scope.cancel()


async def _handle_signals(ending: trio.Event) -> None:
    with trio.open_signal_receiver(*shutdown_signals()) as signals:
        async for number in signals:
            log.info("received %s; shutting down", signal.Signals(number).name)
            ending.set()


async def _shut_down(ending: trio.Event, runner: CommandRunner | None, everything: trio.CancelScope) -> None:
    """Wait for a shutdown request, then stop the user's command, and finally cancel all tasks.

    This order ensures that the command stops before this member gives up the host role.
    """
    await ending.wait()
    if runner is not None:
        await runner.hold()
    everything.cancel()


def _command_environment(cluster: ClusterFile, local: LocalConfig) -> dict[str, str]:
    bind, port = local.http
    here = _WILDCARDS.get(bind, bind)
    here = f"[{here}]" if ":" in here else here
    # The command's processes inherit `mark` in an environment variable, which is used later to find them. The
    # value must be unique on this computer, but another cluster might use the same member name. The hash is
    # therefore keyed with this cluster's secret key.
    mark = blake2s(f"{local.name}/{local.port}".encode(), key=cluster.group.secret[:32])
    return {
        command_supervisor.MARK: mark.hexdigest(),
        "FAILOVER_CLUSTER": cluster.name,
        "FAILOVER_MEMBER": local.name,
        "FAILOVER_HTTP": f"{'https' if cluster.tls else 'http'}://{here}:{port}",
        "FAILOVER_TOKEN": cluster.token,
    }


def _delete_storage(local: LocalConfig) -> None:
    """Delete the member's storage file. The caller must know that the file holds no committed commands."""
    if local.folder is not None:
        for path in local.folder.glob(f"{STORAGE}*"):
            path.unlink(missing_ok=True)
