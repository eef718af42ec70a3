"""Lets any player replace the server, for the faults that the library cannot detect or has given up on.

A request names the term of the host that the player was waiting for, so the requests of several players cause one
restart. That host resigns, which cannot lose a confirmed save. Every computer that has given up on its server
script also takes the request as a reason to try again.
"""

from typing import NamedTuple

import trio

from failover.hosting.availability import STEP_S
from failover.hosting.locator import Locator
from failover.rooms import InvalidMove
from failover.rooms.own_server import ServerLink

TIMEOUT_S = 10.0
"""This allows for a last save and a host migration on a poor link."""


class Offer(NamedTuple):
    """The wording of the choice that calls `Hosting.restart_server`."""

    label: str
    loss: str


RESTART = Offer("Restart the server", "Every player loses whatever the server has not saved.")
TRY_AGAIN = Offer("Try again", "")


async def request_restart(link: ServerLink, locator: Locator) -> None:
    """Repeat the request until there is a new host, or raise InvalidMove."""
    host = locator.host
    if link.ending:
        raise InvalidMove("The game has ended.")
    if host is None or link.is_paused:
        raise InvalidMove("The game has no host now, so there is no server to restart.")
    with trio.move_on_after(TIMEOUT_S):
        while locator.host is not None and locator.host.epoch == host.epoch:
            link.request_restart(host.epoch.term)
            await trio.sleep(STEP_S)
        return
    raise InvalidMove(
        f"{host.name}'s computer has not restarted the server. It may be poorly connected, or have an older game."
    )
