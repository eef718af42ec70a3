"""Runs commands against a room's state machine without a cluster."""

from dataclasses import replace

from failover import Context, Epoch
from failover.rooms.game import RoomRandom
from failover.rooms.host.referee import Referee
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.answers import parse_answer_untrusted
from failover.rooms.protocol.changes import encode_change, encode_room
from failover.rooms.protocol.commands import parse_command_untrusted
from failover.rooms.protocol.versions import PROTOCOL_VERSION
from failover.rooms.rules.migration import migrated
from failover.rooms.rules.schema import schema_of
from failover.worlds.annotated.conversion import encode

EPOCH = Epoch(bytes(16), 1)


class Driver:
    """Plays the host, which computes each change, and a member, which applies it."""

    def __init__(self, game, names=("Ada", "Ben"), *, starts=True, is_legacy=False):
        self.schema, self.is_legacy = schema_of(game), is_legacy
        self.machine, self.index, self.time = RoomMachine(self.schema), 0, 0.0
        self.referee = Referee(self.schema)
        self._written = b""
        self.members(*names)
        if starts:
            self.apply(["start"])

    @property
    def room(self):
        return self.machine.room

    @property
    def state(self):
        return self.schema.load(self.room)

    def change(self, command, sender=b"Ada"):
        """Return the log entries for a command, without applying them."""
        data = command if isinstance(command, bytes) else encode(command)
        if self.is_legacy:
            return [data]
        random = RoomRandom(EPOCH, self.index + 1, self.time)
        before = migrated(self.schema, self.room)
        if before.game == self._written:  # a host keeps its objects only for the same bytes object
            before = replace(before, game=self._written)
        room, answer = self.referee.run(before, parse_command_untrusted(data), sender, self.time, random)
        self._written = room.game
        base = None if self.room.is_legacy else self.room.revision
        return encode_change(base, self.machine.view().encoded, encode_room(room), answer.encode())

    def commit(self, entry, sender=None):
        self.index += 1
        version = 1 if self.is_legacy else PROTOCOL_VERSION
        return self.machine.apply(entry, Context(self.index, EPOCH, sender, self.time, version))

    def apply(self, command, sender=b"Ada"):
        """Run and apply a command, and return its error message, if any."""
        replies = [self.commit(entry, sender) for entry in self.change(command, sender)]
        return parse_answer_untrusted(replies[-1]).outcome.error

    def members(self, *names, away=()):
        self.apply(["members", [(name.encode(), name, name not in away) for name in names]], None)

    def move(self, name, **arguments):
        return self.apply(["move", self.room.match, name, encode(arguments)])
