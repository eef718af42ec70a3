"""Finds the saved game to which a ticket leads, so that its player returns to the seat."""

from collections.abc import Iterable
from contextlib import closing, suppress
from pathlib import Path

from demo_game.play.home_folder import STORAGE, has_game
from failover import FailoverError, SqliteStorage
from failover.net.tickets import Ticket


def find_folder(ticket: str, folders: Iterable[Path]) -> Path | None:
    """Return the data folder that holds the ticket's game, unless it is in use. A short code matches none."""
    for folder in filter(has_game, folders):
        with suppress(FailoverError):
            cluster = Ticket.parse(ticket).cluster
            with closing(SqliteStorage(folder / STORAGE)) as storage:
                identity = storage.identity()
            if identity is not None and identity.cluster == cluster:
                return folder
    return None
