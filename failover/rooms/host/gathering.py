"""The steps between the matches of a game with a server script; see `ScriptState`.

    open_game --> gathering --start--> a server runs --end_match--> gathering --start--> ...

Each step names its match, and has no effect on another one. A late or repeated step is therefore harmless.
"""

from dataclasses import replace

from failover.rooms.protocol.state import RoomState, ScriptState


def open_game(room: RoomState, options: bytes, *, has_lobby: bool) -> RoomState:
    """Return the room as a game with a server script."""
    return _with_script(room, ScriptState(options, is_gathering=has_lobby))


def end_match(room: RoomState, result: str) -> RoomState:
    """Return the room as it gathers for the next match. The caller clears the world in the same change.

    The room still names the server, so that the players receive its last messages.
    """
    assert room.script is not None
    undecided = tuple(each.id for each in room.people)
    script = replace(room.script, is_gathering=True, result=result, undecided=undecided)
    return _with_script(replace(room, match=room.match + 1, server_failure=""), script)


def play_again(room: RoomState, match: int, player_id: bytes) -> RoomState:
    """Return the room after a player has chosen to wait for a match."""
    if room.script is None or match != room.match or not room.is_undecided(player_id):
        return room
    undecided = tuple(each for each in room.script.undecided if each != player_id)
    return _with_script(room, replace(room.script, undecided=undecided))


def start(room: RoomState, match: int) -> RoomState:
    """Return the room after a match has started. It names no server, so no client can reach the previous one."""
    if room.script is None or match != room.match or not room.is_gathering:
        return room
    return _with_script(replace(room, server_id=b""), replace(room.script, is_gathering=False, undecided=()))


def start_if_full(room: RoomState, max_players: int) -> RoomState:
    """Like `start`, but only if every seat has a player who is waiting."""
    waiting = [each for each in room.players if each.is_connected and not room.is_undecided(each.id)]
    return start(room, room.match) if len(waiting) >= max_players else room


def _with_script(room: RoomState, script: ScriptState) -> RoomState:
    """The owner depends on who is waiting."""
    return replace(room, script=script).seated(room.players, room.spectators)
