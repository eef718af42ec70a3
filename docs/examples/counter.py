import sys
from pathlib import Path

import trio

import failover


class Counter:
    """The state machine, replicated on every member."""

    def __init__(self) -> None:
        self.total = 0

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        self.total += 1  # must be deterministic for any command
        return b"%d" % self.total  # the reply to the member that sent the request

    def view(self) -> int:
        return self.total

    def snapshot(self):
        yield b"%d" % self.total

    def restore(self, chunks):
        self.total = int(b"".join(chunks))

    def digest(self) -> bytes:
        return self.total.to_bytes(16, "big")


async def main(storage: str, ticket: str | None = None) -> None:
    async with failover.open_member(
        Counter(), storage=storage, name=Path(storage).stem, ticket=ticket, create=ticket is None
    ) as member:
        if ticket is None:
            print(await member.invite(uses=8), flush=True)
        for _ in range(100):
            for event in member.poll():
                if isinstance(event, failover.HostChanged):
                    print(event.name, "hosts", flush=True)
            total = await member.request(b"one more")  # applied exactly once, even across a host migration
            print(total.decode(), flush=True)
            await trio.sleep(1)


if len(sys.argv) not in (2, 3) or sys.argv[1].startswith("failover1-"):
    sys.exit("Usage: python counter.py FILE [TICKET]")
try:
    trio.run(lambda: main(*sys.argv[1:]))
except (failover.FailoverError, KeyboardInterrupt) as error:  # such as a mistyped ticket
    sys.exit(str(error) or "Stopped.")
