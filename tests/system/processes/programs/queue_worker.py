"""A consumer of a replicated queue, whose member runs in a background thread.

It prints a ticket if it created the queue, then `ready`, and runs until it is killed. For each job it writes `got`
to its journal, works briefly, and then writes `done` if the queue accepted the acknowledgment or `not held` if
not.
"""

import sys
import time

from failover.machines import NotHeld, start_queue
from tests.system.support.parentage import die_with_parent

WORK_S = 0.02


def main() -> None:
    """Consume jobs. The arguments are STORAGE, JOURNAL, and a ticket, `found` (create) or `again` (resume)."""
    storage, journal, ticket = sys.argv[1:]
    die_with_parent()
    options = {"found": {"create": True}, "again": {}}.get(ticket, {"ticket": ticket})
    with (
        start_queue(storage=storage, bind="127.0.0.1", hold_s=1.0, **options) as queue,
        open(journal, "a", encoding="utf-8", buffering=1) as notes,
    ):
        if ticket == "found":
            print(queue.member.invite(uses=8).result(20), flush=True)
        print("ready", flush=True)
        while True:
            item = queue.get("jobs").result()
            notes.write(f"got {item.value}\n")
            time.sleep(WORK_S)
            try:
                queue.done(item).result()
            except NotHeld:
                notes.write(f"not held {item.value}\n")
            else:
                notes.write(f"done {item.value}\n")


if __name__ == "__main__":
    main()
