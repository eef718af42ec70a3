"""The `Hosting` of a game whose server the library runs."""

from dataclasses import replace
from typing import Any, NoReturn

from failover import Epoch, HostChanged, Prompt, UsageError, fingerprint
from failover.hosting.client.command import ClientCommand
from failover.hosting.client.runner import LaunchedClient
from failover.hosting.handle import Hosting, HostingEvent
from failover.hosting.locator import HostUnavailable
from failover.hosting.player.ending import EndPhase
from failover.hosting.player.supervisor import Supervisor
from failover.hosting.role import HostRole, Notice
from failover.hosting.world import Keeper
from failover.node.member_internals import MemberInternals
from failover.rooms import Reply, Room, RoomClosed


class ScriptHosting(Hosting):
    """Reports no roles. The keeper serves only to give the client's modules the `room_clock`."""

    def __init__(self, room: Room[Any], role: HostRole, keeper: Keeper, supervisor: Supervisor) -> None:
        super().__init__(room, role, keeper)
        self._supervisor = supervisor
        self._final_text = ""
        """The text of the end, once `poll` has returned it. The room is still open then."""
        self._launched: LaunchedClient | None = None

    def launch_client(self, command: ClientCommand, *, reconnects: bool) -> LaunchedClient:
        """Run the client of `launch`. Its offer then appears as the prompt, unless the game has an urgent one."""
        self._launched = self._supervisor.launch_client(command, self.restart_server, reconnects=reconnects)
        return self._launched

    @property
    def address(self) -> tuple[str, int]:
        return self._supervisor.address

    @property
    def has_ended(self) -> bool:
        return bool(self._final_text or self._supervisor.ending.text)

    @property
    def prompt(self) -> Prompt[Reply[None]] | None:
        prompt = super().prompt
        text = self._final_text or self._supervisor.ending.text
        if not text:
            offer = self._launched.offer if self._launched else None
            return prompt if prompt is not None and prompt.is_urgent else offer or prompt
        if prompt is not None and self._supervisor.ending.phase is EndPhase.OFFERING and not self.is_closed:
            return replace(prompt, text=f"{text} {prompt.text}", is_urgent=True)
        return Prompt(text, (), seconds_left=None, is_urgent=True)

    @property
    def survives_crash(self) -> bool:
        return super().survives_crash and (not self._supervisor.unable or len(self._able_names()) > 1)

    @property
    def next_host_name(self) -> str:
        if not self._supervisor.unable or not self.host_name:
            return super().next_host_name
        hosts = {each.player_id for each in self._room.computers if each.is_host}
        names = {key: name for key, name in self._able_names().items() if key not in hosts}
        voters = map(fingerprint, MemberInternals(self._role.link.member).next_hosts())
        # A voter that cannot serve passes the role on to a learner that can.
        return next((names[each] for each in (*voters, *names) if each in names), "")

    def load(self) -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., only the script loads the world, with attach().load()")

    def save(self, world: object, epoch: Epoch | None = None) -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., only the script saves the world, with attach().save(world)")

    def resign(self, reason: object = "") -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., call hand_over(), or let the script exit to give up the host role")

    def _able_names(self) -> dict[str, str]:
        """Return the connected players who have reported no failure, by `player_id`."""
        unable = set(map(fingerprint, self._supervisor.unable))
        computers = [each for each in self._room.computers if each.is_connected]
        return {each.player_id: each.name for each in computers if each.player_id not in unable}

    def _is_over(self) -> bool:
        return super()._is_over() or bool(self._final_text)

    def _poll_room(self) -> list[HostingEvent]:
        events = super()._poll_room()
        ending = self._supervisor.ending
        if self._final_text:
            return []
        if ending.phase is EndPhase.FINAL and not self._room.is_closed and (text := ending.text):
            self._final_text = text
            return [*events, RoomClosed(text, "ended")]
        return events

    def _shown_problem(self) -> HostUnavailable | None:
        return self._role.problem  # a blocking client may not poll

    def _follow_role(self) -> list[HostingEvent | Notice]:
        if self._role.notice is None:
            self._notice = None  # a server's problem is reported again if it recurs
        return self._follow_host()

    def _agrees_with_role(self, event: HostChanged) -> bool:
        return True
