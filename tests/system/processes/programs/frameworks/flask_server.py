"""A Flask server that counts each player's moves. A retried move has the same ID, and counts once."""

import threading

from flask import Flask, request

import failover.hosting

host = failover.hosting.attach()
world = host.load() or {}
lock = threading.Lock()
app = Flask(__name__)


@app.put("/moves/<move_id>")
def move(move_id):
    player = host.player_at((request.remote_addr, request.environ["REMOTE_PORT"]))
    with lock:
        moves = world.setdefault(player.id, [])
        if move_id not in moves:
            moves.append(move_id)
        count = len(moves)
        reply = host.save(world)
    reply.result()
    return {"count": count}


if __name__ == "__main__":
    ip, port = host.address
    app.run(host=ip, port=port)
