"""Autoplay: makes the moves for a window's player, in the showcase and in tests.

Autoplay uses the same logic as a headless player. It runs in the member's thread, so drawing never delays it. This
matters because autoplay also records how long each outage lasts, and drawing must not inflate those times.
"""

from __future__ import annotations

import failover
from demo_game.play.journal import Journal
from demo_game.play.player import Player, play


async def play_seat(member: failover.Member, player: Player, journal: Journal) -> None:
    """Play automatically until the member closes. Pass this function to `MemberThread.run`.

    The automatic player also takes a seat, contributes to the random seed for the dice, and starts rematches.
    """
    # Catch up with the log first, so that a returning player does not act on an empty game state.
    await member.read_barrier()
    await play(member, player, journal)
