"""Explains the refusal of a host that has release 0.2.0.

A member announces the range from its `Game.version` to its protocol's cluster version. Such a host takes that for
a range of game versions. It admits a joiner whose game is older, and refuses one whose game is newer with a
sentence that would make no sense to the player.
"""

import re

from failover.rooms.protocol.versions import NEWEST_VERSION

_REFUSAL = re.compile(rf"uses rules version (\d+), .* to {NEWEST_VERSION}")
"""That release sends nothing but this text, which is as frozen as the rest of its protocol. Later hosts answer
from `RoomMachine.refuse_joiner`, so the library's own wording is free to change.
"""


def refused_game_version(error: BaseException) -> int | None:
    """Return the room's `Game.version` if `error` holds that refusal, or else None."""
    found = _REFUSAL.search(str(error))
    if found is None:
        return None
    return int(found[1])
