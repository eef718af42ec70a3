"""Lets an owner answer the phones' requests for seats, whether or not the game's own program knows about them.

The page has a port of its own on the loopback interface. The guests' port would not do, because a tunnel or a
reverse proxy makes any guest's request look as if it came from this computer.
"""

import re
from collections.abc import Awaitable, Callable
from html import escape

import trio

from failover import BadAddress, Closed, Member, OutcomeUnknown, PortInUse
from failover.http.connection_limiter import ConnectionLimiter
from failover.http.messages import Request, Response
from failover.http.site import Site
from failover.logs import player_logger
from failover.rooms.events import MoveRejected, SeatRequested
from failover.rooms.player.link import Link, LinkState
from failover.rooms.player.requests import send_command
from failover.rooms.player.seat_requests import screen_number
from failover.rooms.protocol.commands import KEY_SIZE, AnswerClaim
from failover.rooms.protocol.view import RoomView

log = player_logger()

LOOPBACK = "127.0.0.1"
CONNECTIONS_MAX = 8
TIMEOUT_S = 5.0
_POLICY = (
    "default-src 'none'; img-src data:; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'"
)
_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="data:,">
<title>Requests for seats</title>
<style>
  body { max-width: 36rem; margin: 2rem auto; padding: 0 1rem; font: 1.125rem/1.4 system-ui, sans-serif; }
  form { margin: 1rem 0; padding: 0 1rem 1rem; border: 1px solid gray; border-radius: .75rem; }
  button { padding: .5rem 1rem; font: inherit; }
</style>
<h1>Requests for seats</h1>
"""

Listen = Callable[[str, int], Awaitable[list[trio.SocketListener]]]


class Approvals:
    """Announces each request to this computer's player, and serves the page from the first request on."""

    def __init__(self, member: Member[RoomView], link: Link) -> None:
        self._member = member
        self._link = link

    async def run(self, listen: Listen, print_line: Callable[[str], None]) -> None:
        """Run until the room is closed."""
        notifier = self._link.notifier
        await notifier.wait_until(lambda: self._pending() or self._awaits_approval())
        if self._awaits_approval():
            number = screen_number(self._member.id)
            reason = f"This screen is not an owner until an owner at another computer approves request {number}."
            notifier.announce(MoveRejected("join", reason))
            await notifier.wait_until(self._pending)
        async with trio.open_nursery() as nursery:
            if not notifier.is_closed:
                await nursery.start(self._serve, listen)
            announced: tuple[SeatRequested, ...] = ()
            while not notifier.is_closed:
                pending = self._pending()
                for request in pending:
                    if request not in announced:
                        notifier.notify(request)
                        if not self._link.seat_requests.is_shown:
                            print_line(str(request))
                announced = pending
                await notifier.changed.wait()
            nursery.cancel_scope.cancel()

    def _awaits_approval(self) -> bool:
        room = self._member.state.room
        if not room.unapproved or self._link.state is not LinkState.ENTERED:  # the log may still be replaying
            return False
        return any(each.id == self._member.id and not each.is_owner for each in room.waiting_screens())

    def _pending(self) -> tuple[SeatRequested, ...]:
        return self._link.seat_requests.pending(self._member.state.room, self._member.id)

    async def _serve(self, listen: Listen, task_status: trio.TaskStatus[None]) -> None:
        try:
            (listener,) = await listen(LOOPBACK, 0)
        except (PortInUse, BadAddress) as error:
            log.warning("cannot open the page on which you approve phones: %s", error)
            task_status.started()
            return
        limiter = ConnectionLimiter(Site(self._respond, timeout_s=TIMEOUT_S), CONNECTIONS_MAX)
        try:
            self._link.seat_requests.url = f"http://{LOOPBACK}:{listener.socket.getsockname()[1]}"
            task_status.started()
            await trio.serve_listeners(limiter.serve, [listener])
        finally:
            self._link.seat_requests.url = ""
            listener.socket.close()

    async def _respond(self, request: Request) -> Response:
        host = request.header(b"host")
        if host.partition(":")[0] not in (LOOPBACK, "localhost"):  # DNS rebinding
            return _page(421, f"<p>Open this page at {self._link.seat_requests.url}.</p>")
        action = re.fullmatch(r"/(approve|decline)/([0-9a-f]{32}|[0-9a-f]{64})", request.path)
        if request.method != "POST" or action is None:
            return self._list("")
        if request.header(b"origin") != f"http://{host}":  # another website has submitted the form
            return _page(403, "<p>Use the buttons on this page to answer a request.</p>")
        return self._list(await self._answer(AnswerClaim(bytes.fromhex(action[2]), action[1] == "approve")))

    async def _answer(self, command: AnswerClaim) -> str:
        """Send the owner's answer, and return a sentence on the result."""
        try:
            with trio.fail_after(TIMEOUT_S):
                outcome = await send_command(self._member, command)
        except trio.TooSlowError, Closed, OutcomeUnknown:
            return "The game is paused or closed, so your answer has not been confirmed."
        if outcome.error is not None:
            return outcome.error
        if command.is_approved:
            is_screen = len(command.token_hash) == KEY_SIZE
            return "That screen is now an owner." if is_screen else "The seat has moved to that phone."
        return "The request was declined."

    def _list(self, result: str) -> Response:
        forms = "".join(map(_form, self._pending())) or "<p>No phone is waiting.</p>"
        status = f'<p role="status"><b>{escape(result)}</b></p>'
        return _page(200, f'{status}{forms}<p><a href="/">Check for new requests</a></p>')


def _form(request: SeatRequested) -> str:
    name = f"<bdi>{escape(request.name)}</bdi>"
    text = f"A phone asks for {name}'s seat, and would see everything that {name} sees."
    witness = name
    if request.is_screen:
        text = f"The screen {name} asks to be an owner, who can start matches, kick players and approve phones."
        witness = "someone you know"
    warning = ""
    if request.is_connected:
        warning = f"<p><b>{name}'s phone is connected right now, so this is probably someone else.</b></p>"
    return f"""
<form method="post" action="/decline/{request.id.hex()}">
  <h2>Request {request.number}</h2>
  <p>{text}
  Approve only if {witness} shows you the number {request.number}.</p>
  {warning}
  <button formaction="/approve/{request.id.hex()}">Approve</button> <button>Decline</button>
</form>"""


def _page(status: int, content: str) -> Response:
    headers = (("content-security-policy", _POLICY),)
    return Response(status, (_PAGE + content).encode(), "text/html; charset=utf-8", headers)
