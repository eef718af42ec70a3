"""`StateStreamer`, the task that keeps a game up to date with its sidecar's member."""

from types import SimpleNamespace

import failover
from failover.sidecar.game import Game
from failover.sidecar.session import Session
from failover.sidecar.state_streamer import StateStreamer


async def test_a_member_that_stops_during_the_first_read_does_not_end_the_sidecar():
    """A second exception alongside `Superseded` would terminate the process instead of letting it rejoin."""

    async def read_barrier():
        raise failover.Closed("this member has stopped")

    session = SimpleNamespace(
        member=SimpleNamespace(read_barrier=read_barrier), machine=SimpleNamespace(game=None)
    )
    follower = StateStreamer(session, game=Game(None, b""))
    await follower._wait_until_current()
    assert not follower._is_current


def test_a_game_that_connects_late_learns_of_a_split_and_of_discarded_moves(monkeypatch):
    monkeypatch.setattr("failover.sidecar.session.dictionary_of", lambda member: None)
    session = Session(member=None, machine=None, nursery=None)
    rejoined = {"type": "rejoined", "kept_entries": 1}
    ada, ben = ({"type": "generation_met", "member": name, "is_split": True} for name in ("ada", "ben"))
    for message in (rejoined, {"type": "quorum_regained"}, ada, ben, ben | {"is_split": False}):
        session.queue_event(message)
    session.reset_events()
    assert list(session.events) == [rejoined, ada]
