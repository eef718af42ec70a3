"""The `Hosting` of a game whose server the library runs."""

from dataclasses import replace
from functools import partial
from typing import Any, NoReturn

from failover import Choice, Epoch, HostChanged, Prompt, UsageError, fingerprint
from failover.hosting.client.command import ClientCommand
from failover.hosting.client.runner import LaunchedClient
from failover.hosting.handle import Hosting, HostingEvent
from failover.hosting.locator import HostUnavailable
from failover.hosting.player.matches import Lobby, Result
from failover.hosting.player.supervisor import Supervisor
from failover.hosting.role import HostRole, Notice
from failover.hosting.world import Keeper
from failover.node.member_internals import MemberInternals
from failover.rooms import PhaseChanged, Reply, Room


class ScriptHosting(Hosting):
    """Reports no roles. The keeper serves only to give the client's modules the `room_clock`."""

    def __init__(self, room: Room[Any], role: HostRole, keeper: Keeper, supervisor: Supervisor) -> None:
        super().__init__(room, role, keeper)
        self._supervisor = supervisor
        self._announced: Result | Lobby | None = None

    def launch_client(self, command: ClientCommand, *, reconnects: bool) -> LaunchedClient:
        """Run the client of `launch`. Its offer then appears as the prompt, unless the game has an urgent one."""

        def arguments() -> list[str]:
            return command.arguments(self.address, self.name, self.code)

        return self._supervisor.launch_client(command, arguments, self.restart_server, reconnects=reconnects)

    @property
    def address(self) -> tuple[str, int]:
        return self._supervisor.client.address

    @property
    def call_count(self) -> int:
        return self._supervisor.client.call_count

    @property
    def is_launched(self) -> bool:
        """Whether `launch` has opened the game, and so holds the client back until a match runs."""
        return self._supervisor.setup.launch is not None

    @property
    def intermission(self) -> Result | Lobby | None:
        """Where the player is between two matches, or None."""
        return None if self.has_ended or self._is_closed else self._supervisor.matches.intermission

    @property
    def prompt(self) -> Prompt[Reply[None]] | None:
        lobby = self.intermission
        prompt = self.prompt_beside_lobby
        if not isinstance(lobby, Lobby) or (prompt is not None and prompt.is_urgent):
            return prompt
        start = Choice("start", "Start the match", "", lobby.match, lambda _: self.start_match(lobby))
        return _before(prompt, self._describe(lobby), (start,) if lobby.can_start else ())

    def start_match(self, lobby: Lobby) -> Reply[None]:
        return self._spawn("start", partial(self._role.link.start_match, lobby.match))

    @property
    def prompt_beside_lobby(self) -> Prompt[Reply[None]] | None:
        """Like `prompt`, for screens that draw the lobby themselves."""
        prompt = super().prompt
        intermission = self.intermission
        if isinstance(intermission, Result) and not self._room.is_closed:
            return self._result_prompt(intermission, self._room.prompt)
        if intermission or self._supervisor.launched is None or (prompt is not None and prompt.is_urgent):
            return prompt
        return self._supervisor.launched.offer or prompt

    @property
    def awaits_first_server(self) -> bool:
        """Whether a match is on, but this computer has not reached any of its servers yet."""
        return self._role.destination is None and not self.intermission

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

    def save_if_due(self, world: object, epoch: Epoch | None = None) -> NoReturn:
        """Raise UsageError."""
        self.save(world)

    def end(self, text: str = "", epoch: Epoch | None = None) -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., only the script ends the game, with attach().end(text)")

    def resign(self, reason: object = "") -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., call hand_over(), or let the script exit to give up the host role")

    def _result_prompt(self, result: Result, interruption: Prompt[Reply[None]] | None) -> Prompt[Reply[None]]:
        play_again = partial(self._spawn, "play_again", partial(self._supervisor.play_again, result))
        again = Choice("again", "Play again", "", result.next_match, lambda _: play_again())
        leave = Choice("quit", "Quit", "", result.next_match, lambda _: self._quit())
        is_interrupted = interruption is not None and interruption.is_urgent
        return _before(interruption, result.text, (leave,) if is_interrupted else (again, leave))

    def _describe(self, lobby: Lobby) -> str:
        invitation = "" if self.code == self.ticket else f" The code is {self.code}."
        return f"In the lobby: {', '.join(lobby.names)}.{invitation} {lobby.text}"

    def _quit(self) -> Reply[None]:
        self.close()
        reply: Reply[None] = Reply()
        reply.set_result(None)
        return reply

    def _able_names(self) -> dict[str, str]:
        """Return the connected players who have reported no failure, by `player_id`."""
        unable = set(map(fingerprint, self._supervisor.unable))
        computers = [each for each in self._room.computers if each.is_connected]
        return {each.player_id: each.name for each in computers if each.player_id not in unable}

    def _shown_problem(self) -> HostUnavailable | None:
        return self._role.problem  # a blocking client may not poll

    def _follow_role(self) -> list[HostingEvent | Notice]:
        if self._role.notice is None:
            self._notice = None  # a server's problem is reported again if it recurs
        return [*self._follow_intermission(), *self._follow_host()]

    def _follow_intermission(self) -> list[PhaseChanged]:
        intermission = self.intermission
        announced, self._announced = self._announced, intermission
        if intermission is None or intermission == announced:
            return []
        if isinstance(intermission, Lobby):
            return [PhaseChanged("lobby")._with_text(self._describe(intermission))]
        return [PhaseChanged("over")._with_text(intermission.text)]

    def _agrees_with_role(self, event: HostChanged) -> bool:
        return True


def _before(
    prompt: Prompt[Reply[None]] | None, text: str, choices: tuple[Choice[Reply[None]], ...]
) -> Prompt[Reply[None]]:
    """Return an urgent prompt that continues with another one, if any."""
    if prompt is None:
        return Prompt(text, choices, seconds_left=None, is_urgent=True)
    return replace(prompt, text=f"{text} {prompt.text}", choices=(*choices, *prompt.choices), is_urgent=True)
