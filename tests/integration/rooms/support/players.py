"""Several players' programs on an in-memory network, for tests of whole rooms in virtual time."""

import trio

import failover
from failover import PortInUse
from failover.rooms import GameEvent, open_room
from tests.integration.rooms.support.disks import Disk
from tests.support.memory_lan import MemoryLan
from tests.support.waiting import until
from tests.support.world import Air, AirTransport, virtual_surroundings
from tests.unit.rooms.support.games import Diary


class ReusableTransport(AirTransport):
    """A transport that survives `close`, because a room reopens its member after a fork."""

    has_wifi = True

    def close(self):
        pass

    @property
    def local_addresses(self):
        return (self.address if self.has_wifi else self.address._replace(ip="127.0.0.1"),)


class Laptop:
    """One player's program."""

    def __init__(self, air, at=None):
        self.air, self.transport = air, air.transport(at) if at else air.transport()
        self.room, self.events = None, []
        self.closing, self.closed = trio.Event(), trio.Event()
        self.lan_sockets = []
        self.disk = Disk()
        self.asleep_s = 0.0
        """Add to this to make the member's clock jump, as it does after sleep."""

    def seen(self, *kinds):
        self.events += self.room.poll()
        return [event for event in self.events if isinstance(event, kinds)]

    def emitted(self):
        return [event.value for event in self.seen(GameEvent)]

    async def until(self, condition):
        await until(lambda: (self.seen(), condition(self.room))[1], 60)

    async def close(self):
        self.closing.set()
        await self.closed.wait()

    def turn_wifi_off(self):
        self.transport.has_wifi = False
        self.air.cut.add(self.transport.address)

    def turn_wifi_on(self):
        self.transport.has_wifi = True
        self.air.cut.discard(self.transport.address)

    async def crash(self):
        self.air.lose(self.transport.address)
        for sockets in self.lan_sockets:
            sockets.close()
        await self.close()


class Party:
    def __init__(self, nursery, opener=open_room):
        self.opener = opener
        self.nursery, self.air, self.lan = nursery, Air(), MemoryLan()
        self.air.kind = ReusableTransport
        self.laptops = []

    async def open(self, game, name, code=None, *, has_lan=True, at=None, **options):
        laptop = Laptop(self.air, at)

        def open_lan(bind, *, hears_calls):
            if not has_lan and hears_calls:
                raise PortInUse("the port is taken")
            laptop.lan_sockets.append(self.lan.open(bind, hears_calls=hears_calls))
            return laptop.lan_sockets[-1]

        async def run(task_status):
            network = {
                "transport": laptop.transport,
                "surroundings": virtual_surroundings(
                    open_lan_sockets=open_lan,
                    clock=lambda: trio.current_time() + laptop.asleep_s,
                    open_writer=laptop.disk.open_writer,
                ),
            }
            async with self.opener(game, code=code, name=name, **network, **options) as laptop.room:
                task_status.started()
                await laptop.closing.wait()
            laptop.closed.set()

        await self.nursery.start(run)
        self.laptops.append(laptop)
        return laptop

    async def lobby(self, game=Diary, names=("Ada", "Ben", "Cyn"), **options):
        first = await self.open(game, names[0], **options)
        laptops = [first, *[await self.open(game, name, first.room.code) for name in names[1:]]]
        await trio.sleep(2)  # the members become voters
        return laptops

    async def match(self, game=Diary, names=("Ada", "Ben", "Cyn")):
        laptops = await self.lobby(game, names)
        await laptops[0].room.start()
        for laptop in laptops:
            await laptop.until(lambda room: room.phase == "playing")
        return laptops

    async def titles(self, game):
        surroundings = virtual_surroundings(open_lan_sockets=self.lan.open)
        return [
            each.title for each in await failover.listed_games(application_id=game.id, surroundings=surroundings)
        ]
