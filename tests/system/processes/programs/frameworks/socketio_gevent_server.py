"""A Flask-SocketIO server that counts each player's moves, with gevent."""

from gevent import monkey

monkey.patch_all()

# ruff: noqa: E402  # gevent must patch the standard library before anything else imports it
from flask import Flask, request, session
from flask_socketio import SocketIO

import failover.hosting

host = failover.hosting.attach()
world = host.load() or {}
app = Flask(__name__)
socketio = SocketIO(app, async_mode="gevent")


@socketio.event
def connect():
    session["player_id"] = host.player_at((request.remote_addr, int(request.environ["REMOTE_PORT"]))).id


@socketio.event
def move(move_id):
    moves = world.setdefault(session["player_id"], [])
    if move_id not in moves:
        moves.append(move_id)
    count = len(moves)
    host.save(world).result()
    socketio.emit("count", count, to=request.sid)


if __name__ == "__main__":
    ip, port = host.address
    socketio.run(app, host=ip, port=port)
