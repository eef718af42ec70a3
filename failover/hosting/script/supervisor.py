"""Starts, holds and ends the servers on this computer, and explains every wait for a server to the player."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager, suppress
from typing import NoReturn

import trio

import failover
from failover import MalformedBytes, Unreliable, WrongVersion
from failover.encoding.displayed_text import displayed_title
from failover.hosting.addresses import LOOPBACK
from failover.hosting.availability import PROBLEM_SIZE_MAX, STEP_S, host_problem
from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.packets import SERVER_ID_SIZE, parse_untrusted
from failover.hosting.carrier.tunnel import RemoteTunnel, Tunnel
from failover.hosting.coordinator import Coordinator
from failover.hosting.locator import Destination, HostUnavailable
from failover.hosting.period import Period
from failover.hosting.script import messages
from failover.hosting.script.command import Command
from failover.hosting.script.dialer import Dialer
from failover.hosting.script.process import ScriptProcess
from failover.hosting.script.server import Server
from failover.logs import player_logger
from failover.node.member_internals import HostInternals
from failover.rooms import Reply
from failover.rooms.game import Player
from failover.rooms.host.proposer import CommandRunner
from failover.rooms.protocol.commands import TICK_S, Save, SetServer, Tick
from failover.rooms.session.options import RoomOptions
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery
from failover.worlds import NO_WORLD, SavedWorld, unseal_untrusted
from failover.worlds.annotated.conversion import Mismatch

log = player_logger()

WAIT_S = 3.0
"""After this long without a server, the client's connections are closed, so that it can show the prompt."""
START_TIMEOUT_S = 10.0
"""How long a script may take to attach and to listen. Each failure doubles this, for a slow computer or game."""
OPENING_TIMEOUT_S = 30.0
CHECK_TIMEOUT_S = 60.0
REFUSALS_MAX = 5
"""A server that has refused this many connections in a row, and has none, has lost its listener."""
FAILURES_MAX = 3
"""After this many failures in a row, this computer stops running the script."""
RECOVERED_S = 30.0
"""A server that has served for this long ends a series of failures."""
NOTICE_S = 5.0
"""For how long the players see why the previous server failed, once the next one is running."""


