"""Autoplay: plays a window's seat automatically, for the showcase and for tests.

Autoplay uses the same logic as a player without a window. It runs in the member's thread, so drawing never delays
it, and the outage durations that it records in the journal are not inflated by the user interface.
"""

from __future__ import annotations

import failover
from demo_game.play.journal import Journal
from demo_game.play.player import Player, play


async def play_seat(member: failover.Member, player: Player, journal: Journal) -> None:
    """Play automatically until the member closes. Pass this function to `MemberThread.run`.

    Besides making moves, it takes a seat, helps to seed the dice and starts rematches.
    """
    # Catch up with the log first, so that a returning player does not act on an empty game state.
    await member.read_barrier()
    await play(member, player, journal)
