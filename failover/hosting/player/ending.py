"""Winds a game down on one computer, once its copy holds the end that `ServerHost.end` has committed.

1. For `LAST_MESSAGES_S`, the server runs on, so that it can answer the last move.
2. The host ends each connection after the data so far.
3. A client that closes its side has read everything. Its player then gets the text, and publishes `Ability.ENDED`.
4. The member runs until the program closes the game, and so passes the end on to players who have missed it.

Every wait is bounded, because a client may never read, and the host may fail at any step.
"""

from failover import MemberId
from failover.hosting.availability import STEP_S
from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.tunnel import RemoteTunnel
from failover.hosting.player.server import Server
from failover.node.member_internals import MemberInternals
from failover.rooms.own_server import Ability, ServerLink

LAST_MESSAGES_S = 1.0 + STEP_S
"""The first step can come at once."""
LAGGING_S = 5.0
"""How long a client's last data may take after that, and how long closing waits for the other players."""
SILENT_S = 2.0
"""A tunnel that works has traffic once a second."""
REOPENED_S = 3.0
"""How long a copy in which the player has not just played looks for the others, before the game is closed."""


class Ending:
    """Outlives a member that is reopened. Any thread may read the public attributes."""

    def __init__(self) -> None:
        self.text = ""
        """The script's text, once the player should see it."""
        self.may_rejoin = False
        """Whether the player is being asked to keep this copy, or to join another one that is still running."""
        self.is_final = False
        """Whether the program should learn that the game is closed."""
        self._ended_s = 0.0
        self._was_playing = False
        self._awaited: set[MemberId] = set()
        """The other players who have been connected since the end."""
        self._informed: set[MemberId] = set()

    def step(self, link: ServerLink, server: Server | None) -> None:
        """Advance the timers. Counting steps excludes a freeze."""
        if not link.ending:
            self._ended_s = 0.0
            return
        self._ended_s += STEP_S
        if server is not None and self._ended_s >= LAST_MESSAGES_S:
            server.end_connections()
        self._awaited |= {each.id for each in link.member.members if each.is_connected and not each.is_witness}
        self._informed |= {each for each in self._awaited if link.status_of(each).ability is Ability.ENDED}

    def update(self, link: ServerLink, client: ClientEnd) -> None:
        """Recompute the public attributes."""
        before = self.text, self.may_rejoin, self.is_final
        if not link.ending or link.is_rejoining:
            self.text = ""
            self._was_playing = client.tunnel is not None and not client.tunnel.is_closed
        elif not self._is_receiving(link, client):
            client.turn_away()
            self.text = link.ending
        # An ended copy must not lock its player out of the other side of a split.
        is_reopened = bool(self.text) and not self._was_playing
        self.may_rejoin = is_reopened and link.is_rejoin_offered
        is_searching = is_reopened and (self._ended_s < REOPENED_S or link.is_resolving_code)
        self.is_final = bool(self.text) and not self.may_rejoin and not is_searching
        if (self.text, self.may_rejoin, self.is_final) != before:
            link.notify()

    def has_finished(self, server: Server) -> bool:
        """Return whether a server has no more use."""
        if self._ended_s >= LAST_MESSAGES_S + LAGGING_S:
            return True
        return self._ended_s >= LAST_MESSAGES_S and not (server.end and server.end.tunnels)

    def has_lagging_players(self, link: ServerLink) -> bool:
        """Return whether another player may still need this member, for the end or for the host's majority."""
        gone = {each.id for each in link.member.members if not each.is_connected}
        # Those whom continuing alone has left behind are not members, but are about to rejoin.
        return not self._ended_s or bool(self._awaited - self._informed - gone - {link.member.id})

    def _is_receiving(self, link: ServerLink, client: ClientEnd) -> bool:
        tunnel = client.tunnel
        if tunnel is None or tunnel.is_closed or self._ended_s >= LAST_MESSAGES_S + LAGGING_S:
            return False
        if self._ended_s < LAST_MESSAGES_S:
            return True
        is_silent = isinstance(tunnel, RemoteTunnel) and tunnel.silent_s >= SILENT_S
        has_lost_host = is_silent and MemberInternals(link.member).latest_leader not in (None, tunnel.peer)
        return bool(tunnel.pipes) and not has_lost_host
