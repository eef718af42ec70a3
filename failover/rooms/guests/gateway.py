"""The HTTP API through which guests play. It checks and limits requests, and turns them into commands."""

from __future__ import annotations

import hashlib
import hmac
import ipaddress
import re
import unicodedata
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any, TypeVar

import trio

from failover import Closed, MalformedBytes, Member, OutcomeUnknown
from failover.encoding.displayed_text import displayed_name, displayed_title
from failover.http.messages import RETRY_AFTER, HttpError, Request, Response
from failover.net.rate_limit import TokenBucket
from failover.rooms.game import BOT_PREFIX, Player
from failover.rooms.guests import report
from failover.rooms.guests.json_values import SAFE_INTEGER, dumps, from_json_untrusted, to_json
from failover.rooms.guests.pages import Pages
from failover.rooms.player.link import Link
from failover.rooms.player.requests import send_command
from failover.rooms.protocol import answers, commands
from failover.rooms.protocol.answers import WRONG_CODE, LastCall, Outcome
from failover.rooms.protocol.commands import Caller, Command
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import Schema
from failover.rooms.values.conversion import Mismatch, decode_untrusted

HEARTBEAT_S = 1.0
"""A poll is answered after this long even without news, so that a guest notices a frozen member."""
HOST_WAIT_S = 3.0
"""How long a request waits for the host before the guest is told to try another member."""
REQUESTS_MAX = 32
"""How many of the guests' commands can be in flight. The member's own player needs some of its 64."""
NAME_MAX = 64
"""The size limit for a name, in bytes of UTF-8. Members have the same limit."""
LIMITS = {
    "request": (100, 300),
    "bytes": (64_000, 200_000),
    "guess": (1, 10),
    "all guesses": (10, 100),
    "poll": (60, 60),
    "call": (30, 30),
}
"""Each rate per second and burst. The first three count by IP address, and the last two by guest."""
FREE_BYTES = 1024
"""The part of each body that does not count as "bytes", so that many guests can share an IP address."""
THROTTLE_S, REFUSAL_S = 0.05, 0.5
"""A request over a limit gets a second chance after the first time. Its refusal is delayed, to slow a flood."""
BUCKETS_MAX = 4096
_ANY_ORIGIN = ("access-control-allow-origin", "*")  # safe, because no request is authorized by a cookie
_T = TypeVar("_T")


