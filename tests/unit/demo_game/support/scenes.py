"""Sets up every screen of the game with sample data, for the gallery and the layout and contrast tests.

The positions come from the real game rules. Only the connection to the cluster is faked, by `Played`.
"""

import os
import shutil
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import failover
from demo_game.client.attack_queue import AttackQueue, NewDice
from demo_game.client.config import SessionConfig
from demo_game.client.error_text import opening_error
from demo_game.client.host_changes import HostChange, HostChanges
from demo_game.play.home_folder import STORAGE
from demo_game.play.network_text import ONLY_LINK, TWO_COMPUTERS, TWO_UNPROTECTED
from demo_game.play.recorder import GameRecorder
from demo_game.replay.replay import Replay
from demo_game.rules import balance, rules
from demo_game.rules.bots import Skill, decide
from demo_game.rules.land import SMALL, STANDARD
from demo_game.table.agreement import Agreement
from demo_game.table.commands import Attack
from demo_game.table.table import Clock, Line, LineKind, Options, Phase, Seat, Standing, Table
from demo_game.window.data.played_games import PlayedGame
from demo_game.window.data.saved import SavedGame
from demo_game.window.game import Game
from demo_game.window.screens.board import Board
from demo_game.window.screens.lobby import Lobby
from demo_game.window.screens.menu import Menu
from demo_game.window.screens.network_card import Network
from demo_game.window.screens.opening import OpeningScreen
from demo_game.window.screens.other_homes import CheckCard
from demo_game.window.screens.overlays import ContinueAloneCard, GiveUpCard, Pause, Remove, SettingsCard, SplitCard
from demo_game.window.screens.replays import Replays
from demo_game.window.screens.results import Results
from demo_game.window.screens.rules_card import Rules
from demo_game.window.screens.running_games import RunningGames
from demo_game.window.screens.screen import Screen
from demo_game.window.screens.statistics import StatisticsCard
from failover import Outage
from failover.doctor.checks import Findings
from failover.net.addresses import Address
from failover.net.lan.lan_sockets import LAN_DENIED
from failover.net.port_mapping.protocol import ALLOW_MAPPING, MappingFailed, NoPublicAddress
from failover.net.relay.names import parse
from failover.node.bootstrap.join_diagnosis import _diagnose_addresses
from failover.node.discovery import short_codes
from failover.node.discovery.relay_lookup import RelayProbe
from failover.node.recovery.interruption import describe_disks
from failover.node.recovery.pauses.countdown import Wait

TICKET = "failover1-" + "K7QF3MDA22XYQZ5A" * 16
RELAY = failover.RelayStatus("relay.example.org:7790", True, "", "203.0.113.9:50123", 23.4)
RELAY_DOWN = replace(RELAY, is_connected=False, problem="no response", cause="unresponsive")
LONG = "Wilhelmina Aurelia von Württemberg"[:32]
NAMES = ("Ada", "Björn", "Chloé", "Дмитрий", "Ελευθερία Παπαδοπούλου του Νίκου", LONG, "W" * 32, "שרה אברהם")
PLAIN = ("Ada", "Björn", "Chloé", "Dmitri", "Eve", "Farid", "Grace", "Hana")


def member_id(number: int) -> failover.MemberId:
    return failover.MemberId(bytes([number + 1]) * 32)


@dataclass
class Played:
    """A fake `Client` that holds a fixed table and ignores requests."""

    table: Table
    place: int = 0
    me: bytes = member_id(0)
    is_host: bool = True
    status: Any = None
    host_changes: HostChanges = field(default_factory=HostChanges)
    agreement: Agreement = field(default_factory=Agreement)
    ticket: str = ""
    code: str = ""
    code_error: str = ""
    crash_warning: str = ""
    crash_note: str = ""
    pending: Any = None
    pending_s: float = 1.0
    error: str = ""
    is_open: bool = True
    is_known: bool = True
    is_rejoining: bool = False
    notices: list[str] = field(default_factory=list)
    config: SessionConfig = field(default_factory=lambda: SessionConfig("Ada", Path("data")))
    attacks: AttackQueue = field(default_factory=lambda: AttackQueue(lambda: None))
    recorder: GameRecorder = field(default_factory=GameRecorder)
    used: int = 15_000

    def keep_waiting(self) -> None:
        self.host_changes.chose_to_wait = True

    def used_ms(self, now: float) -> int:
        return self.used

    @property
    def replays(self) -> SimpleNamespace:
        return SimpleNamespace(recorder=self.recorder, store=self._store_replay)

    def poll(self) -> bool:
        return False

    def loss(self) -> Future[failover.Loss]:
        future: Future[failover.Loss] = Future()
        future.set_result(failover.Loss(failover.LogIndex(90), failover.LogIndex(93), 0, (member_id(1),)))
        return future

    def _store_replay(self, store: Callable[[Replay], None]) -> None:
        from tests.unit.demo_game.support.replays import short_game

        if short_game(12).names == tuple(seat.name for seat in self.table.seats):
            store(short_game(12))

    def close(self) -> None:
        pass

    def ask(self, *what: object, **how: object) -> None:
        pass

    def ready(self) -> None:
        pass


