"""Bugs that an evening of play must detect. Each is patched into all laptops of one run."""

import os
import shutil
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, replace

import trio

from failover.hosting.player.matches import Matches
from failover.hosting.player.process import ScriptProcess
from failover.hosting.player.supervisor import Supervisor
from failover.hosting.save_queue import SaveQueue
from failover.hosting.server.messages import Players, Start
from failover.rooms import Room
from failover.rooms.host.proposer import Proposer
from failover.rooms.own_server import WorldLog
from failover.rooms.player.requests import KeyedRequest
from failover.rooms.protocol.commands import Batch, Move
from failover.rooms.reply import Reply
from failover.worlds import NO_WORLD


@dataclass(frozen=True)
class Bug:
    plant: Callable[[], None]
    workload: str
    found_as: str


def host_drops_its_first_move() -> None:
    """Each process, once it is the host, confirms one request without keeping its effect or emitting its event."""
    run = Proposer._run

    def run_and_drop(self, command, *arguments):
        room, answer = run(self, command, *arguments)
        before = self._room
        if isinstance(command, Move | Batch) and room.event_count > before.event_count:
            Proposer._run = run
            room = replace(before, revision=room.revision, time=room.time)
        return room, answer

    Proposer._run = run_and_drop


def retried_move_runs_again() -> None:
    """A player whose move is slow to be answered sends it again, with a new idempotency key."""
    send = KeyedRequest.send

    async def send_impatiently(self, member):
        with trio.move_on_after(0.1):
            return await send(self, member)
        return await send(KeyedRequest(member, self.command), member)

    KeyedRequest.send = send_impatiently


def pause_has_no_prompt() -> None:
    Room.prompt = None


def save_is_confirmed_before_its_commit() -> None:
    save = SaveQueue.add

    def save_and_confirm(self, world):
        save(self, world)
        reply = Reply()
        reply.set_result(None)
        return reply

    SaveQueue.add = save_and_confirm


def next_server_loads_a_stale_save() -> None:
    """A server script starts from the save that its computer had twenty saves ago."""
    worlds = deque(maxlen=20)
    step = Supervisor._check_script
    send = ScriptProcess.send

    def step_and_remember(self, **facts):
        world = self._role.link.member.state.room.game
        if world and world not in worlds:
            worlds.append(world)
        step(self, **facts)

    def send_oldest(self, message):
        if isinstance(message, Start) and worlds:
            message = message._replace(world=worlds[0])
        send(self, message)

    Supervisor._check_script = step_and_remember
    ScriptProcess.send = send_oldest


def restart_forgets_the_saved_game() -> None:
    shutil.rmtree(os.environ["FAILOVER_ROOMS"], ignore_errors=True)


def rematch_keeps_the_world() -> None:
    with_world = WorldLog._with_world

    def keep_instead_of_clearing(self, world, room):
        if world == NO_WORLD and room.match:
            return room
        return with_world(self, world, room)

    WorldLog._with_world = keep_instead_of_clearing


def next_match_dismisses_the_result() -> None:
    advance = Matches.advance

    def agree_and_advance(self, room, *arguments):
        if not room.is_gathering:
            self._agreed = room.match
        advance(self, room, *arguments)

    Matches.advance = agree_and_advance


def seats_close_ranks() -> None:
    """`host.seats` numbers the players by their index, and lists the absent ones last."""
    send = ScriptProcess.send

    def send_renumbered(self, message):
        if isinstance(message, Players):
            ordered = sorted(message.seats, key=lambda each: each[0] not in message.connected)
            seats = [(player_id, name, index) for index, (player_id, name, _) in enumerate(ordered)]
            message = message._replace(seats=seats)
        send(self, message)

    ScriptProcess.send = send_renumbered


def server_gets_its_own_computers_options() -> None:
    start = Supervisor._start_server
    send = ScriptProcess.send

    def start_with_own_options(self, period):
        def send_own(process, message):
            if isinstance(message, Start):
                message = message._replace(options=self.setup.options)
            send(process, message)

        ScriptProcess.send = send_own
        start(self, period)

    Supervisor._start_server = start_with_own_options


BUGS = {
    bug.plant.__name__: bug
    for bug in (
        Bug(host_drops_its_first_move, "room", "lost"),
        Bug(retried_move_runs_again, "room", "doubled"),
        Bug(pause_has_no_prompt, "room", "no reason"),
        Bug(save_is_confirmed_before_its_commit, "hosting", "lost"),
        Bug(restart_forgets_the_saved_game, "hosting", "no progress"),
        Bug(next_server_loads_a_stale_save, "script", "lost"),
        Bug(rematch_keeps_the_world, "script", "old world"),
        Bug(next_match_dismisses_the_result, "script", "result"),
        Bug(seats_close_ranks, "script", "seats"),
        Bug(server_gets_its_own_computers_options, "script", "options"),
    )
}
