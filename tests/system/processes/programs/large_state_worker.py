"""A worker with a large state. Each `fill N` command adds a mebibyte; other commands are only counted."""

import hashlib
import json
import random
import sys
from collections.abc import Iterable, Iterator
from typing import Any

import failover
from tests.system.processes.programs.worker import Worker, main

BLOCK = 65_536


class Bulky:
    """A state machine that holds blocks of hex digits and counts how often each command was applied."""

    def __init__(self) -> None:
        self.blocks: list[bytes] = []
        self.restores = 0
        self.counts: dict[str, int] = {}

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply a command, and reply with the number of times that it has been applied."""
        text = command.decode()
        if text.startswith("fill "):
            dice = random.Random(text)
            self.blocks += [dice.randbytes(BLOCK // 2).hex().encode() for _ in range(16)]
        self.counts[text] = self.counts.get(text, 0) + 1
        return b"%d" % self.counts[text]

    def view(self) -> int:
        """Return the number of blocks."""
        return len(self.blocks)

    def snapshot(self) -> Iterator[bytes]:
        """Return the counts as the first chunk, followed by one chunk per block."""
        head = json.dumps(self.counts).encode()
        return iter([len(head).to_bytes(4, "big") + head, *self.blocks])

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Consume one chunk at a time, as a state machine with a large state should."""
        self.restores += 1
        held, self.blocks, self.counts, head_size = bytearray(), [], {}, -1
        for chunk in chunks:
            held += chunk
            if head_size < 0 and len(held) >= 4:
                head_size = int.from_bytes(held[:4], "big")
            if not self.counts and len(held) >= 4 + head_size:
                self.counts = json.loads(held[4 : 4 + head_size])
                del held[: 4 + head_size]
            while self.counts and len(held) >= BLOCK:
                self.blocks.append(bytes(held[:BLOCK]))
                del held[:BLOCK]

    def digest(self) -> bytes:
        """Hash the counts and the number of blocks. Hashing the blocks themselves would be too slow."""
        return hashlib.sha256(f"{self.counts} {len(self.blocks)}".encode()).digest()


class BulkyWorker(Worker):
    """The test worker, with `Bulky` as its state machine."""

    def __init__(self, options: dict[str, Any]) -> None:
        super().__init__(options)
        self.machine = Bulky()  # type: ignore[assignment]

    async def do_restored(self) -> dict[str, Any]:
        """Report the number of restores, the number of blocks and the index of the last snapshot."""
        assert self.member is not None
        return {
            "restores": self.machine.restores,
            "blocks": len(self.machine.blocks),  # type: ignore[attr-defined]
            "snapshot": self.member.status().snapshot_index,
        }


if __name__ == "__main__":
    sys.exit(main(BulkyWorker))
