"""Contacts a sample's server on this computer as two players, and prints whether it has answered the first.

python sample_client.py SAMPLE KICKED_ID PLAYER_ID

A UDP server handles datagrams in order, so its answers to the second player show that it has handled the first.
"""

import json
import select
import socket
import sys

SERVER = ("127.0.0.1", 5555)
sample, kicked_id, player_id = sys.argv[1:]


def request(player):
    if sample == "gold":
        return player.encode()
    return json.dumps({"player": player, "name": "Probe", "direction": [0, 0], "dash": False}).encode()


def is_answered():
    with socket.socket(type=socket.SOCK_DGRAM) as kicked, socket.socket(type=socket.SOCK_DGRAM) as player:
        answers = 0
        while answers < 5:
            kicked.sendto(request(kicked_id), SERVER)
            player.sendto(request(player_id), SERVER)
            if select.select([player], [], [], 0.1)[0]:
                player.recv(65536)
                answers += 1
        return bool(select.select([kicked], [], [], 0)[0])


print("Answered:", is_answered())
