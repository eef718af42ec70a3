"""Autoplay: plays a window's seat with the headless player's logic, for the showcase and tests.

Autoplay runs in the member's thread, so drawing never delays it. The outages in its journal therefore match those
that a headless player would record.
"""

from __future__ import annotations

import failover
from demo_game.play.journal import Journal
from demo_game.play.player import Player, play


async def play_seat(member: failover.Member, player: Player, journal: Journal) -> None:
    """Play until the member closes, including joining, revealing nonces and rematches. Pass to
    `MemberThread.run`.
    """
    await member.read_barrier()  # catch up, so that a returning player does not act on an empty table
    await play(member, player, journal)
