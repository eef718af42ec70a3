"""A FastAPI server that counts each player's moves, under uvicorn."""

import uvicorn
from fastapi import FastAPI, Request

import failover.hosting

host = failover.hosting.attach()
world = host.load() or {}
app = FastAPI()


@app.put("/moves/{move_id}")
async def move(move_id: str, request: Request):
    player = host.player_at(request.client)
    moves = world.setdefault(player.id, [])
    if move_id not in moves:
        moves.append(move_id)
    count = len(moves)
    await host.save(world)
    return {"count": count}


if __name__ == "__main__":
    ip, port = host.address
    uvicorn.run(app, host=ip, port=port)
