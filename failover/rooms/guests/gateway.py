"""The HTTP API through which guests play. It checks and limits requests, and turns them into commands."""

import hmac
import math
import re
import unicodedata
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

import trio

from failover import Closed, MalformedBytes, Member, OutcomeUnknown
from failover.http.messages import RETRY_AFTER, TEXT, HttpError, Request, Response
from failover.logs import player_logger
from failover.rooms.game import BOT_PREFIX, Player
from failover.rooms.guests import fields, report
from failover.rooms.guests.json_values import dumps, from_json_untrusted, to_json
from failover.rooms.guests.limits import Limits
from failover.rooms.guests.options import SECURE, Client, GatewayOptions
from failover.rooms.guests.pages import Pages
from failover.rooms.guests.ranges import requested_part
from failover.rooms.guests.streamed_polls import StreamedPolls
from failover.rooms.host.guest_presence import ABSENT_S
from failover.rooms.host.guests import find_namesake, is_taking_back
from failover.rooms.player.link import Link
from failover.rooms.player.requests import send_command
from failover.rooms.protocol import answers, commands
from failover.rooms.protocol.answers import NAME_TAKEN, WRONG_CODE, LastCall, Outcome
from failover.rooms.protocol.commands import Caller, Command
from failover.rooms.protocol.state import Claim
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import Schema
from failover.worlds.annotated.conversion import Mismatch, decode_untrusted

log = player_logger()

HEARTBEAT_S = 1.0
"""A poll is answered after this long even without news, so that a guest notices a frozen member."""
HOST_WAIT_S = 3.0
"""How long a request waits for the host before the guest is told to try another member."""
REQUESTS_MAX = 32
"""How many of the guests' commands can be in flight. The member's own player needs some of its 64."""
FREE_BYTES = 1024
"""The part of each body that does not count as "bytes", so that many guests can share an IP address."""
APPROVAL_PAGE_WAIT_S = 1.0
MOVES_LOST = "The game continued from another copy, so your latest moves were discarded."
MOVES_MISSING = "You are now in another copy of the game, which lacks your latest moves."
SEAT_ELSEWHERE = "Your seat is in another copy of the game. Wait for its computer, or reload to join this copy."
_COOKIE = "failover-guest"
"""Holds a token's hash. It only shows whose phone is downloading a file, and authorizes nothing."""
_ANY_ORIGIN = ("access-control-allow-origin", "*")  # safe, because no request is authorized by a cookie


