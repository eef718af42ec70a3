"""Describes a game with its own server to the room, which supplies its seats, saves and recovery."""

from __future__ import annotations

from typing import Any

from failover import UsageError
from failover.rooms.game import Game, GameContext
from failover.state.application import APPLICATION_ID_SIZE_MAX, checked_application_id
from failover.worlds import is_entry

ID_SUFFIX = "+hosting"
"""Keeps the players and saves of an ordinary room with the same id apart, because its rules would run on them."""


class _HostedGame(Game[Any]):
    min_players = 1
    join_in_progress = True

    def setup(self, ctx: GameContext) -> None:
        """The first save starts the match, so this is never called."""


def game_class(game_id: str, **attributes: object) -> type[Game[Any]]:
    """Return a `Game` whose name and module make the room's error messages point to the program's call."""
    size_max = APPLICATION_ID_SIZE_MAX - len(ID_SUFFIX)
    if not isinstance(game_id, str) or not 0 < len(game_id) <= size_max:
        raise UsageError(
            f'game_id must have 1 to {size_max} characters, as in "org.example.arena", got {game_id!r:.120}'
        )
    attributes |= {"id": checked_application_id(game_id) + ID_SUFFIX, "__module__": "__main__"}
    return type("share_hosting", (_HostedGame,), attributes)


def check_world_arguments(state_types: object, migrate: object) -> None:
    """Raise UsageError unless these arguments have the right types."""
    if not isinstance(state_types, list | tuple) or (state_types and not any(map(is_entry, state_types))):
        raise UsageError(f"state_types must be a list of modules and classes, as in [model], got {state_types!r}")
    if migrate is not None and not callable(migrate):
        raise UsageError(f"migrate must be a function, got {migrate!r}")
