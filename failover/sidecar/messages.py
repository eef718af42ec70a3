"""All that a game may say: a method for each type of message, which takes its fields and returns the answer.

What is not `async` is carried out in the order in which it came.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any

import failover
from failover.machines import ABSENT, Absent
from failover.machines.coding import number
from failover.service.http.member_calls import plain
from failover.sidecar import json_text
from failover.sidecar.calls import Object
from failover.sidecar.follower import Follower
from failover.sidecar.game import ANSWERED, Game
from failover.sidecar.hosting import Hosting
from failover.sidecar.machine import BODY_SIZE_MAX, DIGEST, command
from failover.sidecar.session import Session


class Messages:
    """Of one game, while the member is open."""

    def __init__(self, session: Session, game: Game, follower: Follower, hosting: Hosting) -> None:
        self._member = session.member
        self._session, self._game, self._follower, self._hosting = session, game, follower, hosting

    # --- the state ---

    async def request(self, id: int, body: Any) -> object:  # noqa: A002 - as the game calls it
        """Ask the host to have every game apply this. The answer is its `command`."""
        await self._member.request(command(self._game.tag(id), _written(body, BODY_SIZE_MAX)))
        return ANSWERED

    def snapshot(self, index: int, part: str, more: bool = False) -> None:
        """A piece of the game's state, as it was when `snapshot` came with this index."""
        self._follower.snapshot_part(index, part, more=more)

    async def digest(self, index: int, digest: str) -> None:
        """What stands for the game's whole state after the command at this index: equal states, equal texts."""
        short = hashlib.blake2b(json_text.written(digest), digest_size=16).digest()
        await self._member.request(number(DIGEST, 1) + number(index) + short)

    async def write(self, write: Object, expect: Object | None = None) -> bool:
        """Give keys new values, null deletes; only if all keys of `expect` have these values, null is none."""
        return await self._session.dictionary.transact(_values(expect or {}), _values(write))

    # --- what only the game of the host may do ---

    def propose(self, epoch: str, body: Any, request: int | None = None, id: int | None = None) -> object:  # noqa: A002
        """Have every game apply this, in answer to a request or not."""
        tag = b"" if id is None else self._game.tag(id)
        self._hosting.propose(epoch, _written(body, BODY_SIZE_MAX), request, tag)
        return ANSWERED

    def refuse(self, epoch: str, request: int, why: str = "") -> None:
        """Refuse a request; nothing of it happens."""
        self._hosting.refuse(epoch, request, why)

    # --- what is not worth a promise ---

    def send(self, body: Any, to: str = "all", epoch: str | None = None) -> None:
        """Send to "all" others, to the "host" or to one member; with `epoch`, as the host."""
        text = json_text.written(body)
        receiver: Any = to if to in ("all", "host") else _member(to)
        if epoch is None:
            self._member.send_unreliable(text, receiver)
        else:
            self._hosting.send_unreliable(epoch, text, receiver)

    # --- members ---

    async def invite(self, uses: int = 1, expires_s: float = 86_400.0) -> str:
        """Return a ticket."""
        return await self._member.invite(uses=uses, expires_s=expires_s)

    async def short_code(self, uses: int = 1, valid_s: float = 600.0, listed: str = "") -> str:
        """Return a short code for the same LAN; with `listed`, a title under which `games` finds it."""
        return await self._member.short_code(uses=uses, valid_s=valid_s, listed=listed)

    def relist(self, title: str) -> None:
        """Change that title."""
        self._member.relist(title)

    def close_short_code(self) -> None:
        """Nobody can join by it any more."""
        self._member.close_short_code()

    def admit(self, member: str) -> None:
        """Let in who asked by `join_requested`."""
        self._member.admit(_member(member))

    def reject(self, member: str, why: str = "") -> None:
        """Do not."""
        self._member.refuse(_member(member), why)

    async def remove(self, member: str) -> None:
        """End a membership for good."""
        await self._member.remove(_member(member))

    async def leave(self) -> None:
        """End this one for good."""
        await self._member.leave()

    async def hand_over(self, to: str | None = None) -> None:
        """Have another member host."""
        await self._member.hand_over(_member(to) if to else None)

    def loss(self) -> Mapping[str, Any]:
        """Return what going on alone would give up."""
        return _loss(self._member.loss())

    async def continue_alone(self, accept_loss: bool = False) -> Mapping[str, Any]:
        """Go on without the others; return what was given up."""
        return _loss(await self._member.continue_alone(accept_loss=accept_loss))

    def status(self) -> Any:
        """Return all that the member knows of itself and of the others."""
        return plain(self._member.status())


def _written(value: Any, size_max: int) -> bytes:
    text = json_text.written(value)
    if len(text) > size_max:
        raise failover.UsageError(f"this has {len(text)} bytes as JSON; at most {size_max} are allowed")
    return text


def _values(fields: Object) -> dict[str, bytes | Absent]:
    return {key: ABSENT if value is None else json_text.written(value) for key, value in fields.items()}


def _member(text: str) -> failover.MemberId:
    try:
        return failover.MemberId(bytes.fromhex(text))
    except ValueError:
        raise failover.UsageError(f"{text!r:.70} is no member: take the id from `members`") from None


def _loss(loss: failover.Loss) -> Mapping[str, Any]:
    return {**plain(loss), "entries": loss.entries}
