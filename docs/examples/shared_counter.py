"""A counter in a replicated dictionary.

python shared_counter.py a.db           creates a cluster and prints a ticket, or resumes from the file
python shared_counter.py b.db TICKET    joins the cluster
"""

import sys
from pathlib import Path

import trio

import failover
from failover.machines import open_dictionary


def increment(state):  # state is a dictionary that all members share
    state["total"] = state.get("total", 0) + 1
    return state["total"]


async def main(storage, ticket=None):
    async with open_dictionary(storage=storage, name=Path(storage).stem, ticket=ticket, create=not ticket) as game:
        if not ticket:
            print(await game.member.invite(uses=8), flush=True)
        for _ in range(100):
            for event in game.member.poll():
                if isinstance(event, failover.HostChanged):
                    print(event.name, "hosts", flush=True)
            print(await game.update(increment), flush=True)  # applied once, even during a host migration
            await trio.sleep(1)


if len(sys.argv) not in (2, 3) or sys.argv[1].startswith("failover1-"):
    sys.exit("Usage: python shared_counter.py FILE [TICKET]")
try:
    trio.run(lambda: main(*sys.argv[1:]))
except (failover.FailoverError, KeyboardInterrupt) as error:  # such as a mistyped ticket
    sys.exit(str(error) or "Stopped.")
