"""Links with limited bandwidth, in virtual time."""

import trio

HEADERS_SIZE = 42


class Router:
    """Forwards datagrams at a fixed rate, and drops those that would wait for longer than `queue_s`."""

    def __init__(self, nursery, forward, mbit, queue_s=0.2, delay_s=0.0):
        self.mbit = mbit
        self.delay_s = delay_s
        self._queue_s = queue_s
        self._free_at = 0.0
        self._queue, waiting = trio.open_memory_channel(float("inf"))
        nursery.start_soon(self._run, waiting, forward)

    def put(self, data, address):
        now = trio.current_time()
        if self._free_at - now <= self._queue_s:
            self._free_at = max(now, self._free_at) + 8 * (len(data) + HEADERS_SIZE) / (self.mbit * 1e6)
            self._queue.send_nowait((self._free_at + self.delay_s, data, address))

    async def _run(self, waiting, forward):
        async for due, data, address in waiting:
            await trio.sleep_until(due)
            forward(data, address)


def limit_upload(party, laptop, mbit, **options):
    carry = party.air.carry
    address = laptop.transport.address
    router = Router(party.nursery, lambda data, target: carry(data, address, target), mbit, **options)

    def route(data, source, target):
        if source == address:
            router.put(data, target)
        else:
            carry(data, source, target)

    party.air.carry = route
    return router


def limit_download(party, laptop, mbit, **options):
    arrive = laptop.transport.arrive
    router = Router(party.nursery, lambda data, source: arrive(trio.current_time(), data, source), mbit, **options)
    laptop.transport.arrive = lambda _, data, source: router.put(data, source)
    return router
