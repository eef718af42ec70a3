"""Autoplay: plays the game automatically in a window, for the showcase and for tests.

Autoplay chooses its moves with the same code as a player that runs without a window (`--headless`). It also
measures how long each outage lasts. Autoplay runs in the member's thread, so that slow drawing in the window's
thread cannot inflate those measurements.
"""

from __future__ import annotations

import failover
from demo_game.play.journal import Journal
from demo_game.play.player import Player, play


async def play_seat(member: failover.Member, player: Player, journal: Journal) -> None:
    """Play automatically until the member closes. Pass this function to `MemberThread.run`.

    Besides making moves, this function takes a seat and starts rematches. It also sends the player's share of the
    random seed from which the dice are rolled.
    """
    # Catch up with the log first, so that a returning player does not act on an empty game state.
    await member.read_barrier()
    await play(member, player, journal)
