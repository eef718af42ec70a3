"""The steps that move people in and out of seats, and that start a match.

`RoomState` knows who may sit where. These functions add the order of the steps, and the calls to the game's hooks.
Everyone enters as a spectator, and `fill_seats` is the only way to a seat before the next match starts.
"""

from collections.abc import Sequence
from dataclasses import replace

from failover.rooms.game import BOT_PREFIX, NO_SEAT, InvalidMove, Player, has_guests
from failover.rooms.host import gathering
from failover.rooms.host.draft import Draft
from failover.rooms.protocol.commands import Presence
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.calls import reason_of
from failover.worlds.annotated.conversion import Plain

# --- arrivals and departures ---


def check_place(draft: Draft) -> None:
    """Raise InvalidMove if a game with guests or with a server script has no place for another player.

    The cluster makes this check for other games. With guests, it admits any computer, because it may be a screen.
    It also gives away the place of a newcomer who fails before entering, and a script has no spectators.
    """
    must_check = has_guests(draft.game) or draft.room.script is not None
    if must_check and (refusal := draft.room.refuse_player(draft.game, draft.schema.noun)):
        raise InvalidMove(refusal)


def admit(draft: Draft, newcomer: Player, *, plays: bool) -> None:
    """Add a person to the room, with a seat if they want one and one is free."""
    if needs_approval(draft, newcomer):
        draft.room = replace(draft.room, unapproved=draft.room.unapproved | {newcomer.id: True})
    _enqueue(draft, newcomer)
    if not plays:
        draft.room = draft.room.with_watcher(newcomer, draft.game)
    fill_seats(draft)


def needs_approval(draft: Draft, newcomer: Player) -> bool:
    """Return whether a newcomer may be a stranger at a computer. Even a player can become a screen later."""
    return draft.room.is_listed and has_guests(draft.game) and not newcomer.is_guest


def remove(draft: Draft, player: Player) -> None:
    """Remove a person or a bot for good."""
    draft.room = draft.room.without(player)
    draft.notify_game("on_leave", player.seat)


def replace_member(draft: Draft, former_id: bytes, new_id: bytes) -> None:
    """Give a person's place to a member that has yet to enter. To the game's hooks, the person only reconnects."""
    room = draft.room
    if room.find(former_id) is None or room.find(new_id) is not None:
        return

    def renamed(people: Sequence[Player]) -> list[Player]:
        return [replace(each, id=new_id) if each.id == former_id else each for each in people]

    watchers = tuple(new_id if each == former_id else each for each in room.watchers)
    unapproved = {new_id if key == former_id else key: value for key, value in room.unapproved.items()}
    seniors = tuple(new_id if each == former_id else each for each in room.seniors)
    room = replace(room, watchers=watchers, unapproved=unapproved, seniors=seniors)
    room = draft.schema.with_new_id(room, former_id, new_id)
    draft.room = room.seated(renamed(room.players), renamed(room.spectators))


def update_members(draft: Draft, people: Sequence[Presence]) -> None:
    """Make the room's people match the host's list."""
    listed = {each.id for each in people}
    for person in draft.room.people:
        if person.id not in listed:
            remove(draft, draft.player(person.id))  # an earlier removal may have changed the seat
    for presence in people:
        known = draft.room.find(presence.id)
        if known is None and presence.is_connected:
            _enqueue(draft, Player(NO_SEAT, presence.name, presence.id))
        elif known is not None and known.is_connected != presence.is_connected:
            set_connected(draft, known, presence.is_connected)
    _adopt_disconnected_guests(draft)
    fill_seats(draft)
    try_to_start(draft)


def _adopt_disconnected_guests(draft: Draft) -> None:
    """Start the away period of the guests who were disconnected when 0.3.0 saved the room."""
    known = (*draft.room.away, *draft.room.expired)
    for person in draft.room.people:
        if draft.game.guest_away_s and person.is_guest and not person.is_connected and person.id not in known:
            _set_away(draft, person.id, True)


def set_connected(draft: Draft, player: Player, is_connected: bool) -> None:
    """Record that a person has disconnected or reconnected."""
    was_away = draft.room.is_away(player)
    if player.is_guest:
        _set_away(draft, player.id, not is_connected)
    player = replace(player, is_connected=is_connected)
    if player.is_spectator and is_connected and not was_away:
        _enqueue(draft, player)  # the free seats may have been promised to others meanwhile
        return
    draft.room = draft.room.updated(player)
    draft.notify_game("on_reconnect" if is_connected else "on_disconnect", player.seat)


def reconnect(draft: Draft, guest: Player) -> None:
    """Record that a guest is connected, without waiting for the gateways' reports."""
    if not guest.is_connected:
        set_connected(draft, guest, True)
        fill_seats(draft)


