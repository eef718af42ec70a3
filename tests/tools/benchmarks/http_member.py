"""A member process that serves HTTP for the `http` benchmark. It exits when its stdin closes."""

import json
import sys
from functools import partial
from typing import Any

import trio

import failover
from failover.service import ServiceMachine, serve_http


async def main(options: dict[str, Any]) -> None:
    """Open the member, print its URL and serve until stdin closes."""
    asked = json.loads(await trio.to_thread.run_sync(sys.stdin.readline))
    opening = failover.open_member(
        ServiceMachine(), bind="127.0.0.1", settings=failover.Settings.steady(), **options
    )
    async with opening as member, trio.open_nursery() as nursery:
        url = await nursery.start(partial(serve_http, member, port=0))
        ticket = await member.invite(uses=8) if options["create"] else None
        print(json.dumps({"number": asked["number"], "url": url, "ticket": ticket}), flush=True)
        await trio.to_thread.run_sync(sys.stdin.read)
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    trio.run(main, json.loads(sys.argv[1]))
