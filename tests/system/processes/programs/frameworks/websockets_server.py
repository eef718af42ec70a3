"""A `websockets` server that counts each player's moves. Each message is the ID of a move."""

import asyncio
from contextlib import suppress

from websockets.asyncio.server import serve
from websockets.exceptions import ConnectionClosed

import failover.hosting

host = failover.hosting.attach()
world = host.load() or {}


async def count_moves(websocket):
    player = host.player_at(websocket.remote_address)
    moves = world.setdefault(player.id, [])
    with suppress(ConnectionClosed):
        async for move_id in websocket:
            if move_id not in moves:
                moves.append(move_id)
            count = len(moves)
            await host.save(world)
            await websocket.send(str(count))


async def main():
    async with serve(count_moves, *host.address) as server:
        await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
