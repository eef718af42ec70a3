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

docs/rooms/tutorial.md is a tutorial. The package is built on the library's public API, in this order:

    game.py         Game, move, timer and the other names that the rules use
    failures.py     distinguishes a failure of the rules from Ctrl+C and cancellation
    shapes.py       parses type annotations
    layouts.py      describes a type by names alone
    labels.py       labels saved data with its layouts
    bulk.py         fast paths for conversion.py
    sharing.py      finds objects that appear twice in a value
    adapting.py     reads data that was stored under an earlier annotation
    conversion.py   checks values against their annotations, and converts them to plain data
    layout_search.py  recovers the layout of a room that holds only its digest
    codes.py        compares typed codes, tickets and names
    encoder.py      encodes a large state without repeating the unchanged parts
    delta.py        the difference between two encoded states
    state.py        the replicated state of a room, and the seating rules
    saved_types.py  a room's record of its layouts
    schema.py       converts a game's state, moves and timers
    saved_calls.py  fits timers and guests' replies to edited types
    actions.py      the moves that a player can make now
    context.py      the `ctx` argument
    referee.py      runs a command by calling the game's code
    guest_referee.py  adds the commands for guests
    play.py         decides which commands a player must agree to give up
    legacy.py       protocol 1, in which every member runs the commands
    migration.py    fits a saved state to edited rules
    event_log.py    carries the events of `ctx.emit` to each player
    machine.py      the state machine, which applies changes
    guest_presence.py  decides which guests are connected
    proposer.py     turns commands into changes on the host
    bots.py         runs `Game.run_on_host`
    host.py         the server function: requests, presence and the clock
    events.py       the events that a player receives
    frame.py        what a player reads from a room
    live.py         exchanges the players' live values
    reply.py        a future for plain code, trio and asyncio
    link.py         sends a player's calls, and publishes the state to other threads
    room.py         Room, the player's handle
    saved.py        saved rooms in the user's data directory
    saved_check.py  checks that the rules can continue a saved room
    invitation.py   keeps the room's code, ticket and listing up to date
    log_filter.py   keeps the low-level API's warnings off a player's terminal
    guests/         serves guests over HTTP; imported only by games that have them
    session.py      opens and closes the member
    tryout.py       leads the players of `failover try` into one room
    opening.py      create_room, join_room and the other entry points
    local.py        LocalRoom, for unit tests
"""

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
    ReachChanged,
    Resumed,
    RoomClosed,
    RoomEvent,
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
    timer,
)
from failover.rooms.local import LocalRoom
from failover.rooms.opening import create_room, join_room, list_rooms, open_room, resume_room
from failover.rooms.reply import Reply
from failover.rooms.room import Room
from failover.rooms.saved import SavedRoom, saved_rooms

__all__ = [
    "Action",
    "EventsMissed",
    "Game",
    "GameContext",
    "GameEvent",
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
    "ReachChanged",
    "Reply",
    "Resumed",
    "Room",
    "RoomClosed",
    "RoomEvent",
    "RoomHost",
    "SavedRoom",
    "Split",
    "SplitEnded",
    "StateChanged",
    "action",
    "create_room",
    "join_room",
    "list_rooms",
    "lobby_move",
    "move",
    "open_room",
    "resume_room",
    "saved_rooms",
    "timer",
]
