"""Programs that poll a `Hosting` in virtual time, and check the order of its events."""

import trio

from failover import BecomeHost, HostChanged, StopHost
from failover.hosting import open_hosting
from tests.integration.rooms.support.players import Party
from tests.support.waiting import until

GAME_ID = "org.example.arena"
FRAME_S = 0.05


class Program:
    """Keeps its world in memory while it is the host."""

    def __init__(self, laptop):
        self.laptop = laptop
        self.hosting = laptop.room
        self.address = laptop.transport.address
        self.events = []
        self.epoch = None
        self.world = None
        self.is_polling = True
        self.start_server = self.load

    def load(self):
        self.world = self.hosting.load()

    def save(self, world):
        self.world = world
        return self.hosting.save(world, self.epoch)

    def poll(self):
        for event in self.hosting.poll():
            self.events.append(event)
            if isinstance(event, BecomeHost):
                assert self.epoch is None
                self.epoch = event.epoch
                self.start_server()
            elif isinstance(event, StopHost):
                assert event.epoch == self.epoch
                self.epoch = self.world = None
            elif isinstance(event, HostChanged):
                assert self.hosting.host_address is not None
                assert self.epoch == (event.epoch if event.name == self.hosting.name else None)

    def seen(self, *kinds):
        return [each for each in self.events if isinstance(each, kinds)]

    def choice(self, name):
        return self.hosting.prompt and self.hosting.prompt.find(name)

    async def run(self):
        while not self.hosting.is_closed:
            if self.is_polling:
                self.poll()
            await trio.sleep(FRAME_S)


class Arena:
    def __init__(self, nursery):
        self.party = Party(nursery, open_hosting)
        self.air = self.party.air

    async def open(self, name, code=None, **options):
        program = Program(await self.party.open(GAME_ID, name, code, **options))
        self.party.nursery.start_soon(program.run)
        return program

    async def gather(self, count, **options):
        """Return the programs of a new game, of which the first is the host."""
        programs = [await self.open("Ada", **options)]
        for name in ("Ben", "Cyn", "Dev")[: count - 1]:
            programs.append(await self.open(name, programs[0].hosting.code, **options))
        await trio.sleep(3)  # the members become voters
        return programs

    def cut_path(self, first, second):
        self.air.blocked.add(frozenset((first.address, second.address)))


async def host_among(*programs, seconds=20):
    return await until(lambda: next((each for each in programs if each.epoch), None), seconds)