@ki_protected
class Supervisor(Coordinator):
    """Outlives a member that is reopened, as do the client's address and the standby."""

    def __init__(self, command: Command, origins: Collection[str], poll_timeout_s: float) -> None:
        super().__init__(math.inf)
        self.address: tuple[str, int]
        self.notice = ""
        """A warning for the player that does not interrupt the game."""
        self.settled: Reply[None] = Reply()
        """Completes once a client can connect, or the prompt explains why not."""
        self._command = command
        self._origins = origins
        self._freeze_timeout_s = poll_timeout_s
        self._options: RoomOptions
        self._nursery: trio.Nursery
        self._client: ClientEnd
        self._changed = Signal()
        self._dialer: Dialer | None = None
        self._announced: Tunnel | None = None
        self._checked: SavedWorld | None = None
        """The saved world with which the game was opened, without its data."""

        self._standby: ScriptProcess | None = None
        self._server: Server | None = None
        self._failure = ""
        """Why this computer must give up the current period as host, if it must."""
        self._failure_count = 0

        # These are counted in steps, which excludes a freeze.
        self._ready_steps = 0
        self._starting_s = 0.0
        self._paused_s = 0.0
        self._waiting_s = 0.0

    # --- the session's calls; see `OwnServer` ---

    @asynccontextmanager
    async def opened(self, options: RoomOptions) -> AsyncIterator[None]:
        """See `OwnServer`."""
        self._options = options
        self._client = ClientEnd(self._origins, options.surroundings.entropy)
        self.address = self._client.address
        async with open_unwrapping_nursery() as outer:
            scope = trio.CancelScope(shield=True)  # a canceled block must still commit the server's last save
            try:
                with trio.CancelScope(shield=True):
                    await outer.start(self._run_tasks, scope)
                await self._wait_for_standby()
                yield
            finally:
                scope.cancel()
                self._settle()

    async def check_saved(self, saved: SavedWorld) -> None:
        """See `OwnServer`. Opening raises the room's version, so an older world must pass the script's check."""
        sealed = self._options.schema.codec.restore(saved).state
        with suppress(Mismatch):
            inner = unseal_untrusted(sealed, is_from_peer=saved.is_from_peer)
            self._checked = inner and inner._replace(data=b"")
        is_older = saved.version < self._options.schema.game.version
        standby = self._standby
        with trio.move_on_after(CHECK_TIMEOUT_S):
            while is_older and standby is not None and not standby.attached and not standby.is_over:
                await self._changed.wait()
            if standby is not None and standby.attached:
                answers: list[messages.Message] = []
                standby.on_message = answers.append
                await standby.request(messages.Check(sealed, saved.is_from_peer))
                if answers:
                    raise WrongVersion(*answers[0])
                if not standby.is_over:
                    return
        if is_older:
            problem = self._failure or f"{self._command.name} has not done so in {CHECK_TIMEOUT_S:.0f} seconds"
            raise WrongVersion(
                f"The server must convert the saved game from version {saved.version}, but {problem}. The saved "
                "game is unchanged."
            )

    async def run(self) -> None:
        """See `OwnServer`."""
        entropy = self._options.surroundings.entropy
        self._dialer = Dialer(self._member, self._client, self._connect_locally, entropy, self._changed)
        self._paused_s = self._waiting_s = 0.0
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._dialer.run)
                nursery.start_soon(self._follow_log)
                nursery.start_soon(self._publish_changes)
                await super().run()
        finally:
            self._dialer = None
            self._stop_server()  # the next member has another history
            self._settle()

    def on_event(self, event: failover.Event) -> None:
        """See `OwnServer`."""
        super().on_event(event)
        if self._server is not None:
            self._server.review_players()
        self._changed.notify()

    async def finish(self) -> None:
        """See `OwnServer`."""
        self._is_closing = True
        if self._server is not None and self._server.has_lease():
            await self._server.flush()
        self._stop_server()
        if self._dialer is not None:
            self._dialer.is_suspended = True
        self._client.turn_away()
        await super().finish()

    # --- processes ---

    async def _run_tasks(self, scope: trio.CancelScope, task_status: trio.TaskStatus[None]) -> None:
        with scope:
            async with open_unwrapping_nursery() as self._nursery:
                self._nursery.start_soon(self._client.run)
                self._start_standby()
                task_status.started()

    async def _wait_for_standby(self) -> None:
        """The saved room records the digest of the script's constants; see `SavedWorld.is_from_peer`."""
        standby = self._standby
        assert standby is not None
        with trio.move_on_after(START_TIMEOUT_S) as waiting:
            while not standby.attached and not standby.is_over:
                await self._changed.wait()
        if standby.attached:
            self._options.schema.codec.constants_digest = standby.attached.constants_digest
        elif waiting.cancelled_caught:
            log.warning("%s has not called failover.hosting.attach() yet", self._command.name)

    def _start_standby(self) -> None:
        is_wanted = self._failure_count < FAILURES_MAX and not self._is_closing
        if self._standby is None and self._server is None and is_wanted:
            version = self._options.schema.game.version
            secret = self._options.surroundings.entropy(messages.SECRET_SIZE)
            self._standby = ScriptProcess(self._command, version, secret, self._changed, self._on_failure)
            self._nursery.start_soon(self._standby.run)

    def _stop_server(self) -> None:
        server, self._server = self._server, None
        if server is not None:
            server.stop()
            self._changed.notify()

    def _on_failure(self, problem: str) -> None:
        self._standby = None
        self._stop_server()
        self._starting_s = 0.0
        self._failure_count += 1
        self._failure = displayed_title(problem[:PROBLEM_SIZE_MAX]).rstrip(".")
        if self._failure_count < FAILURES_MAX:
            log.error("%s", self._failure)
        else:
            log.error("%s; after %d failures, this computer will not run it again", self._failure, FAILURES_MAX)
            self.availability.give_up(self._failure)
        self._start_standby()
        self._changed.notify()

    # --- hosting ---

    def _start_period(self, nursery: trio.Nursery, period: Period, proposer: CommandRunner) -> None:
        if self._failure_count < FAILURES_MAX:
            self._failure = ""
        self._starting_s = 0.0
        nursery.start_soon(self._run_period, period, proposer)

    async def _run_period(self, period: Period, proposer: CommandRunner) -> None:
        host = period.host
        self._check_log()
        if self._server is not None:
            self._server.resume(period)
            self._changed.notify()
        with HostInternals(host).receiving_stream(self._on_message):
            if period.world is None:  # a program without `server` cannot read this, and so does not join
                period.world = NO_WORLD
                await proposer.commit(Save(NO_WORLD))
            while not self._failure or period.stop_reason:
                server = self._server
                room = host.state.room
                if period.stop_reason or self._is_closing:
                    await trio.sleep_forever()
                elif server is None and self._standby and self._standby.attached and self._paused_s < WAIT_S:
                    await self._start_server(self._standby, period, proposer)
                elif server is not None and room.server_failure and server.served_s >= NOTICE_S:
                    await proposer.commit(SetServer(server.id, ""))
                elif server is not None and self._is_clocked(server) and host.time >= room.time + TICK_S:
                    await proposer.commit(Tick())  # the next host continues from the last time in the log
                else:
                    await self._changed.wait()
            failure = self._failure
            await proposer.commit(SetServer(b"", f"{self.link.name}'s server has stopped: {failure}."))
            self.resign(period, failure)

    async def _start_server(self, standby: ScriptProcess, period: Period, proposer: CommandRunner) -> None:
        await period.flush()  # an earlier server of this period may have left a save
        entropy = self._options.surroundings.entropy
        server_id = entropy(SERVER_ID_SIZE)
        await proposer.commit(SetServer(server_id, period.host.state.room.server_failure))
        if standby.is_over or period.stop_reason or self._is_closing or self._dialer is None:
            return
        self._standby = None
        self._server = Server(
            server_id, standby, self._member, period, self._nursery, entropy=entropy, changed=self._changed
        )
        self._server.resume(period)
        world = period.host.state.room.game
        standby.send(messages.Start(world, self._is_from_peer(world)))

    def _is_clocked(self, server: Server) -> bool:
        return server.process.attached is not None and server.process.attached.is_clocked

    def _is_from_peer(self, world: bytes) -> bool:
        with suppress(Mismatch):  # loading reports this
            if saved := unseal_untrusted(world):
                checked = self._checked
                if checked is not None and (checked.shape, checked.version) == (saved.shape, saved.version):
                    return checked.is_from_peer
                return saved.version == self._options.schema.game.version
        return False

    async def _follow_log(self) -> NoReturn:
        followed = None
        while True:
            room = self._member.state.room
            if followed != (room.server_id, room.server_failure, room.players):
                followed = room.server_id, room.server_failure, room.players
                self._check_log()
                self._changed.notify()
            await self._member.state.changed.wait()

    def _check_log(self) -> None:
        if self._server is None:
            return
        if self._server.id == self._member.state.room.server_id:
            self._server.review_players()
        else:
            self._stop_server()

    def _on_message(self, message: Unreliable) -> None:
        if self._server is not None:
            with suppress(MalformedBytes):
                self._server.on_packet_untrusted(message.sender, parse_untrusted(message.body))

    def _connect_locally(self, server_id: bytes) -> Tunnel | None:
        server = self._server
        if server is None or server.id != server_id or server.end is None or not server.has_lease():
            return None
        return server.end.connect_locally(self._member.id)

    async def _prepare_handover(self, successor: Player) -> None:
        if self._server is not None:
            await self._server.flush()
        await super()._prepare_handover(successor)

    # --- timeouts and prompts ---

    def _count_activity(self) -> int:
        """The role depends on the script, not on the client, which may block for as long as it likes."""
        if self._server is not None or (self._standby is not None and self._standby.attached):
            self._ready_steps += 1
        return self._ready_steps

    def _step(self) -> None:
        assert self._dialer is not None
        self._paused_s = self._paused_s + STEP_S if self.link.connectivity.paused else 0.0
        self._dialer.is_suspended = self._is_closing or self._paused_s >= WAIT_S
        if self._paused_s >= WAIT_S:
            self._stop_server()
        self._start_standby()
        self._check_script()
        self._dialer.step(STEP_S)
        tunnel = self._dialer.tunnel
        self._waiting_s = 0.0 if tunnel is not None else self._waiting_s + STEP_S
        if self._dialer.is_suspended or self._waiting_s >= WAIT_S:
            self._client.turn_away()
        if self._waiting_s >= OPENING_TIMEOUT_S:
            self._settle()
        super()._step()
        self._changed.notify()

    def _check_script(self) -> None:
        server = self._server
        if server is not None:
            server.step(STEP_S)
            if server.served_s >= RECOVERED_S:
                self._failure_count = 0
            if server.end is not None and server.unresponsive_s >= self._freeze_timeout_s:
                server.process.fail("is not responding")
            elif server.end is not None and server.end.refusal_count >= REFUSALS_MAX and not server.end.open_count:
                server.process.fail("does not accept TCP connections on host.address")
        is_host = self.period is not None and not self.period.stop_reason and not self.link.connectivity.paused
        if not is_host or (server is not None and server.end is not None):
            return
        self._starting_s += STEP_S
        timeout_s = START_TIMEOUT_S * 2**self._failure_count
        if self._starting_s >= timeout_s and server is not None:
            server.process.fail(f"did not listen on host.address within {timeout_s:.0f} seconds")
        elif self._starting_s >= timeout_s and self._standby is not None and not self._standby.attached:
            self._standby.fail(f"did not call failover.hosting.attach() within {timeout_s:.0f} seconds")

    async def _publish_changes(self) -> NoReturn:
        while True:
            self._publish()
            await self._changed.wait()

    def _publish(self) -> None:
        host = self.locator.host
        tunnel = None if self._dialer is None else self._dialer.tunnel
        destination = self.destination
        problem = None
        notice = ""
        if self.link.connectivity.paused:
            self._settle()
        elif host is not None and self._dialer is not None:
            if tunnel is not None and tunnel is not self._announced and tunnel.peer == host.host:
                self._announced = tunnel
                destination = Destination(host, LOOPBACK)
            notice = displayed_title(self._member.state.room.server_failure[: 2 * PROBLEM_SIZE_MAX])
            is_silent = isinstance(tunnel, RemoteTunnel) and tunnel.silent_s >= WAIT_S
            is_silent |= self._server is not None and self._server.unresponsive_s >= WAIT_S
            problem = host_problem(host, self.link)
            if problem is not None or tunnel is not None:
                self._settle()
            if problem is None and (is_silent or (tunnel is None and self._waiting_s >= WAIT_S)):
                reason = f"{notice} Waiting for the server on {host.name}'s computer."
                problem = HostUnavailable(host.name, reason.strip())
            if not notice and trio.current_time() < self._client.refused_at + NOTICE_S:
                notice = f"The server on {host.name}'s computer is not accepting connections."
            if not notice and isinstance(tunnel, RemoteTunnel) and tunnel.is_slow:
                notice = _describe_slow_link(host.name, is_relayed=tunnel.is_relayed)
        if (destination, problem, notice) != (self.destination, self.problem, self.notice):
            self.destination = destination
            self.problem = problem
            self.notice = notice
            self.link.notifier.notify()

    def _settle(self) -> None:
        if not self.settled.done():
            self.settled.set_result(None)


def _describe_slow_link(host: str, *, is_relayed: bool) -> str:
    if is_relayed:
        return f"The game lags, because you reach {host} through a relay that cannot carry all of its traffic."
    return f"The game lags, because the connection to {host} is too slow for it."
