"""Runs `party_screen.py` with steps that end only when the players have moved, however slow the computer is.

A guest stays away for an hour, or for a second if the file `give_up` exists at the time of the disconnection. That
file is in the folder above the probe file's. PARTY_SEATS can lower the number of seats.
"""

import os
import runpy
import sys
from pathlib import Path

from demo_game.party import rules

HOUR_S = 3600
give_up = Path(sys.argv[1]).parents[1] / "give_up"


class AwayLimit:
    def __get__(self, instance, owner):
        return 1 if give_up.exists() else HOUR_S


rules.SillyQuestions.guest_away_s = AwayLimit()
rules.SillyQuestions.max_players = int(os.environ.get("PARTY_SEATS", rules.SillyQuestions.max_players))
rules.SECONDS.update(writing=HOUR_S, voting=HOUR_S)
if not os.environ.get("PARTY_PICTURES"):
    rules.SECONDS.update(reveal=1)
runpy.run_path(str(Path(__file__).with_name("party_screen.py")), run_name="__main__")
