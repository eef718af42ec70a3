"""Rooms: write a multiplayer game's rules, and get a lobby, seats, timers and host migration without a server.

    class Race(Game[list[int]]):
        id = "org.example.race"

        def setup(self, ctx):
            return [0 for player in ctx.players]

        @move
        def roll(self, positions, ctx):
            positions[ctx.player.seat] += ctx.random.randint(1, 6)

    with join_room(Race, code, name="Ben") if code else create_room(Race, name="Ada") as room:
        room.ready()
        ...  # each frame: room.poll(), draw room.view, and room.send(Race.roll) on a click

docs/rooms/tutorial.md is a tutorial, and docs/internals/architecture.md follows a move through the code. The
package is built on the library's public API, and on `failover.worlds`, which stores the game's state. Each part
imports only those above it:

    game.py         Game, move, timer and the other names that the rules use
    events.py       the events that a player receives
    threads/        keeps the program from blocking or starving a room's own thread
    reply.py        a future for plain code, trio and asyncio
    codes.py        cleans and compares typed codes, tickets and names
    protocol/       what members exchange and store: commands, answers, the room's state and its changes
    rules/          inspects and calls the author's game, and fits a saved room to edited rules
    stream/         carries streamed ticks to each player, at the rate that the link allows
    player/         sends a player's calls, and publishes the state to the player's threads
    room.py         Room, the player's handle
    host/           runs commands on the host, and proposes the changes that result
    legacy/         reads the rooms that release 0.2.0 saved
    machine.py      the state machine, which applies the changes on every member
    guests/         serves phones over HTTP; imported only by games that have guests
    progress_mark.py
                    detects a saved room that has lost its latest entries
    salvage.py      reads what is left of a damaged saved room
    saved.py        saved rooms in the user's data directory
    session/        opens, reopens and closes the member
    tryout_folder.py
                    the files that `failover try` shares with its players
    tryout.py       leads the players of `failover try` into one room
    opening.py      create_room, join_room and the other entry points
    own_server.py   the interface through which `failover.hosting` uses a room
    local.py        LocalRoom, for unit tests
"""

from failover.util.lazy_imports import defer_imports as _defer_imports

if not _defer_imports(globals()):
    from failover import FailoverError
    from failover.rooms.events import (
        EventsMissed,
        GameEvent,
        HostMigrated,
        MoveRejected,
        MovesDiscarded,
        OutOfSync,
        Paused,
        PhaseChanged,
        PlayerChanged,
        PlayerRefused,
        ReachChanged,
        Resumed,
        RoomClosed,
        RoomEvent,
        RulesDiffer,
        RulesFailed,
        SeatMoved,
        SeatRequested,
        Split,
        SplitEnded,
        StateChanged,
    )
    from failover.rooms.game import (
        Action,
        Game,
        GameContext,
        InvalidMove,
        Player,
        RoomHost,
        action,
        lobby_move,
        move,
        tick,
        timer,
    )
    from failover.rooms.local import LocalRoom
    from failover.rooms.opening import GameTypes, create_room, join_room, list_rooms, open_room, resume_room
    from failover.rooms.player.computers import Computer
    from failover.rooms.reply import Reply
    from failover.rooms.room import Room
    from failover.rooms.saved import SavedRoom, saved_rooms
    from failover.rooms.tryout_folder import is_tryout
    from failover.worlds.declarations import adapter, room_clock, static, stored, transient

__all__ = [
    "Action",
    "Computer",
    "EventsMissed",
    "FailoverError",
    "Game",
    "GameContext",
    "GameEvent",
    "GameTypes",
    "HostMigrated",
    "InvalidMove",
    "LocalRoom",
    "MoveRejected",
    "MovesDiscarded",
    "OutOfSync",
    "Paused",
    "PhaseChanged",
    "Player",
    "PlayerChanged",
    "PlayerRefused",
    "ReachChanged",
    "Reply",
    "Resumed",
    "Room",
    "RoomClosed",
    "RoomEvent",
    "RoomHost",
    "RulesDiffer",
    "RulesFailed",
    "SavedRoom",
    "SeatMoved",
    "SeatRequested",
    "Split",
    "SplitEnded",
    "StateChanged",
    "action",
    "adapter",
    "create_room",
    "is_tryout",
    "join_room",
    "list_rooms",
    "lobby_move",
    "move",
    "open_room",
    "resume_room",
    "room_clock",
    "saved_rooms",
    "static",
    "stored",
    "tick",
    "timer",
    "transient",
]
