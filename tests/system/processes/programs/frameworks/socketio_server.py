"""A Flask-SocketIO server that counts each player's moves, with threads."""

import threading

from flask import Flask, request, session
from flask_socketio import SocketIO

import failover.hosting

host = failover.hosting.attach()
world = host.load() or {}
lock = threading.Lock()
app = Flask(__name__)
socketio = SocketIO(app, async_mode="threading")


@socketio.event
def connect():
    # A session outlives its first connection, whose address every later handler would also see.
    session["player_id"] = host.player_at((request.remote_addr, request.environ["REMOTE_PORT"])).id


@socketio.event
def move(move_id):
    with lock:
        moves = world.setdefault(session["player_id"], [])
        if move_id not in moves:
            moves.append(move_id)
        count = len(moves)
        reply = host.save(world)
    reply.result()
    socketio.emit("count", count, to=request.sid)


if __name__ == "__main__":
    ip, port = host.address
    # Without this option, Flask-SocketIO refuses to run Werkzeug unless the standard input is a terminal.
    socketio.run(app, host=ip, port=port, allow_unsafe_werkzeug=True)