def met(number: int, name: str, *, is_split: bool = True) -> failover.GenerationMet:
    """Return the event for meeting a member that is running another copy of the game."""
    member, generation = failover.MemberId(member_id(number)), failover.Generation(bytes(16))
    return failover.GenerationMet(member, generation, failover.LogIndex(9), True, is_split, name)


def table_of(
    players: int, moves: int, *, names: tuple[str, ...] = PLAIN, small: bool = False, seed: int = 3, bots: int = 0
) -> Table:
    """Return the table after bots have played `moves` moves, or the final table if the game ends sooner."""
    position = rules.deal(balance.seed_number(seed), players, SMALL if small else STANDARD)
    history, battle = [bytes(position.owners.count(k) for k in range(players))], None
    thrown = [[0, 0] for _ in range(players)]
    for _ in range(moves):
        before = position
        position, fought = rules.play(position, decide(position, Skill.MEDIUM))
        battle = fought or battle
        if fought is not None:
            for seat, dice in ((fought.seat, fought.attack), (fought.foe, fought.defence)):
                thrown[seat][0] += len(dice)
                thrown[seat][1] += sum(dice)
        if position.round > before.round:
            history.append(bytes(position.owners.count(k) for k in range(players)))
        if position.outcome is not None:
            break
    seats = tuple(
        Seat(
            member_id(k) if k < players - bots else b"",
            0,
            names[k],
            k,
            skill=0 if k < players - bots else 3,
            dice_thrown=thrown[k][0],
            pips=thrown[k][1],
        )
        for k in range(players)
    )
    lines = (
        Line(1, LineKind.HOST, 255, "The table is open."),
        Line(2, LineKind.CHAT, 1, "my battery is dying, brb"),
        Line(3, LineKind.HOST, 255, f"{names[1]} left. {names[0]} hosts now. Same dice."),
        Line(4, LineKind.CHAT, 2 % players, "did not even notice"),
        Line(5, LineKind.STORY, 255, f"{names[2 % players]} is out, beaten by {names[0]}."),
        Line(
            6, LineKind.CHAT, 0, "a rather long line that has to be broken somewhere, I would say, or even twice"
        ),
    )
    return Table(
        phase=Phase.OVER if position.outcome else Phase.PLAY,
        game=1,
        options=Options(players=players, map=0 if small else 1),
        seats=seats,
        position=position,
        clock=Clock(1, 15_000, 100_000, 85_000, 99_000),
        battle=battle,
        history=tuple(history),
        lines=lines,
        host=member_id(0),
        hosts=2,
    )


def with_turn_of(table: Table, place: int) -> Table:
    """Return a copy of the table in which it is the turn of the seat at index `place`."""
    assert table.position is not None
    return replace(table, position=replace(table.position, seat=place))


