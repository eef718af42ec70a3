"""A web server that runs on exactly one of three computers. To try it locally, run these in three terminals:

python service.py 7701
python service.py 7702
python service.py 7703

Then open http://127.0.0.1:8080 and stop the process that is serving the page. Another process takes over.
"""

import sys

import trio

import failover
from failover.machines import PLAIN, Rules

ADDRESSES = ("127.0.0.1:7701", "127.0.0.1:7702", "127.0.0.1:7703")
SECRET = b"at least 16 bytes that only these computers know"
PAGE_PORT = 8080


class Visits(Rules):
    def first_state(self):
        return {"visits": 0}

    def play(self, state, move, context):
        state["visits"] += 1
        return state["visits"]


async def serve(host):
    """Serve the page. This function runs only on the host, so only the host listens on the port."""

    async def handle_connection(stream):
        async with stream:
            await stream.receive_some(65_536)
            reply = await host.commit(PLAIN.encode("visit"))  # the count survives a host crash
            number = PLAIN.decode(reply)
            page = f"You are visitor {number}.\n".encode()
            head = f"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {len(page)}\r\n\r\n".encode()
            await stream.send_all(head + page)

    print("this one serves the page", flush=True)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(trio.serve_tcp, handle_connection, PAGE_PORT)
        async for request in host.requests():  # requests from members (this example sends none)
            await request.propose()


async def main(port):
    async with failover.open_member(
        Visits(),
        serve=serve,
        storage=f"service-{port}.db",
        name=str(port),
        group=failover.Group(addresses=ADDRESSES, secret=SECRET),
        bind="127.0.0.1",
        port=port,
        settings=failover.Settings.steady(),  # tolerate stalls of up to a second without a failover
    ):
        await trio.sleep_forever()


if __name__ == "__main__":
    if len(sys.argv) != 2 or not sys.argv[1].isdecimal():
        sys.exit("Usage: python service.py PORT")
    try:
        trio.run(main, int(sys.argv[1]))
    except (failover.FailoverError, KeyboardInterrupt) as error:  # such as a port that is in use
        sys.exit(str(error) or "Stopped.")
