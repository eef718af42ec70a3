"""Tells the player why no server is answering, or what is wrong with the one that is, and offers a way out."""

from typing import NamedTuple

import trio

from failover import HostChanged, MemberId
from failover.encoding.displayed_text import displayed_sentence
from failover.hosting.availability import RETRY_S, STEP_S, have_all_failed, host_problem
from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.tunnel import RemoteTunnel
from failover.hosting.locator import HostUnavailable
from failover.hosting.player.dialer import Dialer
from failover.hosting.restarts import RESTART, TRY_AGAIN, Offer
from failover.hosting.role import SLOW_SAVES, Notice
from failover.node.member_internals import MemberInternals
from failover.rooms.own_server import PROBLEM_SIZE_MAX, ServerLink

WAIT_S = 3.0
"""After this long without an answer from a server, the prompt explains the wait."""
SILENT_S = 2.0
"""A tunnel that works has traffic once a second."""
OFFER_S = 12.0
"""When a wait gets the choice to restart. By then, the library has replaced a frozen or a late server."""
DEAD_END_S = RETRY_S + 1.0
"""A host that will try again by itself also reports a failure, but only for `RETRY_S`."""
NOTICE_S = 5.0
"""For how long the players see why the previous server failed, once the next one is running."""
UNABLE_SHOWN_MAX = 2


class Explanation(NamedTuple):
    """The arguments for `HostRole.publish`, after the destination."""

    problem: HostUnavailable | None = None
    notice: Notice | None = None
    offer: Offer | None = None


class Waits:
    """Belongs to one member."""

    def __init__(self, link: ServerLink, client: ClientEnd, dialer: Dialer) -> None:
        self._link = link
        self._client = client
        self._dialer = dialer
        self._all_failed_s = 0.0
        self._old_failure: str | None = None
        """What the game held when this player arrived. The author may have fixed it since."""
        self._had_server = False

    @property
    def is_hopeless(self) -> bool:
        """Whether the client has waited for long, and its connections do not even lead to the host."""
        tunnel = self._dialer.tunnel
        leads_to_host = tunnel is not None and self._leader in (None, tunnel.peer)
        return self._dialer.silent_s >= WAIT_S and not leads_to_host

    @property
    def _leader(self) -> MemberId | None:
        return MemberInternals(self._link.member).latest_leader

    def step(self) -> None:
        """Advance the timer by `STEP_S`."""
        self._all_failed_s = self._all_failed_s + STEP_S if have_all_failed(self._link) else 0.0
        if self._old_failure:
            self._recent_failure()

    def _recent_failure(self) -> str:
        """Return `ServerLink.server_failure`, unless no server has ended since this player arrived."""
        link = self._link
        if self._old_failure is None:
            self._old_failure = link.server_failure
        elif link.server_failure != self._old_failure or (self._had_server and not link.server_id):
            self._old_failure = ""
        self._had_server = bool(link.server_id)
        return "" if self._old_failure else link.server_failure

    def explain(self, host: HostChanged, unable: dict[MemberId, str]) -> Explanation:
        """Return what to show while the game has a host. `unable` is the result of `unable_computers`."""
        link = self._link
        failure = displayed_sentence(self._recent_failure()[: 2 * PROBLEM_SIZE_MAX])
        lag = self._describe_slow_link(host)
        problem = host_problem(host, link)
        offer = RESTART if self._dialer.silent_s >= OFFER_S else None
        if problem is not None and self._all_failed_s >= DEAD_END_S:
            cause = link.status_of(host.host).problem
            problem = HostUnavailable(host.name, f"No computer can run the server. On {host.name}'s, {cause}.")
            offer = TRY_AGAIN
        elif problem is None and self._dialer.silent_s >= WAIT_S and not lag:
            # After an outage, `host` is still the old one.
            name = next((each.name for each in link.people if each.id == self._leader), host.name)
            cause = "" if link.server_id else failure  # a later server makes that old news
            problem = HostUnavailable(name, f"{cause} Waiting for the server on {name}'s computer.".strip())
        elif problem is None:
            offer = None

        if link.has_crashed_thread:
            text = f"A part of the server on {host.name}'s computer has crashed. If the game is stuck, restart it."
            offer = offer or RESTART
        else:
            standbys = [sentence for member, sentence in unable.items() if member != host.host]
            text = failure or self._describe_refusal(host) or lag
            text = text or (SLOW_SAVES if link.has_slow_saves else " ".join(standbys[:UNABLE_SHOWN_MAX]))
        return Explanation(problem, Notice("server", text) if text else None, offer)

    def _describe_refusal(self, host: HostChanged) -> str:
        if trio.current_time() < self._client.refused_at + NOTICE_S:
            return f"The server on {host.name}'s computer is not accepting connections."
        return ""

    def _describe_slow_link(self, host: HostChanged) -> str:
        """Such a link also delays the probes. The tunnel leads to the former host until the next server starts."""
        tunnel = self._dialer.tunnel
        if not isinstance(tunnel, RemoteTunnel) or tunnel.peer != host.host:
            return ""
        if not tunnel.is_slow or tunnel.silent_s >= SILENT_S:
            return ""
        if tunnel.is_relayed:
            relay = "a relay that cannot carry all of its traffic"
            return f"The game lags, because you reach {host.name} through {relay}."
        return f"The game lags, because the connection to {host.name} is too slow for it."