def status_of(table: Table, gone: tuple[int, ...] = ()) -> failover.Status:
    """Return the host's `Status` for this table. The members whose indexes are in `gone` are disconnected."""
    people = [seat for seat in table.seats if seat.is_person]
    members = tuple(
        failover.MemberStatus(
            member=failover.MemberId(seat.member),
            name=seat.name,
            kind="voter" if number < 5 else "learner",
            votes=number < 5,
            is_host=number == 0,
            is_connected=number not in gone,
            round_trip_ms=None if number == 0 else 3.7 * number,
            hint=250 - 20 * number,
            versions=None,  # type: ignore[arg-type]
            link=None
            if number == 0
            else failover.LinkStatus(
                f"192.168.178.{20 + number}:5012{number}", "lan", 60.0, 0, 3.7, 1.1, 0.4, 0.01, 9, 9, 9, 9, 1, 0, 0
            ),
        )
        for number, seat in enumerate(people)
    )
    return failover.Status(
        member=member_id(0),
        name=people[0].name,
        generation=failover.Generation(bytes(16)),
        role="leader",
        term=failover.Term(4),
        epoch=None,
        host=member_id(0),
        last_log_index=failover.LogIndex(1283),
        commit_index=failover.LogIndex(1283),
        applied_index=failover.LogIndex(1283),
        durable_index=failover.LogIndex(1281),
        snapshot_index=failover.LogIndex(0),
        digest=bytes(16),
        members=members,
        left_behind=(),
        failures_survived=1,
        next_hosts=tuple(each.member for each in members[1:]),
        promise_ms=75.0,
        timeline=(),
        dropped={},
        version=1,
        level=1,
        trouble="",
        slow_snapshot_ms=0.0,
    )


def played(table: Table, **what: Any) -> Played:
    """Return a fake client to `table` with all members connected."""
    client = Played(table, status=status_of(table), **what)
    for index in (8, 16):
        client.agreement.record(index, bytes.fromhex("9c1e77a0") + bytes(12))
    return client


def with_relay(client: Played, relay: failover.RelayStatus) -> Played:
    """Set the state of the client's relay, and return the client."""
    client.status = replace(client.status, relay=relay)
    return client


def moved(client: Played, now: float, count: int = 1) -> Played:
    """Record `count` host migrations at time `now`, and return the client."""
    for number in range(count):
        seal, table = bytes([0x7F, 0x30, number, 0xC2]), client.table
        target, silence_ms = table.seats[0].name, 74.2 + number
        move = HostChange(
            now,
            "Björn",
            table.seats[1].member,
            target,
            "silent",
            silence_ms,
            9.6,
            4.1,
            seal,
            seal,
            table.game,
        )
        client.host_changes.recent.append(move)
    return client


Shot = tuple[str, Callable[[Game], None]]


