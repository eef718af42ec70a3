"""A carried connection's bytes arrive once and in order, or it closes. Only the network is simulated."""

import random
import socket
from contextlib import ExitStack, suppress

import pytest
import trio
import trio.testing
from hypothesis import given, settings
from hypothesis import strategies as st

from failover.hosting.carrier import packets
from failover.hosting.carrier.packets import Frame, Kind
from failover.hosting.carrier.pipe import CREDIT_WINDOW, Pipe
from failover.hosting.carrier.tunnel import DIRECT_BYTES_PER_S, SILENCE_MAX_S, RemoteTunnel
from failover.hosting.loopback import READ_SIZE
from failover.net.transfers.congestion import Drains
from tests.support.tiers import examples

pytestmark = pytest.mark.only_on("linux", reason="only a Unix socket is readable as soon as it has been written")


class Connection(ExitStack):
    """Joins two programs' sockets through a tunnel."""

    def __init__(self, nursery, rng, loss=0.0, duplication=0.0, jitter_s=0.0, bytes_per_s=DIRECT_BYTES_PER_S):
        super().__init__()
        self.loss = loss
        self.tunnels = []
        self.programs = []

        async def deliver(receiver, body):
            await trio.sleep(0.001 + jitter_s * rng.random())
            self.tunnels[receiver].on_packet_untrusted(packets.parse_untrusted(body))

        def send(receiver, sent):
            for packet in sent:
                for _ in range((rng.random() >= self.loss) + (rng.random() < duplication)):
                    nursery.start_soon(deliver, receiver, packets.encode(packet))

        async def carry(tunnel, pipe, sock):
            with sock, tunnel.using(pipe):
                await pipe.run(sock)

        async def step(tunnel):
            while not tunnel.is_closed:
                await trio.sleep(0.25)
                tunnel.step(0.25, is_relayed=False, sharers=DIRECT_BYTES_PER_S // bytes_per_s)

        for peer in (1, 0):
            tunnel = RemoteTunnel(9, peer, send, Drains())
            ours, theirs = map(self.enter_context, socket.socketpair())
            ours.setblocking(False)
            self.tunnels.append(tunnel)
            self.programs.append(self.enter_context(trio.socket.from_stdlib_socket(theirs)))
            nursery.start_soon(tunnel.run)
            nursery.start_soon(step, tunnel)
            nursery.start_soon(carry, tunnel, tunnel.add_pipe(1), ours)


def run(scenario, seed=0, **faults):
    async def main():
        with trio.fail_after(3_600):
            async with trio.open_nursery() as nursery:
                connection = stack.enter_context(Connection(nursery, random.Random(seed), **faults))
                await scenario(connection)
                connection.loss = 1
                nursery.cancel_scope.cancel()

    with ExitStack() as stack:
        trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


async def write(sock, chunks):
    with suppress(OSError):
        for chunk in chunks:
            rest = chunk
            while rest:
                rest = rest[await sock.send(rest) :]
        sock.shutdown(socket.SHUT_WR)


async def read(sock, received, pause_s=0.0):
    with suppress(ConnectionResetError):
        while data := await sock.recv(20_000):
            received += data
            await trio.sleep(pause_s)


@settings(max_examples=examples(40))
@given(
    sizes=st.lists(st.lists(st.sampled_from([1, 999, 70_000, 250_000]), max_size=3), min_size=2, max_size=2),
    loss=st.sampled_from([0, 0.1]),
    duplication=st.sampled_from([0, 0.3]),
    jitter_s=st.sampled_from([0, 0.05]),
    reader_pause_s=st.sampled_from([0, 0.5]),
    cut_after_s=st.sampled_from([None, None, 0.02, 0.5]),
    seed=st.integers(0, 2**32),
)
def test_both_directions_arrive_intact_or_the_connection_closes(
    sizes, loss, duplication, jitter_s, reader_pause_s, cut_after_s, seed
):
    rng = random.Random(seed)
    sent = [[rng.randbytes(size) for size in each] for each in sizes]
    received = [bytearray(), bytearray()]

    async def scenario(connection):
        async with trio.open_nursery() as nursery:
            for side, sock in enumerate(connection.programs):
                nursery.start_soon(write, sock, sent[side])
                nursery.start_soon(read, sock, received[1 - side], reader_pause_s)
            if cut_after_s is not None:
                await trio.sleep(cut_after_s)
                connection.loss = 1
        await trio.sleep(2 * SILENCE_MAX_S)
        assert [each.pipes for each in connection.tunnels] == [{}, {}]

    run(scenario, seed, loss=loss, duplication=duplication if cut_after_s is None else 0, jitter_s=jitter_s)
    for chunks, data in zip(sent, received, strict=True):
        assert b"".join(chunks).startswith(data)
        assert cut_after_s is not None or len(data) == sum(map(len, chunks))


def test_a_reader_that_has_stopped_blocks_its_sender():
    async def scenario(connection):
        sent = 0
        with trio.move_on_after(60):
            while sent < 10_000_000:
                sent += await connection.programs[0].send(bytes(50_000))
        assert sent < 1_000_000
        assert sum(map(len, connection.tunnels[1].pipes[1]._backlog)) <= CREDIT_WINDOW + READ_SIZE

    run(scenario)


def test_each_read_arrives_whole_despite_loss():
    async def scenario(connection):
        for _ in range(20):
            await connection.programs[0].send(bytes(9_000))
            assert len(await connection.programs[1].recv(20_000)) == 9_000

    run(scenario, loss=0.2, jitter_s=0.02)


def test_a_stall_closes_the_connection_only_after_fifteen_seconds():
    async def scenario(connection):
        client, server = connection.programs
        connection.loss = 1
        await client.send(b"move")
        await trio.sleep(13)
        connection.loss = 0
        assert await server.recv(10) == b"move"
        connection.loss = 1
        with trio.fail_after(16):
            assert await server.recv(10) == b""

    run(scenario)


def test_a_sender_learns_that_the_reader_has_closed():
    async def scenario(connection):
        client, server = connection.programs
        await client.send(b"goodbye")
        client.close()
        assert await server.recv(10) == b"goodbye"
        with pytest.raises(BrokenPipeError), trio.fail_after(10):
            while True:
                await server.send(b"state")
                await trio.sleep(0.01)

    run(scenario)


def test_only_a_link_that_is_the_limit_is_reported_as_slow():
    async def scenario(connection):
        client, server = connection.programs
        async with trio.open_nursery() as nursery:
            nursery.start_soon(read, client, bytearray())
            for size, is_slow in ((100, False), (20_000, True), (100, False)):
                with trio.move_on_after(30):
                    while True:
                        await server.send(bytes(size))
                        await trio.sleep(0.05)
                assert [each.is_slow for each in connection.tunnels] == [is_slow, is_slow]
            nursery.cancel_scope.cancel()

    run(scenario, jitter_s=0.05, loss=0.15)


def test_a_link_that_is_mostly_busy_but_keeps_up_is_not_reported_as_slow():
    async def scenario(connection):
        client, server = connection.programs
        async with trio.open_nursery() as nursery:
            nursery.start_soon(read, client, bytearray())
            for _ in range(20):
                await server.send(bytes(90_000))
                await trio.sleep(1.1)
                assert not any(each.is_slow for each in connection.tunnels)
            nursery.cancel_scope.cancel()

    run(scenario, bytes_per_s=100_000)


@pytest.mark.virtual_time
async def test_a_peer_that_ignores_flow_control_is_disconnected():
    pipe = Pipe(1, lambda frame: None)
    for _ in range(200):
        pipe.on_frame_untrusted(Frame(Kind.PART, 1, bytes(1_000)))
    assert pipe.scope.cancel_called