class Gateway:
    """Answers the guests' requests on one member."""

    def __init__(
        self,
        schema: Schema,
        pages: Pages,
        member: Member[RoomView],
        link: Link,
        unix_time: Callable[[], float],
        on_bug: OnBug,
    ) -> None:
        self._schema = schema
        self._pages = pages
        self._member = member
        self._link = link
        self._unix_time = unix_time
        self._reporter = report.Reporter(schema, on_bug)
        self._reporting = trio.StrictFIFOLock()
        """Lets the member's own tasks run between one guest's view and the next."""
        self._in_flight = trio.CapacityLimiter(REQUESTS_MAX)
        self._buckets: dict[tuple[str, object], TokenBucket] = {}
        self.active: set[bytes] = set()
        """The guests who have sent a request since this set was last cleared."""

    async def respond(self, request: Request) -> Response:
        """Answer any request to this member's port."""
        try:
            _check_host(request)
            if request.method == "OPTIONS":  # a CORS preflight, which a JSON content type causes
                await self._throttle("request", request.client.address)
                response = Response(204, headers=(("access-control-allow-headers", "content-type"),))
            elif request.path.startswith("/api/"):
                response = Response(body=(await self._respond_to_api(request)).encode(errors="replace"))
            elif request.method in ("GET", "HEAD"):
                await self._throttle("request", request.client.address)
                return await self._pages.respond(request.path)
            else:
                raise HttpError(405, "Files must be requested with GET.", ("allow", "GET, HEAD"))
        except HttpError as error:
            response = error.response
            if response.status != 429:  # so that a flood of bad requests is slowed down too
                with suppress(HttpError):
                    await self._throttle("request", request.client.address)
        return replace(response, headers=(*response.headers, _ANY_ORIGIN))

    async def _respond_to_api(self, request: Request) -> str:
        handlers = {"ping": self._ping, "hello": self._hello, "join": self._join}
        handler = (handlers | {"poll": self._poll, "call": self._call}).get(name := request.path[len("/api/") :])
        if handler is None:
            raise HttpError(404, "The API has the paths ping, hello, join, poll and call.")
        if request.method != "POST":
            raise HttpError(405, "The API must be called with POST.", ("allow", "POST"))
        if name in handlers:
            await self._throttle("request", request.client.address)
        if len(request.body) > FREE_BYTES:
            await self._throttle("bytes", request.client.address, len(request.body) - FREE_BYTES)
        if type(body := request.json()) is not dict:
            raise HttpError(400, "The request body must be a JSON object.")
        if body.get("room", self._member.state.room.public_id) != self._member.state.room.public_id:
            raise HttpError(421, "This address now belongs to another room.")
        with trio.move_on_after(HOST_WAIT_S), suppress(Closed, OutcomeUnknown):
            return await handler(body, request.client.address)
        raise HttpError(503, "This computer cannot reach the room's host. Try another one.", RETRY_AFTER)

    # --- the routes ---

    async def _ping(self, body: dict[str, Any], address: str) -> str:
        if not self._link.connectivity.paused:
            await self._member.read_barrier()
        return dumps(
            {"room": self._member.state.room.public_id, "is_paused": bool(self._link.connectivity.paused)}
        )

    async def _hello(self, body: dict[str, Any], address: str) -> str:
        self._check_code(body, address)
        room = self._member.state.room
        away = [each for each in room.people if each.is_guest and not each.is_connected]
        return dumps(
            {
                "room": room.public_id,
                "title": self._reporter.title,
                "members": report.addresses(room),
                "own_addresses": room.gateways.get(self._member.id, ()),
                "former_names": [each.name for each in away if room.guests[each.id].address == address],
            }
        )

    async def _join(self, body: dict[str, Any], address: str) -> str:
        token_hash = _token_hash(body)
        name = _name(body)
        await self._member.read_barrier()
        if self._member.state.room.find_guest(token_hash) is None:
            code = self._check_code(body, address)
            caller = Caller(token_hash, address, self._unix_time())
            outcome = await self._send(commands.GuestJoin(caller, code, name))
            if outcome.error is not None:
                is_revoked = code != self._member.state.room.guest_code
                raise HttpError(403 if is_revoked else 409, outcome.error)
        return dumps({"room": self._member.state.room.public_id})

    async def _poll(self, body: dict[str, Any], address: str) -> str:
        revision = _optional_count(body, "revision")
        event = _optional_count(body, "event")
        guest_id = (await self._authenticate(body, address, "poll")).id
        if revision is not None and revision > self._member.state.room.revision:
            # If this member is still behind afterwards, the room has lost moves through `continue_alone`.
            await self._member.read_barrier()
        if _field(body, "wait", bool, True):
            with trio.move_on_after(HEARTBEAT_S):
                await self._link.notifier.wait_until(lambda: self._member.state.room.revision != revision)
        else:
            revision = None
        if self._member.state.room.revision == revision:
            return dumps(self._heartbeat())
        async with self._reporting:
            view = self._member.state
            guest = view.room.find_guest(_token_hash(body))
            if guest is None or guest.id != guest_id:
                raise _unknown_guest()
            news = self._heartbeat() | self._reporter.events(view, guest, event)
            news["basis"] = f"{view.generation.hex()}-{view.room.revision}"
            return f'{dumps(news)[:-1]},"state":{self._reporter.state(view.room, guest)}}}'

    async def _call(self, body: dict[str, Any], address: str) -> str:
        guest_id = (await self._authenticate(body, address, "call")).id
        number = _optional_count(body, "number")
        call_id = _field(body, "id", str, "")
        if not number or not re.fullmatch(r"[ -~]{0,32}", call_id):
            raise HttpError(
                400, "A call needs a `number` of 1 or more, and an `id` of at most 32 ASCII characters."
            )
        token_hash = _token_hash(body)
        guest = self._member.state.room.guests.get(guest_id)
        last_call: LastCall | None
        if guest is not None and guest.token_hash == token_hash and number <= guest.number:
            last_call = guest.last_call  # the host would answer the same
        else:
            command = self._command(body)
            if not await self._includes_basis(body):
                command = commands.Outdated()  # only the host knows whether an earlier attempt has run the call
            caller = Caller(token_hash, address, self._unix_time())
            outcome = await self._send(commands.GuestCall(caller, number, call_id, command))
            last_call = answers.last_call_in(outcome)
        if last_call is None:
            raise _unknown_guest()
        if last_call.number != number or last_call.call_id != call_id:
            message = f"Another call has used the number {last_call.number}."
            raise HttpError(409, message, details={"number": last_call.number})
        return dumps({"revision": self._member.state.room.revision} | self._outcome(last_call.reply))

    # --- helpers ---

    async def _includes_basis(self, body: dict[str, Any]) -> bool:
        """Return whether the room's history includes the state on which the guest chose a call."""
        if body.get("basis") is None:
            return True
        basis = re.fullmatch(r"((?:[0-9a-f]{32})?)-([0-9]{1,18})", _field(body, "basis", str))
        if basis is None:
            raise HttpError(400, "`basis` must be a value from a poll, unchanged.")
        generation = bytes.fromhex(basis[1])
        revision = int(basis[2])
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
        connectivity = self._link.connectivity
        computer = f"{self._link.name}'s computer"
        if connectivity.split:
            others = ", ".join(each.name for each in connectivity.split)
            return f"The game has split: {others} continued separately. Choose on {computer} which game to keep."
        if connectivity.paused is None:
            return ""
        if connectivity.paused.is_offline:
            return f"The game is paused: {computer} is offline."
        return str(connectivity.paused)

    def _outcome(self, reply: bytes) -> dict[str, Any]:
        name, outcome = answers.parse_guest_answer_untrusted(reply)
        if outcome.error is not None:
            return {"rejected": answers.public_reason(outcome.error), "value": None}
        value = None
        if move := self._schema.methods["move"].get(name or ""):
            with suppress(Mismatch):  # the move was applied, but the host's rules return another type
                value = to_json(move.result.load(outcome.value))
        return {"rejected": None, "value": value}

    def _command(self, body: dict[str, Any]) -> Command:
        match _field(body, "type", str):
            case "move":
                return self._move_command(body)
            case "ready":
                return commands.Ready(_field(body, "is_ready", bool, True))
            case "watch":
                return commands.Watch(True)
            case "take_seat":
                return commands.Watch(False)
            case "start":
                return commands.Start()
            case "leave":
                return commands.Leave()
            case "add_bot":
                return commands.AddBot(_name({"name": "Bot"} | body))
            case "kick":
                target = _hex_field(body, "player")
                if target.startswith(BOT_PREFIX):
                    return commands.RemoveBot(target)
                return commands.Ban(target)
        raise HttpError(400, "`type` must be move, ready, watch, take_seat, start, add_bot, kick or leave.")

    def _move_command(self, body: dict[str, Any]) -> commands.Move:
        name = _field(body, "move", str)
        moves = self._schema.methods["move"]
        if (move := moves.get(name)) is None:
            raise HttpError(400, f"Unknown move {name!r:.60}; the moves are: {', '.join(moves)}.")
        if (match := _optional_count(body, "match")) is None:
            raise HttpError(400, "A move needs the number of its `match`.")
        try:
            preset = decode_untrusted(_hex_field(body, "preset")) if "preset" in body else {}
            given = _field(body, "arguments", dict, {})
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

    async def _authenticate(self, body: dict[str, Any], address: str, limit: str) -> Player:
        token_hash = _token_hash(body)
        if self._member.state.room.find_guest(token_hash) is None:
            await self._throttle("request", address)
            await self._member.read_barrier()  # the guest may have just joined through another member
        if (guest := self._member.state.room.find_guest(token_hash)) is None:
            raise _unknown_guest()
        self.active.add(guest.id)
        await self._throttle(limit, guest.id)
        return guest

    def _check_code(self, body: dict[str, Any], address: str) -> str:
        """Return the room's code if the request has it. At the limit, even a right guess is refused."""
        typed = unicodedata.normalize("NFKC", _field(body, "code", str)[:256])
        code = self._member.state.room.guest_code
        now = trio.current_time()
        buckets = self._bucket("guess", address), self._bucket("all guesses", None)
        if not all(each.has(now) for each in buckets):
            raise HttpError(429, "Too many wrong codes. Wait a moment, and try again.", RETRY_AFTER)
        if not code or not hmac.compare_digest(
            "".join(filter(str.isalnum, typed)).lower().encode(), code.encode()
        ):
            for bucket in buckets:
                bucket.take(now)
            raise HttpError(403, WRONG_CODE)
        return code

    async def _throttle(self, limit: str, key: object, amount: int = 1) -> None:
        for delay_s in (THROTTLE_S, REFUSAL_S):
            if self._bucket(limit, key).take(trio.current_time(), amount):
                return
            await trio.sleep(delay_s)
        raise HttpError(429, "Too many requests. Wait a moment, and try again.", RETRY_AFTER)

    def _bucket(self, limit: str, key: object) -> TokenBucket:
        if (bucket := self._buckets.pop((limit, key), None)) is None:
            bucket = TokenBucket(*LIMITS[limit], trio.current_time())
        if len(self._buckets) >= BUCKETS_MAX:
            del self._buckets[next(iter(self._buckets))]  # the least recently used
        self._buckets[limit, key] = bucket
        return bucket


