"""A terminal quiz built on asyncio. Type an answer and press Enter; the first correct answer scores a point.

python quiz.py ada              creates the game and prints a ticket
python quiz.py ben TICKET       joins the game
"""

import asyncio
import sys

import trio

import failover
from failover.machines import PLAIN, Rules

QUESTIONS = [
    ("What is 7 * 8?", "56"),
    ("Which planet is the largest?", "jupiter"),
    ("How many bits are in a byte?", "8"),
    ("What is the capital of Peru?", "lima"),
    ("Which metal is liquid at room temperature?", "mercury"),
]


class Quiz(Rules):
    """The replicated state, which survives a host migration: the current question and the scores."""

    def first_state(self):
        return {"number": 0, "points": {}}

    def play(self, state, move, context):
        match move:
            case ["answer", int(number), str(name), str(answer)]:
                if number != state["number"]:
                    return "too late"
                if answer.strip().lower() != QUESTIONS[number % len(QUESTIONS)][1]:
                    return "no"
                state["points"][name] = state["points"].get(name, 0) + 1
                state["number"] += 1
                return "right!"
            case ["give up", int(number)] if context.sender is None and number == state["number"]:
                state["number"] += 1
        return ""


async def serve(host):
    """Run the host's logic. This function uses trio because it runs in the member's background thread."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(skip_unanswered, host)
        async for request in host.requests():
            await request.propose()


async def skip_unanswered(host):
    """Skip to the next question after 30 seconds without a correct answer."""
    while True:
        number = host.state["number"]
        await trio.sleep(30)
        host.propose(PLAIN.encode(["give up", number]))


async def show(member):
    """Print each new question and each host migration."""
    shown = None
    while True:
        for event in member.poll():
            if isinstance(event, failover.HostChanged) and event.reason != "founded":
                print(f"({event.name} is now the host)", flush=True)
        state = member.state
        if state["number"] != shown:
            shown = state["number"]
            print(state["points"], QUESTIONS[shown % len(QUESTIONS)][0], flush=True)
        await asyncio.sleep(0.1)


async def main(name, ticket=None):
    options = {"serve": serve, "name": name, "ticket": ticket, "create": ticket is None}
    async with failover.start_member(Quiz(), **options) as member:
        if ticket is None:
            print("For the others:", await member.invite(uses=8), flush=True)
        display_task = asyncio.create_task(show(member))
        while line := await asyncio.to_thread(sys.stdin.readline):
            answer = ["answer", member.state["number"], name, line]
            print(PLAIN.decode(await member.request(PLAIN.encode(answer))), flush=True)
        display_task.cancel()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:3]))