class Gateway:
    """Answers the guests' requests on one member."""

    def __init__(
        self,
        schema: Schema,
        options: GatewayOptions,
        pages: Pages,
        member: Member[RoomView],
        link: Link,
        unix_time: Callable[[], float],
        on_bug: OnBug,
    ) -> None:
        self._schema = schema
        self._options = options
        self._pages = pages
        self._member = member
        self._link = link
        self._unix_time = unix_time
        self._reporter = report.Reporter(schema, on_bug)
        self._streamed = StreamedPolls(member, link, self._reporter) if schema.is_streamed else None
        self._reporting = trio.StrictFIFOLock()
        """Lets the member's own tasks run between one guest's view and the next."""
        self._in_flight = trio.CapacityLimiter(REQUESTS_MAX)
        self._limits = Limits()
        self._has_warned = False
        self.active: set[bytes] = set()
        """The guests who have sent a request since this set was last cleared."""
        self._last_request_at = -math.inf

    def has_present_guests(self) -> bool:
        """Return whether any guest is connected through any member, or is away because the phone is locked."""
        if self._link.connectivity.paused:  # the state cannot record that a guest has disconnected
            return trio.current_time() - self._last_request_at < ABSENT_S + self._schema.game.guest_away_s
        room = self._member.state.room
        return any(each.is_guest and (each.is_connected or room.is_away(each)) for each in room.people)

    async def respond(self, request: Request) -> Response:
        """Answer any request to this member's port."""
        client = self._options.client_of(request)
        self._warn_about_unknown_proxy(request, client)
        try:
            self._options.check_host(request)
            if request.method == "OPTIONS":  # a CORS preflight, which a JSON content type causes
                await self._limits.throttle("request", client)
                response = Response(204, headers=(("access-control-allow-headers", "content-type"),))
            elif request.path.startswith("/api/"):
                response = await self._respond_to_api(request, client)
            elif request.method in ("GET", "HEAD"):
                await self._limits.throttle("request", client)
                return await self._respond_with_file(request)
            else:
                raise HttpError(405, "Files must be requested with GET.", ("allow", "GET, HEAD"))
        except HttpError as error:
            response = error.response
            if "text/html" in request.header(b"accept") and not request.path.startswith("/api/"):  # a person
                response = replace(response, body=str(error).encode(), content_type=TEXT)
            if response.status != 429:  # so that a flood of bad requests is slowed down too
                with suppress(HttpError):
                    await self._limits.throttle("request", client)
        return replace(response, headers=(*response.headers, _ANY_ORIGIN))

    async def _respond_with_file(self, request: Request) -> Response:
        """Send a file, and count its guest as present, because downloads can hold up a browser's polls."""
        response = requested_part(request, await self._pages.respond(request.path))
        cookie = re.search(rf"\b{_COOKIE}=([0-9a-f]{{32}})", request.header(b"cookie"))
        guest = cookie and self._member.state.room.find_guest(bytes.fromhex(cookie[1]))
        if not guest:
            return response
        return replace(response, on_progress=partial(self.active.add, guest.id))

    async def _respond_to_api(self, request: Request, client: Client) -> Response:
        handlers = {"ping": self._ping, "hello": self._hello, "join": self._join}
        handler = (handlers | {"poll": self._poll, "call": self._call}).get(name := request.path[len("/api/") :])
        if handler is None:
            raise HttpError(404, "The API has the paths ping, hello, join, poll and call.")
        if request.method != "POST":
            raise HttpError(405, "The API must be called with POST.", ("allow", "POST"))
        if name in handlers:
            await self._limits.throttle("request", client)
        if len(request.body) > FREE_BYTES:
            await self._limits.throttle("bytes", client, len(request.body) - FREE_BYTES)
        if type(body := request.json()) is not dict:
            raise HttpError(400, "The request body must be a JSON object.")
        if body.get("room", self._member.state.room.public_id) != self._member.state.room.public_id:
            raise HttpError(421, "This address now belongs to another room.")
        with trio.move_on_after(HOST_WAIT_S), suppress(Closed, OutcomeUnknown):
            response = Response(body=(await handler(body, client)).encode(errors="replace"))
            if name == "poll" and body.get("wait") is False:  # a page's first poll
                cookie = f"{_COOKIE}={fields.token_hash(body).hex()}; Path=/; HttpOnly; SameSite=Strict"
                response = replace(response, headers=(("set-cookie", cookie),))
            return response
        raise HttpError(503, "This computer cannot reach the room's host. Try another one.", RETRY_AFTER)

    def _warn_about_unknown_proxy(self, request: Request, client: Client) -> None:
        if self._options.url is None or self._options.proxies or self._has_warned:
            return
        if request.header(b"x-forwarded-for"):
            self._has_warned = True
            log.warning(
                "all guests behind %s share one rate limit; if that is your proxy, set guest_proxy to it",
                client.address,
            )

    # --- the routes ---

    async def _ping(self, body: dict[str, Any], client: Client) -> str:
        if not self._link.connectivity.paused:
            await self._member.read_barrier()
        return dumps(
            {
                "room": self._member.state.room.public_id,
                "is_other_copy": self._is_other_copy(body),
                "is_paused": bool(self._link.connectivity.paused),
                "interruption": self._interruption(),
            }
        )

    async def _hello(self, body: dict[str, Any], client: Client) -> str:
        self._check_code(body, client)
        room = self._member.state.room
        return dumps(
            {
                "room": room.public_id,
                "title": self._reporter.title,
                **report.members(room),
                "own_addresses": [each.removeprefix(SECURE) for each in room.gateways.get(self._member.id, ())],
            }
        )

    async def _join(self, body: dict[str, Any], client: Client) -> str:
        token_hash = fields.token_hash(body)
        name = fields.player_name(body)
        await self._member.read_barrier()
        room = self._member.state.room
        if room.find_guest(token_hash) is None:
            code = room.guest_code if is_taking_back(room, token_hash, name) else self._check_code(body, client)
            caller = Caller(token_hash, client.address, self._unix_time())
            outcome = await self._send(commands.GuestJoin(caller, code, name))
            if outcome.error is not None:
                raise await self._join_error(outcome.error, token_hash, name, code)
        return dumps({"room": self._member.state.room.public_id})

    async def _join_error(self, reason: str, token_hash: bytes, name: str, code: str) -> HttpError:
        room = self._member.state.room
        if code != room.guest_code:
            return HttpError(403, reason)
        claim = room.find_claim(token_hash)
        namesake = find_namesake(room, name)
        if claim is None or namesake is None or claim.guest_id != namesake.id:
            return HttpError(409, reason)
        requests = self._link.seat_requests
        if requests.pending(room, self._member.id):
            with trio.move_on_after(APPROVAL_PAGE_WAIT_S):
                await self._link.notifier.wait_until(lambda: requests.url)
        return HttpError(409, self._advice(claim), details={"seat_request": claim.number})

    async def _poll(self, body: dict[str, Any], client: Client) -> str:
        revision = fields.optional_count(body, "revision")
        event = fields.optional_count(body, "event")
        guest_id = (await self._authenticate(body, client, "poll")).id
        confirmed = fields.optional_count(body, "confirmed") or 0
        if (revision or 0) > self._member.state.room.revision or self._lacks_call(guest_id, confirmed):
            # The protocol promises a state to a client that neither waits nor sends `confirmed`.
            accepts_heartbeat = "confirmed" in body or fields.typed(body, "wait", bool, True)
            if self._link.connectivity.paused and accepts_heartbeat:
                await trio.sleep(HEARTBEAT_S)  # the guest keeps its newer state, but must learn of the pause
                return dumps(self._heartbeat() | {"revision": revision})
            # If this member is still behind afterwards, the room has lost moves through `continue_alone`.
            await self._member.read_barrier()
        has_lost_moves = self._lacks_call(guest_id, confirmed)
        waits = fields.typed(body, "wait", bool, True) and not has_lost_moves
        if waits and not await self._wait_for_change(guest_id, revision, event):
            return dumps(self._heartbeat())
        async with self._reporting:
            view = self._member.state
            guest = view.room.find_guest(fields.token_hash(body))
            if guest is None or guest.id != guest_id:
                raise self._refusal(fields.token_hash(body))
            news = self._heartbeat() | self._reporter.events(view, guest, event)
            if has_lost_moves:
                news["has_lost_moves"] = True
                news["announcements"].append(MOVES_MISSING if self._is_computer_missing() else MOVES_LOST)
            news["basis"] = f"{view.generation.hex()}-{view.room.revision}"
            if self._streamed is None:
                state = self._reporter.state(view.room, guest)
            else:
                state = self._streamed.report_state(guest)
            return f'{dumps(news)[:-1]},"state":{state}}}'

    async def _call(self, body: dict[str, Any], client: Client) -> str:
        guest_id = (await self._authenticate(body, client, "call")).id
        number = fields.optional_count(body, "number")
        call_id = fields.typed(body, "id", str, "")
        if not number or not re.fullmatch(r"[ -~]{0,32}", call_id):
            raise HttpError(
                400, "A call needs a `number` of 1 or more, and an `id` of at most 32 ASCII characters."
            )
        token_hash = fields.token_hash(body)
        if (after := fields.optional_count(body, "after")) is not None:
            await self._wait_for_call(guest_id, after)
        guest = self._member.state.room.guests.get(guest_id)
        last_call: LastCall | None
        if guest is not None and guest.token_hash == token_hash and number <= guest.number:
            last_call = guest.last_call  # the host would answer the same
        else:
            command = self._command(body)
            await self._check_confirmed(guest_id, fields.optional_count(body, "confirmed") or 0)
            if not await self._includes_basis(body):
                command = commands.Outdated()  # only the host knows whether an earlier attempt has run the call
            caller = Caller(token_hash, client.address, self._unix_time())
            outcome = await self._send(commands.GuestCall(caller, number, call_id, command))
            last_call = answers.last_call_in(outcome)
        if last_call is None:
            raise self._refusal(token_hash)
        if last_call.number != number or last_call.call_id != call_id:
            message = f"Another call has used the number {last_call.number}."
            raise HttpError(409, message, details={"number": last_call.number})
        if self._streamed is not None:
            self._streamed.on_call_answered(guest_id)
        return dumps({"revision": self._member.state.room.revision} | self._outcome(last_call.reply))

    # --- helpers ---

    async def _wait_for_change(self, guest_id: bytes, revision: int | None, event: int | None) -> bool:
        """Hold a poll until the next heartbeat at most, and return whether its response needs a state."""
        with trio.move_on_after(HEARTBEAT_S):
            if self._streamed is not None:
                await self._streamed.wait(guest_id, revision, event)
                return True
            await self._link.notifier.wait_until(lambda: self._member.state.room.revision != revision)
        return self._member.state.room.revision != revision

    def _lacks_call(self, guest_id: bytes, number: int) -> bool:
        guest = self._member.state.room.guests.get(guest_id)
        return guest is not None and guest.number < number

    async def _check_confirmed(self, guest_id: bytes, confirmed: int) -> None:
        """Defer a call until a poll has reported the guest's lost moves, which its higher number would hide."""
        if self._lacks_call(guest_id, confirmed):
            await self._member.read_barrier()  # this member may only be behind
        if self._lacks_call(guest_id, confirmed):
            raise HttpError(429, "This copy of the game lacks the `confirmed` call. Poll first.", RETRY_AFTER)

    async def _wait_for_call(self, guest_id: bytes, number: int) -> None:
        """Wait until a guest's call has been run, because a page that is unloading sends all calls at once."""
        while (guest := self._member.state.room.guests.get(guest_id)) is not None and guest.number < number:
            await self._member.state.changed.wait()

    def _is_other_copy(self, body: dict[str, Any]) -> bool:
        """Return whether the guest has seen a state of another generation that this history lacks."""
        view = self._member.state
        generation, revision = fields.basis(body) or (view.generation, 0)
        return generation != view.generation and not view.includes(generation, revision)

    def _is_computer_missing(self) -> bool:
        return not all(each.is_connected for each in self._member.members)

    async def _includes_basis(self, body: dict[str, Any]) -> bool:
        """Return whether the room's history includes the state on which the guest chose a call."""
        basis = fields.basis(body)
        if basis is None:
            return True
        generation, revision = basis
        if not self._member.state.includes(generation, revision):
            await self._member.read_barrier()  # this member may only be behind
        return self._member.state.includes(generation, revision)

    def _heartbeat(self) -> dict[str, Any]:
        room = self._member.state.room
        paused = self._link.connectivity.paused
        return {
            "revision": room.revision,
            "timers": report.timers(room, self._link.publisher.room_time()),
            "is_paused": bool(paused),
            "missing": paused.missing if paused else (),
            "interruption": self._interruption(),
        }

    def _interruption(self) -> str:
        """Return a sentence about the pause or the split, which only a player at a computer can end."""
        status = self._link.connectivity.status
        text = status.text
        if "rejoin" in status.offers and not status.is_kept:
            text += " Choose on this computer which game to keep."
        return text.replace("this computer", f"{self._link.name}'s computer")

    def _outcome(self, reply: bytes) -> dict[str, Any]:
        name, outcome = answers.parse_guest_answer_untrusted(reply)
        if outcome.error == answers.OUTDATED:
            return {"rejected": outcome.error, "value": None, "is_other_copy": True}
        if outcome.error is not None:
            return {"rejected": answers.public_reason(outcome.error), "value": None}
        value = None
        if move := self._schema.methods["move"].get(name or ""):
            with suppress(Mismatch):  # the move was applied, but the host's rules return another type
                value = to_json(move.result.load(outcome.value))
        return {"rejected": None, "value": value}

    def _command(self, body: dict[str, Any]) -> Command:
        match fields.typed(body, "type", str):
            case "move":
                return self._move_command(body)
            case "ready":
                return commands.Ready(fields.typed(body, "is_ready", bool, True))
            case "watch":
                return commands.Watch(True)
            case "take_seat":
                return commands.Watch(False)
            case "start":
                return commands.Start()
            case "leave":
                return commands.Leave()
            case "add_bot":
                return commands.AddBot(fields.player_name({"name": "Bot"} | body))
            case "kick":
                target = fields.hex_bytes(body, "player")
                if target.startswith(BOT_PREFIX):
                    return commands.RemoveBot(target)
                return commands.Ban(target)
        raise HttpError(400, "`type` must be move, ready, watch, take_seat, start, add_bot, kick or leave.")

    def _move_command(self, body: dict[str, Any]) -> commands.Move:
        name = fields.typed(body, "move", str)
        moves = self._schema.methods["move"]
        if (move := moves.get(name)) is None:
            raise HttpError(400, f"Unknown move {name!r:.60}; the moves are: {', '.join(moves)}.")
        if (match := fields.optional_count(body, "match")) is None:
            raise HttpError(400, "A move needs the number of its `match`.")
        try:
            preset = decode_untrusted(fields.hex_bytes(body, "preset")) if "preset" in body else {}
            given = fields.typed(body, "arguments", dict, {})
            if type(preset) is not dict or not {*preset, *given} <= move.arguments.keys():
                raise Mismatch(f"takes the arguments ({', '.join(move.arguments)})", name)
            arguments = {key: move.arguments[key].load(plain) for key, plain in preset.items()}
            to_json(arguments)  # a preset must not carry what JSON cannot
            for key, data in given.items():
                try:
                    arguments[key] = from_json_untrusted(move.arguments[key].root, data)
                except Mismatch as error:
                    raise error.inside(f"{name}: {key}") from None
            return commands.Move(match, name, move.encode_arguments((), arguments))
        except (Mismatch, MalformedBytes) as error:
            raise HttpError(400, str(error)) from None

    async def _send(self, command: Command) -> Outcome:
        async with self._in_flight:
            return await send_command(self._member, command)

    async def _authenticate(self, body: dict[str, Any], client: Client, limit: str) -> Player:
        token_hash = fields.token_hash(body)
        if self._member.state.room.find_guest(token_hash) is None:
            await self._limits.throttle("request", client)
            await self._member.read_barrier()  # the guest may have just joined through another member
        if (guest := self._member.state.room.find_guest(token_hash)) is None:
            if self._is_other_copy(body) and self._is_computer_missing():
                # A missing computer may still have the seat, and a client stops for good if its poll gets 410.
                status = 503 if limit == "poll" else 410
                raise HttpError(status, SEAT_ELSEWHERE, details={"is_other_copy": True})
            raise self._refusal(token_hash)
        self.active.add(guest.id)
        self._last_request_at = trio.current_time()
        await self._limits.throttle(limit, guest.id)
        return guest

    def _check_code(self, body: dict[str, Any], client: Client) -> str:
        """Return the room's code if the request has it. At the limit, even a right guess is refused."""
        typed = unicodedata.normalize("NFKC", fields.typed(body, "code", str)[:256])
        code = self._member.state.room.guest_code
        now = trio.current_time()
        # The internet and the local network are counted separately, so that neither can lock out the other.
        buckets = self._limits.bucket("guess", client), self._limits.bucket("all guesses", client.is_forwarded)
        if not all(each.has(now) for each in buckets):
            raise HttpError(429, "Too many wrong codes. Wait a moment, and try again.", RETRY_AFTER)
        if not code or not hmac.compare_digest(
            "".join(filter(str.isalnum, typed)).lower().encode(), code.encode()
        ):
            for bucket in buckets:
                bucket.take(now)
            raise HttpError(403, WRONG_CODE)
        return code

    def _refusal(self, token_hash: bytes) -> HttpError:
        """Return the error for a token that has no seat, with what its phone can do about that."""
        room = self._member.state.room
        message = "You are no longer in this room."
        details: dict[str, Any] = {}
        former = room.find_former_phone(token_hash)
        if former is not None and (guest := room.find(former.guest_id)) is not None:
            message = "Your seat has moved to another phone."
            details["has_seat_moved"] = True
            if former.can_take_back:
                message += " You can take it back."
                details["former_name"] = guest.name
        if (claim := room.find_claim(token_hash)) is not None:
            message = self._advice(claim)
            details["seat_request"] = claim.number
        return HttpError(410, message, details=details)

    def _advice(self, claim: Claim) -> str:
        """Return the sentences for a phone whose claim is waiting for approval."""
        room = self._member.state.room
        owners = [each for each in room.people if each.is_owner and each.is_connected and not each.is_guest]
        place = " or ".join(f"{each.name}'s computer" for each in owners) or "a computer"
        if any(each.id in room.watchers for each in owners):  # players do not know a screen's name
            place = "the shared screen"
        requests = self._link.seat_requests
        if requests.url and not requests.is_shown and requests.pending(room, self._member.id):
            place = f"{self._link.name}'s computer, and open {requests.url} there"
        advice = f"you can get your seat back: show request {claim.number} at {place}."
        return f"{NAME_TAKEN} Choose a different one. If you were already playing under that name, {advice}"