def _check_host(request: Request) -> None:
    """Refuse names that a website could point at this computer in order to become its origin (DNS rebinding)."""
    host = re.sub(r":\d*$", "", request.header(b"host")).lower()
    if host != "localhost" and not host.endswith(".local"):
        try:
            ipaddress.ip_address(host.strip("[]"))
        except ValueError:
            raise HttpError(421, "Open this page by the computer's IP address.") from None


def _field(body: dict[str, Any], name: str, kind: type[_T], default: _T | None = None) -> _T:
    if type(value := body.get(name, default)) is not kind:
        words = {str: "a string", bool: "true or false", dict: "an object"}
        raise HttpError(400, f"`{name}` must be {words[kind]}.")
    return value


def _optional_count(body: dict[str, Any], name: str) -> int | None:
    if (value := body.get(name)) is not None and (type(value) is not int or not 0 <= value <= SAFE_INTEGER):
        raise HttpError(400, f"`{name}` must be a whole number, 0 or more.")
    return value


def _hex_field(body: dict[str, Any], name: str) -> bytes:
    try:
        return bytes.fromhex(_field(body, name, str))
    except ValueError:
        raise HttpError(400, f"`{name}` must be a value from the room's state, unchanged.") from None


def _token_hash(body: dict[str, Any]) -> bytes:
    if not re.fullmatch(r"[0-9A-Za-z_-]{32,64}", token := _field(body, "token", str)):
        raise HttpError(400, "`token` must be 32 to 64 random letters, digits, hyphens or underscores.")
    return hashlib.blake2b(token.encode(), digest_size=16).digest()


def _name(body: dict[str, Any]) -> str:
    typed = _field(body, "name", str).encode(errors="replace").decode()
    name = displayed_name(" ".join(unicodedata.normalize("NFC", typed[:1024]).split()))
    if not displayed_title(name) or len(name.encode()) > NAME_MAX:
        raise HttpError(400, "That name is too long." if displayed_title(name) else "Enter a name.")
    return name


def _unknown_guest() -> HttpError:
    return HttpError(410, "You are no longer in this room.")
