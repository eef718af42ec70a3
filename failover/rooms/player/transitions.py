"""Derives a player's events by comparing two states, so that a player who skips states still gets them."""

from collections.abc import Container, Iterator

from failover.rooms.events import MoveRejected, PhaseChanged, PlayerChanged, RoomEvent
from failover.rooms.game import NO_SEAT, Player
from failover.rooms.protocol.state import RoomState


def events_between(
    before: RoomState, after: RoomState, me: bytes, kicked: Container[bytes]
) -> Iterator[RoomEvent]:
    """Yield the player and phase events that lead from one state to a later one."""
    receiver = after.find(me)
    old = _others(before, me)
    new = _others(after, me)
    arrivals = {(each.seat, each.name): each.id for each in new.values() if each.id not in old}
    for player in [each for each in old.values() if each.id not in new]:
        new_id = arrivals.get((player.seat, player.name))
        if new_id is None or player.is_connected:
            yield _player_changed("left", player, receiver, "was removed" if player.id in kicked else "")
        else:  # the player has got the seat back with a new member; see `salvage`
            old[new_id] = player
    for player in new.values():
        if player.id not in old and before.revision:  # the first state is not news
            yield _player_changed("joined", player, receiver)
        if player.is_connected != (player.id not in old or old[player.id].is_connected):
            change = "reconnected" if player.is_connected else "disconnected"
            yield _player_changed(change, player, receiver, is_earlier=not before.revision)
    is_new_match = after.match != before.match
    if is_new_match and before.phase == "playing":
        yield PhaseChanged("over")
    if is_new_match and before.revision:
        yield PhaseChanged("playing")
    elif is_new_match:  # this player has just opened the room
        text = "The match is in progress." if after.phase == "playing" else "A match started before you arrived."
        yield PhaseChanged("playing")._with_text(text)
    if me in after.refusals and (is_new_match or me not in before.refusals):
        yield MoveRejected("on_join", after.refusals[me])
    if after.start_refusal not in ("", before.start_refusal):
        yield MoveRejected("ready", after.start_refusal)
    if after.phase == "over" and (is_new_match or before.phase != "over"):
        yield PhaseChanged("over")


def _player_changed(
    change: str, player: Player, receiver: Player | None, verb: str = "", *, is_earlier: bool = False
) -> PlayerChanged:
    event = PlayerChanged(change, player.name, None if player.seat == NO_SEAT else player.seat)
    if is_earlier:
        object.__setattr__(event, "_is_earlier", True)
    is_namesake = receiver is not None and receiver.name.casefold() == player.name.casefold()
    subject = f"Another player named {player.name}" if is_namesake else player.name
    return event._with_text(f"{subject} {verb or change}.")


def _others(room: RoomState, me: bytes) -> dict[bytes, Player]:
    everyone = (*room.players, *room.spectators)
    return {each.id: each for each in everyone if not each.has_left and each.id != me}
