"""Runs the steps of a transcript with ticks and live values."""

from unittest import mock

from failover.rooms.game import RoomRandom
from failover.rooms.host.referee import Referee
from failover.rooms.host.ticker import Ticker
from failover.rooms.protocol.changes import encode_change, encode_room
from failover.rooms.protocol.commands import parse_command_untrusted
from failover.rooms.protocol.play import record_of
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.migration import migrated
from failover.rooms.rules.schema import Schema
from failover.worlds.annotated.conversion import encode
from failover.worlds.catalog.catalog import Catalog
from tests.tools.room_transcripts.steps import STEP_S, Step, fingerprint


class LoopHost:
    def __init__(self, game, epoch):
        # The real digest depends on the Python version, and on whether modules such as numpy have been imported.
        with mock.patch.object(Catalog, "digest", return_value="0" * 16):
            self.schema = Schema(game)
        self.live = {}
        self.referee = Referee(self.schema, lambda name, error: None, live=lambda: self.live)
        self.epoch = epoch
        self.ticker = Ticker(self.schema)
        self.room = migrated(self.schema, RoomState())
        self.encoded = b""

    def run(self, index, name, data):
        before = self.room
        self.live = {each.id: encode(index // 7 + each.seat) for each in before.players}
        command = parse_command_untrusted(data)
        random = RoomRandom(self.epoch, index)
        sender = name and name.encode()
        self.room, answer = self.referee.run(before, command, sender, index * STEP_S, random, ticker=self.ticker)
        self.ticker.follow(self.room)

        reply = answer.encode()
        encoded = encode_room(self.room)
        entries = encode_change(before.revision, self.encoded, encoded, reply, record_of(command, answer))
        self.encoded = encoded
        return Step(name, data.hex(), fingerprint(reply), fingerprint(*entries))