def shots() -> Iterator[Shot]:
    """Yield the name of each screen and a function that makes a `Game` show it."""
    lobby_table = replace(
        table_of(8, 0, names=NAMES), phase=Phase.LOBBY, position=None, battle=None, history=(), game=0
    )

    def at(scene_of: Callable[[Game], Screen], client: Played | None, *overlays: Callable[[Game], Screen]) -> Any:
        def show(game: Game) -> None:
            game.client = client  # type: ignore[assignment]
            game.show(scene_of(game))
            for overlay in overlays:
                game.open_overlay(overlay(game))

        return show

    yield "menu", at(Menu, None)
    yield "menu-games", _with_games
    yield "menu-running", _with_running(1)
    yield "menu-running-two", _with_running(2)
    yield "menu-running-many", _with_running(7)
    yield "running-games", _with_running(20, card=True)
    yield "remove-game", _removing_a_game
    for name, error in _JOIN_ERRORS.items():
        yield name, partial(_joined_in_vain, "T9XB-K7QF-3MDA", error)
    yield "menu-trouble", at(lambda g: Menu(g, "This game is already open in another window."), None)
    yield "menu-long-name", _long_name
    yield "opening", at(OpeningScreen, played(table_of(4, 0)))
    for name, missing in (("opening-waiting", ("Chloé",)), ("opening-waiting-many", NAMES[3:7])):
        waiting = Played(Table(), is_known=False)
        waiting.host_changes.on_event(failover.QuorumLost(1, 1 + len(missing), missing), Table(), 0.0)
        yield name, at(OpeningScreen, waiting)
    split = Played(Table(), is_known=False)
    for event in (failover.QuorumLost(1, 2, ("Chloé",)), met(1, "Björn")):
        split.host_changes.on_event(event, Table(), 0.0)
    yield "opening-split", at(OpeningScreen, split)
    few = replace(
        lobby_table,
        seats=tuple(
            replace(s, nonce_hash=b"x" * 32 if k == 0 else b"") for k, s in enumerate(table_of(3, 0, bots=1).seats)
        ),
        options=Options(players=6),
    )
    yield "lobby", at(Lobby, played(few, ticket=TICKET, code="K7QF-3MDA"))
    ready = replace(
        lobby_table,
        seats=tuple(
            replace(s, nonce_hash=b"x" * 32, away_ms=5 if k == 2 else 0) for k, s in enumerate(lobby_table.seats)
        ),
    )
    yield "lobby-by-mistake", _by_mistake(few)
    yield "lobby-full", at(Lobby, played(ready, ticket=TICKET, code="K7QF-3MDA"))
    for name, code, relay in (("internet", "T9XB-K7QF-3MDA", RELAY), ("relay-down", "WWWW-WWWW-WWWW", RELAY_DOWN)):
        yield f"lobby-{name}", at(Lobby, with_relay(played(few, ticket=TICKET, code=code), relay))
    unmapped = played(few, ticket=TICKET, code="K7QF-3MDA")
    unmapped.status = replace(unmapped.status, mapping_problem=NoPublicAddress("192.168.0.2").player_text)
    yield "lobby-unmapped", at(Lobby, unmapped)
    yield "lobby-only-link", at(Lobby, played(ready, ticket=TICKET, code="K7QF-3MDA", crash_warning=ONLY_LINK))
    pair = replace(few, seats=few.seats[:2], options=Options(players=2))
    for name, note in (("two", TWO_COMPUTERS), ("two-unprotected", TWO_UNPROTECTED)):
        client = played(pair, ticket=TICKET, code="K7QF-3MDA", crash_note=note)
        client.status = replace(client.status, failures_survived=0, survives_crash=note == TWO_COMPUTERS)
        yield f"lobby-{name}", at(Lobby, client)
        yield f"network-{name}", at(Lobby, client, Network)
    yield "lobby-guest", at(Lobby, played(lobby_table, place=3, me=member_id(3), is_host=False))
    mine = with_turn_of(table_of(6, 61), 0)
    yield "board", at(Board, played(mine))
    yield "board-aim", _aiming(played(mine))
    yield "board-keys", _with_keys(played(mine))
    full = table_of(8, 70, names=NAMES)
    yield "board-eight", at(Board, _absent(played(full, place=2, me=member_id(2), is_host=False)))
    yield "board-eight-mine", at(Board, played(with_turn_of(full, 6), place=6, me=member_id(6)))
    yield "board-small", at(Board, played(with_turn_of(table_of(2, 30, small=True), 1), place=1, me=member_id(1)))
    yield "board-dev", _dev(at(Board, played(mine)))
    yield "board-eight-dev", _dev(at(Board, played(full)))
    yield "board-last-seconds", at(Board, played(mine, used=41_000))
    yield "board-watching", at(Board, played(table_of(4, 40), place=-1, me=b"?" * 32, is_host=False))
    yield "banner-moved", _then(at(Board, played(mine)), lambda g: moved(g.client, g.now()))  # type: ignore[arg-type]
    yield (
        "banner-silent",
        _then(at(Board, played(mine)), lambda g: setattr(g.client.host_changes, "no_host_since", g.now() - 1.3)),
    )  # type: ignore[union-attr]
    two = played(table_of(2, 20))
    two.host_changes.on_event(failover.QuorumLost(1, 2, ("Björn",)), Table(), 0.0)
    yield "banner-alone", at(Board, two)
    yield "continue-alone", at(Board, two, ContinueAloneCard)
    outages = {
        "countdown": Outage(continues_in_s=4, can_continue=True),
        "offline": Outage(is_offline=True, can_continue=True),
        "no-countdown": Outage(why_no_countdown=Wait.NO_RELAY.value, can_continue=True),
        "disk": Outage(problem=describe_disks(["Björn"])),
        "newer-copy": Outage(
            advice="Dora has a newer copy of the game. Ask Dora to continue, and you will follow."
        ),
    }
    for name, outage in outages.items():
        pair = played(table_of(2, 20))
        pair.host_changes.on_event(two.host_changes.quorum, Table(), 0.0)
        pair.host_changes.on_outage(outage)
        yield f"banner-outage-{name}", at(Board, pair)
    eight = played(full)
    eight.host_changes.on_event(
        failover.QuorumLost(2, 5, ("Wilhelmina Fotheringham", "Dora", "Emil")), Table(), 0.0
    )
    yield "banner-alone-eight", at(Board, eight)
    split = played(mine)
    split.host_changes.on_event(met(1, "Björn"), Table(), 0.0)
    yield "banner-split", at(Board, split)
    yield "join-after-split", at(Board, split, SplitCard)
    removal = played(mine)
    removal.host_changes.on_event(replace(met(1, "Björn"), kicked=("Dora",)), Table(), 0.0)
    yield "join-after-removal", at(Board, removal, SplitCard)
    paused = played(mine)
    paused.host_changes.on_event(failover.QuorumLost(1, 3, ("Dora",)), Table(), 0.0)
    paused.host_changes.on_event(met(1, "Björn"), Table(), 0.0)
    yield "banner-split-paused", at(Board, paused)
    running = played(mine)
    running.host_changes.on_event(replace(met(1, "Björn"), has_host=False), Table(), 0.0)
    yield "join-paused-game", at(Board, running, SplitCard)
    pending = played(mine)
    attack = next(rules.attacks(mine.position))  # type: ignore[arg-type]
    pending.pending = Attack(mine.turn, mine.step, attack.source, attack.target)
    yield "board-pending", at(Board, pending)
    for learned, name in enumerate(("hint-choose", "hint-end")):
        yield name, _learned(at(Board, played(mine)), learned)
    yield "hint-attack", _learned(_aiming(played(mine)), 0)
    yield "board-taken", _taken(played(with_turn_of(full, 2), place=2, me=member_id(2)))
    yield "board-new-dice", _new_dice(played(mine))
    yield "board-few-win", at(Board, played(_few_left(mine)))
    yield "give-up", at(Board, played(_few_left(mine)), GiveUpCard)
    slept = replace(mine, seats=(replace(mine.seats[0], missed=2), *mine.seats[1:]))
    yield "board-bot-plays", at(Board, played(slept))
    over = table_of(4, 2_000, seed=5)
    assert over.phase is Phase.OVER
    yield "over", at(Board, moved(played(over), -100.0, 2), Results)
    over_eight = table_of(8, 3_000, seed=5, names=NAMES)
    for place in range(4):
        yield f"over-place-{place}", _ended(place)
    yield "over-gave-up", _ended(0, gave_up=True)
    yield "over-eight", at(Board, moved(played(over_eight), -100.0, 8), Results)
    yield "rules", at(Board, played(mine), Rules)
    yield "network", at(Board, moved(played(full), -100.0, 8), Network)
    lobby_card = partial(Remove, member=member_id(1), name="Wilhelmina Fotheringham")
    yield "remove", at(Lobby, played(lobby_table), lobby_card)
    yield "network-gone", at(Board, _gone(played(full)), Network)
    yield "network-relay", at(Board, with_relay(played(mine), RELAY), Network)
    fragile = with_relay(moved(played(full, crash_warning=ONLY_LINK), -100.0, 8), RELAY_DOWN)
    yield "network-relay-down", at(Board, fragile, Network)
    yield "board-only-link", at(Board, played(mine, crash_warning=ONLY_LINK))
    yield "settings", at(Menu, None, SettingsCard)
    yield "settings-relay", _with_settings(relay="relay.example.org", relay_key="sesame", map_port=True)
    yield "settings-relay-invalid", _with_settings(relay="sesame@https://relay.example.org/")
    yield "network-check", at(Menu, None, CheckCard)
    yield "network-check-result", _then(at(Menu, None, CheckCard), _with_longest_verdict)
    yield "pause", at(Board, played(mine), Pause)
    yield "toasts", _then(at(Board, played(mine)), _toast)
    yield "replay", _replay
    yield "replays", _replays
    yield "replays-none", at(Menu, None, Replays)
    yield "statistics", _statistics
    yield "statistics-none", at(Menu, None, StatisticsCard)


