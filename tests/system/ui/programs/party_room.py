"""Runs a screen of the party game without its window, in any release, and writes its state to a probe file.

python party_room.py PROBE_FILE NAME GUEST_PORT [TICKET | resume]
"""

import json
import sys
from pathlib import Path

from demo_game.party.rules import SillyQuestions
from failover.rooms import create_room, join_room, resume_room, saved_rooms

probe = Path(sys.argv[1])
name = sys.argv[2]
options = {"bind": "127.0.0.1", "guest_bind": "127.0.0.1", "guest_port": int(sys.argv[3]), "plays": False}
match sys.argv[4:]:
    case []:
        room = create_room(SillyQuestions, name=name, **options)
    case ["resume"]:
        room = resume_room(SillyQuestions, saved_rooms(SillyQuestions)[0], **options)
    case [ticket]:
        room = join_room(SillyQuestions, ticket, name=name, **options)

while True:
    room.poll(0.1)
    facts = {
        "url": room.url,
        "ticket": room.ticket,
        "is_host": room.is_host,
        "survives_crash": room.survives_crash,
        "step": room.view and room.view.step,
    }
    probe.with_suffix(".part").write_text(json.dumps(facts), encoding="utf-8")
    probe.with_suffix(".part").replace(probe)
