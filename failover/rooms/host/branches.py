"""Chooses the state from which a host of a streamed game continues. `protocol.streamed` explains branches."""

from hashlib import blake2s

from failover import Host
from failover.node.member_internals import HostInternals
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.streamed import StreamedStates
from failover.rooms.protocol.view import RoomView
from failover.worlds.annotated.conversion import encode


def adopt_streamed(host: Host[RoomView], states: StreamedStates) -> RoomState:
    """Return the newest state that is safe to continue from, and advance the cluster's time to it.

    The host must have applied its whole log.
    """
    view = host.state
    state = states.adoptable(view.room)
    if state is None:
        return view.room
    is_fork = view.generation != host.epoch.generation
    if is_fork and state.input_revision != view.room.input_revision:
        return view.room  # logging these ticks would count as play, which the player would be asked to give up
    HostInternals(host).advance_time(state.time)
    return state.adopted(view.room)


def new_branch(host: Host[RoomView]) -> bytes:
    """Return an unused `RoomState.branch`. A host commits an entry before it calls this again."""
    origin = encode([host.epoch.generation, host.epoch.term, host.state.index])
    return blake2s(origin, digest_size=8).digest()
