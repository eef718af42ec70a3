"""Runs the script's processes as `phases` decides, and publishes what the player must know about them."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from hashlib import blake2b
from typing import NoReturn

import trio

import failover
from failover import Closed, Epoch, MalformedBytes, MemberId, OutcomeUnknown, Unreliable
from failover.encoding.displayed_text import displayed_title
from failover.hosting.availability import STEP_S, unable_computers
from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.packets import SERVER_ID_SIZE, parse_untrusted
from failover.hosting.carrier.tunnel import Tunnel
from failover.hosting.client.command import ClientCommand
from failover.hosting.client.runner import LaunchedClient
from failover.hosting.ending import LAGGING_S
from failover.hosting.locator import Destination
from failover.hosting.loopback import LOOPBACK, bind_usual_pair
from failover.hosting.period import Period
from failover.hosting.player.advice import Advice
from failover.hosting.player.dialer import Dialer
from failover.hosting.player.matches import Matches, Result
from failover.hosting.player.phases import START_TIMEOUT_S, Action, Facts, Life, Phase
from failover.hosting.player.process import ScriptProcess
from failover.hosting.player.readiness import Readiness
from failover.hosting.player.server import Server
from failover.hosting.player.setup import Setup
from failover.hosting.player.waits import NOTICE_S, SILENT_S, WAIT_S, Explanation, Waits
from failover.hosting.role import HostRole
from failover.hosting.server import messages
from failover.logs import player_logger
from failover.node.member_internals import HostInternals, MemberInternals
from failover.rooms import InvalidMove, Player, Reply, is_tryout
from failover.rooms.own_server import PROBLEM_SIZE_MAX, OwnServer, ServerLink, WorldLog
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery
from failover.worlds import Loss, SavedWorld, WorldCodec

log = player_logger()

OPENING_TIMEOUT_S = 30.0
STANDBY_POLL_S = 1.0


@ki_protected
class Supervisor(OwnServer):
    """Outlives a member that is reopened, as do the client's address and the standby."""

    def __init__(self, role: HostRole, setup: Setup, codec: WorldCodec, entropy: Callable[[int], bytes]) -> None:
        self.setup = setup
        self.client: ClientEnd
        self.launched: LaunchedClient | None = None
        self.settled: Reply[None] = Reply()
        """Completes once a client can connect, or the prompt explains why not."""
        self.matches = Matches()
        self.unable: dict[MemberId, str] = {}
        """The latest result of `unable_computers`. Any thread may read this."""
        self._role = role
        self._command = setup.command
        self._codec = codec
        self._entropy = entropy
        self._nursery: trio.Nursery
        self._token: trio.lowlevel.TrioToken
        self._changed = Signal()

        self._life = Life(partial(entropy, SERVER_ID_SIZE))
        self._process: ScriptProcess
        """The latest process, which may be over."""
        self._server: Server | None = None
        self._readiness = Readiness(self._life, setup.command, codec)
        self._advice = Advice(setup.command)

        self._dialer: Dialer | None = None
        self._waits: Waits
        self._announced: Tunnel | None = None

    def launch_client(
        self,
        command: ClientCommand,
        arguments: Callable[[], list[str]],
        restart_server: Callable[[], Reply[None]],
        *,
        reconnects: bool,
    ) -> LaunchedClient:
        """Run a client until the game closes. Any thread may call this."""
        client = self.launched = LaunchedClient(
            command,
            arguments,
            self.client,
            self._changed,
            self._token,
            reconnects=reconnects,
            is_stalled=lambda: self._role.link.is_paused or self._silent_s >= SILENT_S,
            restart_server=restart_server,
            late_s=MemberInternals(self._role.link.member).promise_s / 3,  # 0.27 s by default
        )

        def start() -> None:
            with suppress(RuntimeError):  # the game has closed
                self._nursery.start_soon(client.run)

        with suppress(trio.RunFinishedError):
            self._token.run_sync_soon(start)
        return client

    async def play_again(self, result: Result) -> None:
        """Leave a result. This returns once the player is in the lobby or in the match."""
        self.matches.play_again(result, self._role.link.room)
        self._changed.notify()
        while self.matches.intermission is result:
            await self._changed.wait()

    # --- the session's calls ---

    @asynccontextmanager
    async def opened(self) -> AsyncIterator[None]:
        self.client = ClientEnd(self.setup.origins, bind_usual_pair(self.setup.port_key, self._entropy))
        self._token = trio.lowlevel.current_trio_token()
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

    async def check_saved(self, saved: SavedWorld, *, may_predate_constants: bool) -> Loss | None:
        return await self._readiness.check_saved(self._process, saved, may_predate_constants=may_predate_constants)

    def is_from_peer(self) -> bool:
        return self._readiness.is_from_peer(self._role.link)

    def on_linked(self, link: ServerLink) -> None:
        self._role.on_linked(link)
        link.set_source_digest(self._source_digest)
        link.watch_restarts(self._on_restart_request)

    def on_event(self, event: failover.Event) -> None:
        self._role.on_event(event)
        if isinstance(event, failover.Rejoined) and event.had_play:
            self.matches.on_copy_discarded()
        self._publish()
        self._on_roster()

    async def run(self) -> None:
        link = self._role.link
        dialer = self._dialer = Dialer(
            link,
            self.client,
            self._connect_locally,
            lambda: link.is_entered and self.matches.may_connect(link.room),
            self._entropy,
            self._changed,
        )
        self._waits = Waits(link, self.client, dialer)
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(dialer.run)
                nursery.start_soon(link.watch_roster, self._on_roster)
                nursery.start_soon(self._role.locator.watch_networks)
                nursery.start_soon(self._follow_changes)
                nursery.start_soon(self._watch_standby)
                nursery.start_soon(self._report_choices, link)
                await self._keep_stepping(dialer)
        finally:
            self._dialer = None
            self._advance()  # this kills any server, because the next member has another history
            self._settle()

    async def run_as_host(self, log: WorldLog) -> None:
        await self._role.hold(log, self._run_period)

    async def prepare_handover(self, successor: Player) -> None:
        if problem := self.unable.get(MemberId(successor.id)):
            raise InvalidMove(problem)
        if self._server is not None:
            await self._server.flush()
        await self._role.prepare_handover(successor)

    async def finish(self) -> None:
        if self._server is not None and self._server.has_lease():
            await self._server.flush()
        with trio.move_on_after(LAGGING_S):
            while self._is_winding_down():
                await self._changed.wait()
        self._role.is_closing = True
        if self._dialer is not None:
            self._dialer.is_suspended = True
        self._advance()
        self.client.turn_away()
        await self._role.finish()

    # --- the end of a match or of the game ---

    def _advance_ending(self) -> None:
        link = self._role.link
        tunnel = self.client.tunnel
        has_lost_host = False
        if tunnel is not None and self._silent_s >= SILENT_S:
            has_lost_host = MemberInternals(link.member).latest_leader not in (None, tunnel.peer)
        expects_data = tunnel is not None and not all(each.has_written_all for each in tunnel.pipes.values())
        facts = self._role.advance_ending(
            has_tunnel=tunnel is not None and not tunnel.is_closed,
            is_client_reading=expects_data and not has_lost_host,
        )
        shown = self.matches.intermission
        if link.is_entered:
            self.matches.advance(link.room, link.member.id, link.max_players, facts)
        if self._role.ending.text or self.matches.intermission:
            self.client.turn_away()
        elif shown:
            self.client.expect_server()
        if self.matches.intermission != shown:
            link.notify()
            self._changed.notify()

    async def _report_choices(self, link: ServerLink) -> None:
        """The log can lack a choice that was made long ago, on the other side of a split."""
        with suppress(Closed, OutcomeUnknown):  # the member has stopped
            while True:
                if link.is_entered and self.matches.must_report_choice(link.room, link.member.id):
                    await link.play_again(link.room.match)
                await self._changed.wait()

    def _is_winding_down(self) -> bool:
        link = self._role.link
        if self._dialer is None or not link.ending:
            return self._server is not None and bool(self._server.ending)
        self.client.turn_away()
        return self._server is not None or self._role.has_lagging_players

    # --- the phases ---

    @property
    def _epoch(self) -> Epoch | None:
        period = self._role.period
        if period is None or period.stop_reason or not period.host.is_running():
            return None
        return period.epoch

    def _observe(self) -> Facts:
        end = self._server.end if self._server else None
        has_finished = self._server is not None and self._server.has_finished
        return Facts(
            epoch=self._epoch,
            named_id=b"" if self._dialer is None else self._role.link.server_id,
            is_attached=self._life.phase is Phase.LAUNCHING and self._process.attached is not None,
            is_listening=end is not None,
            is_suspended=self._dialer is None or self._dialer.is_suspended or has_finished,
            is_closing=self._role.is_closing or (self._dialer is not None and bool(self._role.link.ending)),
            is_gathering=self._dialer is not None and self._role.link.room.is_gathering,
        )

    def _advance(self) -> None:
        """Any task may call this, so it must not raise NotHost, even if the lease ends between two lines."""
        while action := self._life.advance(self._observe()):
            period = self._role.period
            if action is Action.LAUNCH:
                self._launch()
            elif action is Action.START:
                assert period is not None
                self._start_server(period)
            elif action is Action.RESUME:
                assert period is not None and self._server is not None
                self._server.resume(period)
            elif action is Action.KILL:
                self._stop_server()
            self._changed.notify()

    def _launch(self) -> None:
        early = self.setup.launch.standby if self.setup.launch else None
        if early is not None and early.claim(self._terminal_check):
            setting = early.setting
        else:
            early = None
            secret = self._entropy(messages.SECRET_SIZE)
            setting = messages.Setting(0, secret, self._codec.model.version, self._readiness.printed_failure)
        self._process = ScriptProcess(
            self._command, setting, self._changed, self._on_failure, self._terminal_check
        )
        self._nursery.start_soon(self._process.run, early)

    @property
    def _terminal_check(self) -> Callable[[], bool] | None:
        if self.setup.launch is None or not self.setup.launch.shares_terminal:
            return None
        return lambda: self.launched is not None and self.launched.is_running

    def _start_server(self, period: Period) -> None:
        self._server = Server(
            self._life.server_id,
            self._process,
            self._role.link,
            period,
            self._nursery,
            entropy=self._entropy,
            changed=self._changed,
        )
        self._server.resume(period)
        link = self._role.link
        world = period.saves.world = link.world  # the end of a match clears the world without a save
        script = link.room.script
        assert world is not None and script is not None
        is_from_peer = self._readiness.reads_as_peer(self._process, link)
        self._process.send(messages.Start(world, is_from_peer, link.is_droppable, script.options))

    def _stop_server(self) -> None:
        server, self._server = self._server, None
        if server is not None:
            server.stop()

    def _on_failure(self, failed: messages.Failed) -> None:
        server = self._server
        status = self._process.exit_status
        has_exited = server is not None and status is not None and status >= 0
        failure = displayed_title(f"{self._command.name} {failed.problem}"[:PROBLEM_SIZE_MAX]).rstrip(".")
        if server is not None and server.ending:  # the end must still be committed, and the last data delivered
            return
        self._stop_server()
        self._life.on_failure(self._epoch)
        self._readiness.on_failure(failure, failed.digest)
        self._advice.on_failure(failure, is_printed=failed.is_printed)
        if failed.is_printed and self._terminal_check and self._terminal_check():
            self._advice.on_hidden_failure()
        if has_exited:
            self._advice.on_exit()
        if self._life.has_given_up:
            self._advice.on_given_up()
        self._update_status()
        self._advance()

    def _on_restart_request(self, requester: MemberId, term: int) -> None:
        if self._readiness.retry(self._process):
            self._advice.on_retry()
            self._update_status()
        period = self._role.accept_restart(requester, term)
        if period is not None and period.stop_reason:  # `_run_period` has returned, or is asleep
            self._role.resign(period, "")
        self._changed.notify()

    def _update_status(self) -> None:
        status = self._readiness.status(self._process)
        self._role.availability.script_status = status
        if self._dialer is not None:
            # A script that fails must not be the standard by which a corrected one is ranked last.
            self._role.link.set_source_digest(self._source_digest if status is None else b"")

    @property
    def _source_digest(self) -> bytes:
        """`max_players` is one of the rules too, although it is not in the script."""
        digest = self._process.source_digest
        return digest and blake2b(digest + bytes([self._role.link.max_players]), digest_size=len(digest)).digest()

    async def _watch_standby(self) -> NoReturn:
        while True:
            await trio.sleep(STANDBY_POLL_S)
            # The players of `failover try` share one script, and would report each other's copies as different.
            is_between_matches = self._role.link.room.is_gathering and not is_tryout()
            if self._readiness.retry_if_edited(self._process, is_between_matches=is_between_matches):
                self._advice.on_retry()
                self._advance()
            else:
                await self._readiness.check_world(self._process, self._role.link)

    async def _run_tasks(self, scope: trio.CancelScope, task_status: trio.TaskStatus[None]) -> None:
        with scope:
            async with open_unwrapping_nursery() as self._nursery:
                self._nursery.start_soon(self.client.run)
                self._advance()
                task_status.started()

    async def _wait_for_standby(self) -> None:
        """The saved room records the digest of the script's constants; see `SavedWorld.is_from_peer`."""
        standby = self._process
        with trio.move_on_after(START_TIMEOUT_S) as waiting:
            await standby.wait_until_attached()
        self._codec.constants_digest = standby.constants_digest
        self._codec.types_digest = standby.attached.types_digest if standby.attached else ""
        if waiting.cancelled_caught:
            self._life.launching_s = START_TIMEOUT_S
            log.warning("%s has not called failover.hosting.attach() yet", self._command.name)

    # --- hosting ---

    async def _run_period(self, period: Period) -> None:
        """Commit what the phase calls for, until this computer must resign."""
        life = self._life
        link = self._role.link
        with HostInternals(period.host).receiving_stream(self._on_message):
            if link.room.script is None and not link.ending:
                has_lobby = self.setup.launch is not None and self.setup.launch.has_lobby
                await period.log.open_script_game(self.setup.options, has_lobby=has_lobby)
            self._advance()
            while link.ending or not life.must_resign(self._epoch):
                server = self._server
                if period.stop_reason or self._role.is_closing:
                    await trio.sleep_forever()
                elif server is not None and server.has_ended:
                    server.confirm_end()
                    await self._changed.wait()
                elif link.ending:
                    await trio.sleep_forever()
                elif server is not None and server.ending and server.has_lease():
                    await self._commit_end(period, server.match, server.ending)
                elif period.restarted_by:
                    await self._end_for_restart(period)
                elif life.phase is Phase.CLAIMING:
                    server_id = life.server_id
                    await period.flush()  # an earlier server of this period may have left a save
                    is_from_peer = self._readiness.reads_as_peer(self._process, link)
                    edited = b"" if is_from_peer else self._process.constants_digest.encode()
                    failure = "" if link.server_id else link.server_failure  # only its successor repeats it
                    await period.log.set_server(server_id, failure, edited)
                elif server is not None and link.server_failure and life.served_s >= NOTICE_S:
                    await period.log.set_server(server.id, "")
                elif server is not None and server.is_clocked and period.log.is_time_stale:
                    await period.log.record_time()
                else:
                    await self._changed.wait()
                self._advance()
            await self._resign(period)

    async def _commit_end(self, period: Period, match: int, end: messages.End) -> None:
        await period.flush_earlier()
        if end.is_rematch:
            await period.log.end_match(match, end.text)
        else:
            await period.log.end(end.text)

    async def _resign(self, period: Period) -> None:
        if period.restarted_by:
            failure = ""
            report = f"{period.restarted_by} has restarted the server."
        else:
            failure = self._readiness.failure
            report = f"{self._role.link.name}'s server has stopped: {failure}."
        await period.log.set_server(b"", report)
        self._role.resign(period, failure)

    async def _end_for_restart(self, period: Period) -> None:
        if self._server is not None:
            await self._server.flush()
        if self._server is None or not self._server.ending:
            self._stop_server()
            self._process.kill()
            self._life.on_restart(period.epoch)

    def _on_roster(self) -> None:
        self._advance()
        self._advance_ending()  # before the dialer wakes
        if self._server is not None:
            self._server.review_players()
        self._changed.notify()

    def _on_message(self, message: Unreliable) -> None:
        if self._server is not None:
            with suppress(MalformedBytes):
                self._server.on_packet_untrusted(message.sender, parse_untrusted(message.body))

    def _connect_locally(self, server_id: bytes) -> Tunnel | None:
        server = self._server
        if server is None or server.id != server_id or server.end is None or not server.has_lease():
            return None
        return server.end.connect_locally(self._role.link.member.id)

    # --- timeouts and prompts ---

    async def _keep_stepping(self, dialer: Dialer) -> NoReturn:
        """Durations are counted in steps, which excludes a freeze."""
        paused_s = 0.0
        while True:
            await trio.sleep(STEP_S)
            is_paused = self._role.link.is_paused
            paused_s = paused_s + STEP_S if is_paused else 0.0
            if not self._role.is_closing:
                dialer.is_suspended = paused_s >= WAIT_S
            self._advance()
            self._check_script(is_paused=is_paused)
            self.matches.step(STEP_S, self._role.link.room)
            self._advance()
            dialer.step(STEP_S)
            if self.matches.intermission:
                dialer.silent_s = 0.0  # the player is not waiting for a server
            self._waits.step()
            if dialer.is_suspended or self._waits.is_hopeless:
                self.client.turn_away()  # so that a client that blocks can show the prompt
            if dialer.silent_s >= OPENING_TIMEOUT_S:
                self._settle()
            self._update_status()
            # The role depends on the script, not on the client, which may block for as long as it likes.
            is_active = self._process.attached is not None and not self._process.is_over
            self._role.step(is_active=is_active, awaits_save=self._process.awaits_save)
            self._changed.notify()

    def _check_script(self, *, is_paused: bool) -> None:
        awaited_in = None if self._role.link.room.is_gathering else self._epoch
        fault = self._life.step(STEP_S, awaited_in, is_paused=is_paused)
        if self._server is not None:
            self._advice.review(self._server, self._role.link.world, len(self._role.link.people))
            fault = fault or self._server.find_fault(self.setup.freeze_timeout_s)
            self._server.step(STEP_S)  # this can end the server
        if fault:
            causes = self._process.mistakes.values() if self._life.phase is Phase.STARTING else ()
            self._process.fail(messages.Failed("; it ".join([fault, *(each.text for each in causes)])))

    async def _follow_changes(self) -> NoReturn:
        while True:
            self._advance()
            self._publish()
            await self._changed.wait()

    @property
    def _silent_s(self) -> float:
        return self._dialer.silent_s if self._dialer else 0.0

    def _publish(self) -> None:
        link = self._role.link
        host = self._role.locator.host
        destination = self._role.destination
        explanation = Explanation()
        self._advance_ending()
        self.unable = unable_computers(link)
        is_settled = link.is_paused or bool(self._role.ending.text)
        if not is_settled and not link.ending and host is not None and self._dialer is not None:
            tunnel = self._dialer.tunnel
            if tunnel is not None and tunnel is not self._announced and tunnel.peer == host.host:
                self._announced = tunnel
                destination = Destination(host, LOOPBACK)
            if not self.matches.has_ended(link.room):  # a server that has ended its match answers no probe
                explanation = self._waits.explain(host, self.unable)
            is_settled = explanation.problem is not None or tunnel is not None or bool(self.matches.intermission)
        self._role.publish(destination, *explanation)
        if is_settled:  # only now, because the thread that this wakes reads the prompt
            self._settle()

    def _settle(self) -> None:
        if not self.settled.done():
            self.settled.set_result(None)
