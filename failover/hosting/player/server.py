"""A process that has become the game's server, with its pending save and its players' connections."""

from collections.abc import Callable
from functools import partial

import trio

from failover import MemberId
from failover.hosting.carrier.packets import Packet, encode
from failover.hosting.carrier.ports import Ports
from failover.hosting.carrier.server_end import ServerEnd
from failover.hosting.carrier.tunnel import PROBE, Tunnel
from failover.hosting.ending import Stage, WindDown
from failover.hosting.loopback import LOOPBACK
from failover.hosting.period import Period
from failover.hosting.player.loops import LoopJudge, Verdict
from failover.hosting.player.process import ScriptProcess
from failover.hosting.save_queue import Save
from failover.hosting.server import messages
from failover.node.member_internals import HostInternals, MemberInternals
from failover.rooms import Player
from failover.rooms.own_server import ServerLink
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

FLUSH_TIMEOUT_S = 2.0
REFUSALS_MAX = 5
"""A server that has refused this many connections in a row, and has none, has lost its listener."""
FROZEN_S = 1.0
"""After this long without an answer from the process, the tunnels fall silent, so that the players notice."""


@ki_protected
class Server:
    """Lasts through every period as host in which the log still names it. Its tasks run in `nursery`."""

    def __init__(
        self,
        server_id: bytes,
        process: ScriptProcess,
        link: ServerLink,
        period: Period,
        nursery: trio.Nursery,
        *,
        entropy: Callable[[int], bytes],
        changed: Signal,
    ) -> None:
        self.id = server_id
        self.process = process
        self.end: ServerEnd | None = None
        """None until the server is listening."""
        self.unresponsive_s = 0.0
        self.has_saved = False
        self.match = link.room.match
        self.ending: messages.End | None = None
        """The call of `ServerHost.end`, committed or not. From then on, the server outlasts its process."""
        self._wind_down = WindDown()
        self._has_confirmed_end = False
        self._discarded = 0
        """The number of the latest save after the end of the match, which the end replaces."""
        self.on_request: Callable[[], None] = lambda: None
        """Called for each message from a player."""
        self._loops = LoopJudge()
        self._is_stopped = False
        self._accepts_saves = True
        self._is_finishing_save = False
        """Whether `_end_connections` has last waited for a save. The server then needs a moment to answer."""
        self._link = link
        self._period = period
        self._nursery = nursery
        self._entropy = entropy
        self._changed = changed
        self._unconfirmed: Save | None = None
        """The latest save, until it is committed. If its period ends first, the next one repeats it."""
        self._players: messages.Players | None = None
        self._answered_count = 0
        self._probing: set[Tunnel] = set()
        process.on_message = self._on_message

    @property
    def is_clocked(self) -> bool:
        """Whether the script reads `room_clock`."""
        return self.process.attached is not None and self.process.attached.is_clocked

    @property
    def has_ended(self) -> bool:
        """Whether the end of this server's match or of the game is committed."""
        return bool(self._link.ending) or self._link.room.match != self.match

    @property
    def has_finished(self) -> bool:
        """Whether the server has ended, and has no more use."""
        return self._wind_down.has_server_finished(has_tunnels=self.end is not None and bool(self.end.tunnels))

    def has_lease(self) -> bool:
        """Return whether the server may act. This reads the clock, so it is false at once after a freeze."""
        return not self._is_stopped and not self._period.stop_reason and self._period.host.is_running()

    def resume(self, period: Period) -> None:
        """Let the saves and the traffic flow. The caller has checked that this period's log names this server."""
        self._period = period
        self._submit()
        self.process.send(self._read_clock())
        self._update_players()
        if self.end is not None:
            self.end.flush()

    async def flush(self) -> None:
        """Pass the server's latest save to the period."""
        with trio.move_on_after(FLUSH_TIMEOUT_S):
            await self.process.request(messages.Flush())

    def confirm_end(self) -> None:
        """Complete the replies of `ServerHost.end`, and of the saves that it has replaced."""
        if not self._has_confirmed_end:
            self._has_confirmed_end = True
            self.process.send(messages.Ended())
            self.process.send(messages.Saved(self._discarded))

    def _end_connections(self) -> None:
        """See `ServerEnd.end_connections`. The server must not save that its players have disconnected."""
        self._accepts_saves = False
        may_be_answering = self._is_finishing_save or self._unconfirmed is not None
        self._is_finishing_save = self._unconfirmed is not None
        if self.end is not None and not may_be_answering:
            self.end.end_connections()

    def stop(self) -> None:
        """End the server. It can save nothing after this, so it cannot save that its players have disconnected."""
        self._is_stopped = True
        self.process.kill()
        if self.end is not None:
            self.end.close()

    def step(self, step_s: float) -> None:
        """Check the process and its threads, and disconnect the players who are gone."""
        self._wind_down.step(step_s, has_ended=self.has_ended)
        if self._wind_down.stage in (Stage.DRAINING, Stage.EXPIRED):
            self._end_connections()
        has_answered = self.process.answered_count > self._answered_count or self.process.is_over
        self._answered_count = self.process.answered_count
        self.unresponsive_s = 0.0 if has_answered else self.unresponsive_s + step_s
        if self.process.answered_count == self.process.sent_count:
            self.process.send(self._read_clock())
        if not self.has_lease():
            return
        if self.end is not None:
            self.end.step(step_s, HostInternals(self._period.host).is_relayed)
            self.end.flush()
        self.review_players()
        verdict = self._loops.judge(trio.current_time())
        if verdict is Verdict.OFFER:
            self._link.report_crashed_thread()
        elif verdict is Verdict.REPLACE:
            self.process.fail(messages.Failed(self._loops.problem, is_printed=True))

    def find_fault(self, freeze_timeout_s: float) -> str:
        """Return why a server that was listening can no longer serve, or ""."""
        if self.end is None:
            return ""
        if self.unresponsive_s >= freeze_timeout_s:
            return "is not responding"
        if self.end.refusal_count >= REFUSALS_MAX and not self.end.open_count:
            return "does not accept TCP connections on host.address"
        return ""

    def review_players(self) -> None:
        """Close the connections of the players who have crashed or were removed, and update `host.players`."""
        if not self.has_lease():
            return
        for member, tunnel in list(self.end.tunnels.items()) if self.end else ():
            if not self._may_play(member):
                tunnel.close()
        self._update_players()

    def on_packet_untrusted(self, sender: MemberId, packet: Packet) -> None:
        if self.end is not None and (sender in self.end.tunnels or self._may_play(sender)):
            self.end.on_packet_untrusted(sender, packet)

    @property
    def _seated(self) -> list[Player]:
        return [each for each in self._link.people if not each.is_spectator]

    def _may_play(self, member: MemberId) -> bool:
        is_member = any(each.id == member for each in self._link.member.members)
        has_seat = any(each.id == member for each in self._seated)
        return is_member and has_seat and not MemberInternals(self._link.member).has_exited(member)

    def _on_message(self, message: messages.Message) -> None:
        if isinstance(message, Save) and self.ending is not None and self.ending.is_rematch:
            self._discard(message)
        elif isinstance(message, Save) and self._accepts_saves:
            self.has_saved = True
            self._unconfirmed = message
            self._loops.on_save(trio.current_time())
            self._submit()
        elif isinstance(message, messages.ThreadCrashed):
            self._loops.on_crash(*message, trio.current_time())
        elif isinstance(message, messages.End):
            self.ending = message
            self._changed.notify()
        elif isinstance(message, messages.Listening):
            self.end = ServerEnd(
                self.id,
                (LOOPBACK, message.port),
                Ports(self._announce, self._entropy),
                self._nursery,
                send_packets=self._send_packets,
                drains=MemberInternals(self._link.member).drains,
                is_open=lambda: self.has_lease() and self.unresponsive_s < FROZEN_S,
            )
            self.end.on_probe = self._on_probe
            self.end.on_request = self._on_request
            self.end.on_close = lambda: self._loops.on_close(trio.current_time())
            self._changed.notify()

    def _on_request(self, player: MemberId) -> None:
        self._loops.on_message(player, trio.current_time())
        self.on_request()

    def _on_probe(self, tunnel: Tunnel) -> None:
        if tunnel not in self._probing:
            self._probing.add(tunnel)
            self._nursery.start_soon(self._answer_probe, tunnel)

    async def _answer_probe(self, tunnel: Tunnel) -> None:
        """A server that is ending the game does not answer, so that the player stays to see the result."""
        await self.process.request(self._read_clock())
        self._probing.remove(tunnel)
        if not self.process.is_over and not self.ending:
            tunnel.send(PROBE)

    def _discard(self, save: Save) -> None:
        """The save is confirmed with the end, because the script may wait for that before its last answer."""
        self._discarded = save.number
        if self._has_confirmed_end:
            self.process.send(messages.Saved(save.number))

    def _submit(self) -> None:
        if (save := self._unconfirmed) and self._link.room.match == self.match:
            self._period.saves.forward(save.world, partial(self._on_commit, save))

    def _on_commit(self, save: Save) -> None:
        self.process.send(messages.Saved(save.number))
        if self._unconfirmed is save:
            self._unconfirmed = None

    def _send_packets(self, member: MemberId, packets: list[Packet]) -> None:
        HostInternals(self._period.host).send_stream((member, encode(each)) for each in packets)

    def _read_clock(self) -> messages.Clock:
        is_running = self._period.host.is_running()
        time = self._period.host.time if is_running else 0.0  # the server's clock never goes back
        return messages.Clock(time, is_running)

    def _update_players(self) -> None:
        connected = {each.id for each in self._link.member.members if each.is_connected}
        if self.end is not None:
            connected.update(self.end.tunnels)
        player_id_of = self._link.player_id_of
        players = messages.Players(
            seats=[(player_id_of(each.id), each.name, each.seat) for each in self._seated],
            connected=[player_id_of(each.id) for each in self._seated if each.id in connected],
            owner=next((player_id_of(each.id) for each in self._seated if each.is_owner), ""),
        )
        if players != self._players:
            self._players = players
            self.process.send(players)

    async def _announce(self, port: int, member: MemberId | None) -> None:
        if member is None:
            await self.process.request(messages.Forget(port))
            return
        person = next((each for each in self._seated if each.id == member), None)
        if person is None:
            raise PermissionError("the player has been removed")
        self._update_players()
        player_id = self._link.player_id_of(member)
        await self.process.request(messages.Introduce(port, player_id, person.name, person.seat))
