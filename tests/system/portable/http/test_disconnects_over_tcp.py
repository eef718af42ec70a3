"""Disconnects and half-closes on real sockets, whose behavior the in-memory streams only imitate."""

from functools import partial

import trio

import failover
from failover.http.connection_limiter import ConnectionLimiter
from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Auth
from failover.http.member_api.log_stream import open_log
from failover.http.member_api.router import Router, api_site
from failover.service import ServiceMachine
from tests.support.http_client import Client
from tests.support.waiting import until


async def test_a_message_skips_a_disconnected_consumer_and_reaches_a_half_closed_one(nursery):
    settings = failover.Settings(lan_discovery=False)
    async with failover.open_member(ServiceMachine(), create=True, bind="127.0.0.1", settings=settings) as member:
        with open_log() as logs:
            served = AppState(member, logs)
            door = ConnectionLimiter(api_site(Router(served, Auth("127.0.0.1", None)).respond))
            (listener,) = await nursery.start(partial(trio.serve_tcp, door.serve, 0, host="127.0.0.1"))
            connect = partial(trio.open_tcp_stream, *listener.socket.getsockname())

            async with await connect() as stream:
                await Client(stream).send("GET", "/message/mail?wait=60")
                await until(lambda: served.waiting == 1, seconds=30)
            await until(lambda: served.waiting == 0, seconds=30)

            async with await connect() as stream:
                client = Client(stream)
                await client.ask("PUT", "/topic", '{"topic": "mail"}')
                await client.ask("PUT", "/message", '{"topic": "mail", "message": "hello"}')
                await client.send("GET", "/message/mail")
                await stream.send_eof()
                response = b"".join([data async for data in stream])
            assert response.startswith(b"HTTP/1.1 200 OK\r\n") and response.endswith(b'"hello"}\n')
            nursery.cancel_scope.cancel()
