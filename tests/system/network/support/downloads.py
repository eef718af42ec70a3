"""Foreign TCP traffic that competes with a game for a member's link."""

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

from tests.system.network.support.lan import Lan
from tests.system.network.support.namespaces import call_inside

SEGMENT_SIZE = 2_500_000
SEGMENTS_MAX = 200


@contextmanager
def downloading(lan: Lan, server: int, client: int, period_s: float = 0.0) -> Iterator[None]:
    """Send segments from one namespace to another: without a break, or one in each period, as a video does."""

    def send() -> None:
        began = time.monotonic()
        with suppress(OSError):
            for number in range(SEGMENTS_MAX):
                if stopped.wait(began + number * period_s - time.monotonic()):
                    return
                sender.sendall(bytes(SEGMENT_SIZE))

    def receive() -> None:
        with suppress(OSError):
            while not stopped.is_set() and receiver.recv(1 << 18, socket.MSG_WAITALL):
                pass

    stopped = threading.Event()
    with ExitStack() as stack:
        listen = partial(socket.create_server, (lan.addresses[server], 0))
        listener = stack.enter_context(call_inside(lan.namespaces[server], listen))
        use_cubic(listener)
        receiver = stack.enter_context(call_inside(lan.namespaces[client], socket.socket))
        receiver.connect(listener.getsockname())
        sender = stack.enter_context(listener.accept()[0])
        threads = [threading.Thread(target=each, daemon=True) for each in (send, receive)]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stopped.set()
            for end in (sender, receiver):
                with suppress(OSError):  # the other end has reset the connection
                    end.shutdown(socket.SHUT_RDWR)
            for thread in threads:
                thread.join()


def use_cubic(connection: socket.socket) -> None:
    """Choose the congestion control of most servers, which fills any queue."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
