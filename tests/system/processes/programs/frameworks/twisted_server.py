"""A Twisted server that counts each player's moves. Each line is the ID of a move."""

from twisted.internet import endpoints, protocol, reactor
from twisted.protocols.basic import LineReceiver

import failover.hosting

host = failover.hosting.attach()
world = host.load() or {}


class Counter(LineReceiver):
    delimiter = b"\n"

    def connectionMade(self):  # noqa: N802  # Twisted's name
        peer = self.transport.getPeer()
        self.player = host.player_at((peer.host, peer.port))

    def lineReceived(self, move_id):  # noqa: N802
        moves = world.setdefault(self.player.id, [])
        if move_id not in moves:
            moves.append(move_id)
        answer = b"%d" % len(moves)
        host.save(world).add_done_callback(lambda reply: reactor.callFromThread(self.sendLine, answer))


if __name__ == "__main__":
    ip, port = host.address
    endpoints.TCP4ServerEndpoint(reactor, port, interface=ip).listen(protocol.Factory.forProtocol(Counter))
    reactor.run()