def _learned(show: Callable[[Game], None], learned: int) -> Callable[[Game], None]:
    def shown(game: Game) -> None:
        game.saved.settings = replace(game.saved.settings, learned=learned)
        show(game)

    return shown


def _few_left(table: Table) -> Table:
    """Return a copy of the table in round 9, with only three territories left to the first seat."""
    assert table.position is not None
    owners = bytearray(table.position.owners)
    for place in [place for place, owner in enumerate(owners) if owner == 0][3:]:
        owners[place] = 2
    return replace(table, position=replace(table.position, owners=bytes(owners), round=9))


def _taken(client: Played) -> Callable[[Game], None]:
    def show(game: Game) -> None:
        game.client = client  # type: ignore[assignment]
        board = Board(game)
        assert client.table.position is not None
        others = [t for t, owner in enumerate(client.table.position.owners) if owner != client.place][:5]
        board._changes.taken = {t: client.table.position.owners[t] for t in others}
        game.show(board)

    return show


def _new_dice(client: Played) -> Callable[[Game], None]:
    def show(game: Game) -> None:
        client.table = with_turn_of(client.table, 1)
        game.client = client  # type: ignore[assignment]
        board = Board(game)
        assert client.table.position is not None
        own = [t for t, owner in enumerate(client.table.position.owners) if owner == 0]
        dice = tuple((t, 1 + k % 2) for k, t in enumerate(own[::2]))
        board._changes.update([], [NewDice(0, dice)], 0, game.now())
        game.show(board)

    return show


