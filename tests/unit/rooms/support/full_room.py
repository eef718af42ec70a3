"""A room in which the rarely used fields have values."""

from dataclasses import replace

from failover.rooms.protocol.clock import GameClock
from failover.rooms.protocol.released import public_id_for
from failover.rooms.protocol.state import Claim, FormerPhone, Guest, ScriptState


def with_later_fields(room):
    return replace(
        room,
        banned=("Eve",),
        clock=GameClock(2.0, 1.0),
        inputs=(0, 7),
        away=(b"Gil",),
        expired=(b"Hal",),
        claims=(Claim(b"Gil", b"second token", 123),),
        former_phones=(FormerPhone(b"Gil", Guest(b"first token", "10.0.0.1", 1.0, 0)),),
        public_id=public_id_for(b"Ada"),
        constants=b"cards",
        branch=b"branch",
        input_revision=3,
        server_id=b"server",
        server_failure="It crashed.",
        unapproved={b"Eve": True},
        first_ids={b"Ada": b"first"},
        seniors=(b"Ada",),
        script=ScriptState(b"options", is_gathering=True, result="Ada wins.", undecided=(b"Ada",)),
        additions={"World.gold": 1},
    )