def stop_waiting(draft: Draft, guest_id: bytes) -> None:
    """Record that a guest has been disconnected for `Game.guest_away_s`. This frees no seat."""
    if guest_id in draft.room.away:
        _set_away(draft, guest_id, False)
        draft.room = replace(draft.room, expired=(*draft.room.expired, guest_id))
        try_to_start(draft)


def _set_away(draft: Draft, guest_id: bytes, is_away: bool) -> None:
    away = set(draft.room.away) - {guest_id}
    if is_away and draft.game.guest_away_s:
        away.add(guest_id)
    expired = set(draft.room.expired) - {guest_id}
    draft.room = replace(draft.room, away=tuple(sorted(away)), expired=tuple(sorted(expired)))


def add_bot(draft: Draft, name: str) -> None:
    """Give a free seat to a new bot."""
    if not draft.room.free_seats(draft.game):
        raise InvalidMove("There is no free seat.")
    bot_id = BOT_PREFIX + b"r%d" % draft.room.revision
    _enqueue(draft, Player(NO_SEAT, name[:64], bot_id, is_bot=True))
    fill_seats(draft)


def remove_bot(draft: Draft, bot_id: bytes) -> None:
    """Remove a bot, if it is still in the room."""
    bot = draft.room.find(bot_id)
    if bot is not None and bot.is_bot:
        remove(draft, bot)
        fill_seats(draft)


def _enqueue(draft: Draft, player: Player) -> None:
    """Put a person or a bot at the end of the spectators."""
    others = [each for each in draft.room.spectators if each.id != player.id]
    draft.room = draft.room.seated(draft.room.players, [*others, player])


# --- seats ---


def set_watching(draft: Draft, player: Player, is_watching: bool) -> None:
    """Record whether a person wants a seat."""
    room = draft.room
    if is_watching and player.id not in room.watchers:
        draft.room = room.with_watcher(player, draft.game)
    elif not is_watching and room.as_current(player, draft.game).is_spectator:
        draft.room = room.without_watcher(player, draft.game)
    fill_seats(draft)


def fill_seats(draft: Draft) -> None:
    """Give the free seats to the spectators who have waited longest."""
    for spectator in draft.room.spectators:
        if not draft.room.is_available(spectator) or spectator.id in draft.room.refusals:
            continue
        if draft.room.phase == "playing" and not spectator.is_connected:
            continue  # a running match must not start to wait for a guest who is away
        seated = draft.room.with_seat_for(spectator, draft.game)
        if seated is not None:
            _take_seat(draft, spectator.id, seated)


def _take_seat(draft: Draft, player_id: bytes, seated: RoomState) -> None:
    """Continue with the room `seated`, unless `on_join` fails."""
    before = draft.room
    draft.room = seated
    if seated.phase != "playing":
        return
    try:
        draft.call("on_join", draft.player(player_id))
    except InvalidMove as rejection:
        draft.room = replace(before, refusals=before.refusals | {player_id: reason_of(rejection)})


# --- matches ---


def try_to_start(draft: Draft) -> None:
    """Start a match if everyone is ready. If `setup` refuses, keep the changes so far, and record why."""
    refusal = draft.attempt(lambda: start_if_ready(draft)).error or ""
    if draft.schema.lobby is not None and refusal != draft.room.start_refusal:
        draft.room = replace(draft.room, start_refusal=refusal)


def start_if_ready(draft: Draft) -> None:
    """Start a match if everyone is ready. Raises InvalidMove if `setup` refuses."""
    draft.room = gathering.start_if_full(draft.room, draft.game.max_players)
    lineup = draft.room.lineup(draft.game)
    if draft.room.phase == "playing" or len(lineup) < draft.game.min_players:
        return
    people = [each for each in lineup if not each.is_bot]
    if any(each.is_connected for each in people) and all(each.is_ready for each in people):
        start(draft)


def start(draft: Draft) -> None:
    """Seat the lineup, and call `setup`."""
    room = draft.room
    lineup = room.lineup(draft.game)
    if len(lineup) < draft.game.min_players:
        raise InvalidMove(f"The match needs {draft.game.min_players} players, and has {len(lineup)}.")
    players = [replace(each, is_ready=False) for each in lineup]
    spectators = [replace(each, is_ready=False) for each in room.people if each not in lineup]
    draft.room = replace(
        room.seated(players, spectators),
        phase="playing",
        match=room.match + 1,
        result=Plain(None),
        refusals={},
        start_refusal="",
    )
    draft.call("setup")
    for player in draft.room.players:
        if not player.is_connected:  # games rely on this call to precede `on_reconnect`
            draft.notify_game("on_disconnect", player.seat)