def _with_games(game: Game) -> None:
    game.client = None
    game.show(Menu(game))
    game.browser.stop()
    game.browser.games = tuple(
        failover.ListedGame(f"{name[:24]} · {k + 1} of 4 seats", "K7QF-3MDA", f"192.168.178.{k + 20}:5012{k}")
        for k, name in enumerate(NAMES)
    )
    scene = game.screen
    scene.fields["ticket"].put("K7QF-3MDA")


def _with_running(count: int, *, card: bool = False) -> Callable[[Game], None]:
    """Return a function that shows the menu with `count` saved games to rejoin."""

    def show(game: Game) -> None:
        folder = game.saved.folder / "left"
        folder.mkdir(exist_ok=True)
        (folder / STORAGE).touch()
        people = (NAMES[1:3], (LONG,), (), NAMES[1:], NAMES[4:7])
        now = time.time()
        left = [
            SavedGame(str(folder), "Ada", f"round {k + 7}", now - 130 * 2**k, people=people[k % 5])
            for k in range(count)
        ]
        game.saved.write("games.json", [asdict(each) for each in left])
        _with_games(game)
        game.screen.fields["ticket"].clear()
        if card:
            game.open_overlay(RunningGames(game))
        shutil.rmtree(folder)

    return show


def _removing_a_game(game: Game) -> None:
    _with_running(4, card=True)(game)
    game.top.act("forget 0")


def _by_mistake(table: Table) -> Callable[[Game], None]:
    """Return a function that shows a new lobby while the player's previous game is still in progress."""

    def show(game: Game) -> None:
        _with_running(1)(game)
        here = played(replace(table, seats=table.seats[:1]), ticket=TICKET, code="K7QF-3MDA")
        game.client = here  # type: ignore[assignment]
        lobby = Lobby(game)
        lobby._previous_game = SavedGame("x", "Ada", "round 7", time.time() - 130, people=NAMES[1:])
        game.show(lobby)

    return show


_JOIN_ERRORS = {
    "menu-error": failover.Unreachable(cause="code_not_found", player_text=short_codes._NOT_ON_THIS_NETWORK),
    "menu-error-no-relay": failover.Unreachable(cause="no_relay", player_text=short_codes._NEEDS_RELAY),
    "menu-error-private": _diagnose_addresses("", [Address("192.168.1.5", 1)], is_nearby=True),
    "menu-error-nat": _diagnose_addresses("", [Address("11.22.1.1", 1)], is_nearby=False),
    "menu-error-macos": failover.Unreachable(LAN_DENIED, cause="lan_blocked"),
}


def _joined_in_vain(code: str, error: failover.Unreachable, game: Game) -> None:
    game.client, game.typed = None, code
    game.show(Menu(game, opening_error(error)))
    game.typed = code


def _with_settings(**settings: Any) -> Callable[[Game], None]:
    def show(game: Game) -> None:
        game.client, game.saved.settings = None, replace(game.saved.settings, **settings)
        game.show(Menu(game))
        game.open_overlay(SettingsCard(game))

    return show


def _with_longest_verdict(game: Game) -> None:
    failure = MappingFailed("the router refused", ALLOW_MAPPING)
    relays = {parse("relay.invalid"): RelayProbe("it does not respond", None, None)}
    game.top.check._result = Findings(7777, ("10.0.0.2",), lan_problem="blocked", relays=relays, mapping=failure)


