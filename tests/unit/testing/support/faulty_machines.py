"""State machines for testing `check_deterministic`, most with one injected bug. Worker processes import them."""

import hashlib
import json
import time


class Words:
    """A correct state machine that counts words and replies with the new count."""

    def __init__(self):
        self.words: dict[str, int] = {}

    def apply(self, command, context):
        word = command.decode("utf-8", "replace")
        self.words[word] = self.words.get(word, 0) + 1
        return b"%d" % self.words[word]

    def view(self):
        return None

    def snapshot(self):
        words = dict(self.words)
        return iter([json.dumps([word, count]).encode() + b"\n" for word, count in words.items()])

    def restore(self, chunks):
        self.words = dict(json.loads(line) for line in b"".join(chunks).splitlines())

    def digest(self):
        return hashlib.sha256(json.dumps(self.words).encode()).digest()


class SecondEdition(Words):
    """A correct, versioned state machine. `apply` asserts that it has been migrated to the newest version."""

    version, oldest_version = 3, 1

    def migrate(self, version):
        self.words[f"edition {version}"] = 0

    def apply(self, command, context):
        assert self.words["edition 3"] == 0 and context.version == 3
        return super().apply(command, context)


class GoesThroughASet(Words):
    """Replies in the iteration order of a set."""

    def apply(self, command, context):
        super().apply(command, context)
        return ",".join(set(self.words)).encode()


class Hashes(Words):
    def apply(self, command, context):
        self.words["hash"] = hash(command) % 1_000
        return super().apply(command, context)


class LooksAtAddresses(Words):
    """Replies with a memory address."""

    def apply(self, command, context):
        return b"%d" % id(command)


class LooksAtTheClock(Words):
    def apply(self, command, context):
        self.words["time"] = time.time_ns()
        return super().apply(command, context)


class ForgetsInSnapshots(Words):
    def snapshot(self):
        return iter(list(super().snapshot())[:10])


class ForgetsWhatNoDigestShows(Words):
    """Has a counter that is missing from both the snapshot and the digest."""

    def __init__(self):
        super().__init__()
        self.told = 0

    def apply(self, command, context):
        self.told += 1
        super().apply(command, context)
        return b"%d" % self.told


class AddsInRestore(Words):
    def restore(self, chunks):
        super().restore(chunks)
        self.words["more"] = 1


class ThawsInSnapshots(Words):
    """Reads the live state while its snapshot is being consumed, instead of freezing a copy."""

    def snapshot(self):
        for word in list(self.words):
            yield json.dumps([word, self.words[word]]).encode() + b"\n"


class Raises(Words):
    def apply(self, command, context):
        if len(self.words) == 5:
            raise ValueError("five are enough")
        return super().apply(command, context)


class RepliesText(Words):
    def apply(self, command, context):
        return "text"


class HasALongDigest(Words):
    def digest(self):
        return bytes(33)


class RaisesInSnapshots(Words):
    def snapshot(self):
        yield b"{}"
        raise OSError("no")


class PiecesOfText(Words):
    """Yields strings instead of bytes as snapshot chunks."""

    def snapshot(self):
        return iter(["text"])


class RaisesInRestore(Words):
    def restore(self, chunks):
        raise OSError("no")


class Slow(Words):
    def snapshot(self):
        until = time.thread_time() + 0.05
        while time.thread_time() < until:
            pass
        yield from super().snapshot()


class Dies(Words):
    def apply(self, command, context):
        raise SystemExit(3)


class Counts:
    """Echoes each command's context in its reply."""

    def __init__(self):
        self.seen = 0

    def apply(self, command, context):
        self.seen += 1
        sender = "host" if context.sender is None else context.sender.hex()[:8]
        return f"{self.seen} {context.index} {context.epoch.term} {sender} {context.time:.3f}".encode()

    def view(self):
        return self.seen

    def snapshot(self):
        return iter([b"%d" % self.seen])

    def restore(self, chunks):
        self.seen = int(b"".join(chunks))

    def digest(self):
        return b"%8d" % self.seen


def configured():
    """Create a state machine, like a factory function for a class that takes options."""
    return Counts()