def _long_name(game: Game) -> None:
    game.client = None
    game.show(Menu(game))
    game.screen.fields["name"].clear()
    game.screen.fields["name"].type("Wilhelmina Aurelia von Württemberg")
    game.focus = "name"


def _aiming(client: Played) -> Callable[[Game], None]:
    def show(game: Game) -> None:
        game.client = client  # type: ignore[assignment]
        board = Board(game)
        game.show(board)
        assert client.table.position is not None
        attack = max(rules.attacks(client.table.position), key=lambda a: client.table.position.dice[a.source])  # type: ignore[union-attr]
        board._aim.chosen, board._aim.pointed = attack.source, attack.target

    return show


def _with_keys(client: Played) -> Callable[[Game], None]:
    def show(game: Game) -> None:
        _aiming(client)(game)
        board = game.screen
        assert isinstance(board, Board)
        board._aim.cursor, board._aim.pointed = board._aim.pointed, -1
        board._shows_cursor = game.shows_focus = True

    return show


def _absent(client: Played) -> Played:
    seats = list(client.table.seats)
    seats[1] = replace(seats[1], away_ms=88_000)
    seats[4] = replace(seats[4], standing=Standing.SURRENDERED)
    seats[5] = replace(seats[5], standing=Standing.LEFT)
    client.table = replace(client.table, seats=tuple(seats))
    return client


def _gone(client: Played) -> Played:
    client.status = status_of(client.table, gone=(1, 3, 5))
    return client


def _dev(show: Callable[[Game], None]) -> Callable[[Game], None]:
    def shown(game: Game) -> None:
        show(game)
        game.dev = True

    return shown


def _then(show: Callable[[Game], None], then: Callable[[Game], object]) -> Callable[[Game], None]:
    def shown(game: Game) -> None:
        show(game)
        then(game)

    return shown


def _toast(game: Game) -> None:
    game.toast("An attack needs at least two dice.")
    game.toast("It is not known whether your last move went through. Check the map, and try again if it did not.")


def _ended(place: int, *, gave_up: bool = False) -> Callable[[Game], None]:
    """Return a function that shows the results of a recorded game to the player in seat `place`."""

    def show(game: Game) -> None:
        from demo_game.replay.replay import tables
        from tests.unit.demo_game.support.replays import short_game

        *_, (_, table, _) = tables(short_game(12))
        seats = list(table.seats)
        if gave_up:
            seats[place] = replace(seats[place], standing=Standing.SURRENDERED)
        client = played(
            replace(table, seats=tuple(seats)), place=place, config=SessionConfig("Ada", Path("data"), solo=True)
        )
        game.client = client  # type: ignore[assignment]
        game.show(Board(game))
        game.open_overlay(Results(game))
        game.overlays[0]._since = game.now() - 2.0  # type: ignore[attr-defined]

    return show


def _replays(game: Game) -> None:
    from tests.unit.demo_game.support.replays import short_game

    folder = game.saved.folder / "replays"
    (folder / "latest").mkdir(parents=True, exist_ok=True)
    for number in range(7):
        short_game(1 + number).save(folder / "latest" / f"20250101-12000{number}.hexhold")
    (folder / "20250102-120000.hexhold").write_bytes(b"no replay")
    for path in folder.glob("**/*.hexhold"):
        os.utime(path, (1_735_732_800, 1_735_732_800))
    game.client = None
    game.show(Menu(game))
    card = Replays(game)
    while card.step(0.0):
        pass
    game.open_overlay(card)
    shutil.rmtree(folder)


def _statistics(game: Game) -> None:
    ranks = (4, 3, 1, 2, 1, 1, 1, 1, 4, 2, 3, 2, 1, 1, 5, 2, 1, 4, 3, 8, 1, 1)
    games = [PlayedGame(str(k), 1.0, rank, 8, k % 4) for k, rank in enumerate(ranks)]
    game.saved.write("played.json", [asdict(each) for each in games])
    game.client = None
    game.show(Menu(game))
    game.open_overlay(StatisticsCard(game))
    (game.saved.folder / "played.json").unlink()


def _replay(game: Game) -> None:
    from demo_game.window.screens.playback import Playback
    from tests.unit.demo_game.support.replays import short_game

    game.client = None
    playback = Playback(game, short_game())
    playback._seek(len(playback._tables) // 2)
    playback._plays = False
    game.show(playback)
