import random
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from demo_game.play import recorder
from demo_game.play.host_function import bot_move
from demo_game.play.journal import Journal
from demo_game.replay.replay import (
    BadReplay,
    Claim,
    Entry,
    Replay,
    build_replay,
    decode_replay_untrusted,
    extend_chain,
    is_digest_due,
    load_untrusted,
    start_chain,
    tables,
)
from demo_game.replay.verify import compare, verify
from demo_game.rules import luck
from demo_game.rules.bots import Skill
from demo_game.rules.coding import encode
from demo_game.table.commands import (
    VERSION,
    Accepted,
    AddBot,
    Chat,
    Command,
    HostChanged,
    Join,
    Option,
    Order,
    Ready,
    Refused,
    Rematch,
    Reveal,
    SetOption,
    Start,
    decode_reply_untrusted,
    encode_order,
)
from demo_game.table.machine import digest_of
from demo_game.table.plausibility import validation_error
from demo_game.table.table import Phase, Table
from tests.support.tiers import long
from tests.unit.demo_game.support.replays import RecordedTable

MEMBERS = tuple(bytes([number]) * 32 for number in range(1, 4))


@dataclass(frozen=True)
class Epoch:
    term: int = 1


@dataclass(frozen=True)
class Context:
    """A stand-in for `failover.Context`."""

    index: int
    sender: bytes | None
    time: float
    epoch: Epoch = Epoch()
    version: int = VERSION


class Log:
    """Applies the same commands with the same log indexes to several state machines, as a cluster would."""

    def __init__(self, *machines: Any) -> None:
        self.machines = list(machines)
        self.index, self.time = 10, 1.0

    def do(self, command: Command, who: int | None = None) -> Accepted | Refused:
        self.index += 1 + (self.index % 5 == 0)  # the library's own entries leave gaps
        self.time += 0.05
        sender = None if who is None else MEMBERS[who]
        body = encode_order(Order(command, 0, self.index))
        context = Context(self.index, sender, self.time)
        replies = [machine.apply(body, context) for machine in self.machines]
        assert len(set(replies)) == 1
        return decode_reply_untrusted(replies[0])

    @property
    def table(self) -> Table:
        return self.machines[0].view()

    def gather(self) -> None:
        self.do(HostChanged(MEMBERS[0]))
        for who in (0, 1):
            self.do(Join(f"Player {who}"), who)
        for option, value in ((Option.MAP, 0), (Option.ROUNDS, 3), (Option.PLAYERS, 3)):
            self.do(SetOption(option, value), 0)
        self.do(AddBot(Skill.EASY), 0)

    def begin(self) -> None:
        for who in (0, 1):
            self.do(Ready(luck.nonce_hash(bytes([who]) * 16, MEMBERS[who], 0)), who)
        self.do(Start(), 0)
        for who in (0, 1):
            self.do(Reveal(bytes([who]) * 16), who)
        assert self.table.phase is Phase.PLAY

    def play(self, moves: int = 10_000) -> None:
        """Play up to `moves` moves, with one host migration, chat messages and some refused commands."""
        for number in range(moves):
            seat = self.table.on_turn
            if seat is None:
                return
            if number == 12:
                self.do(HostChanged(MEMBERS[1]))
                continue
            if number % 7 == 3:
                assert isinstance(self.do(Start(), 0), Refused)
            if number % 11 == 5:
                self.do(Chat("well played"), 1)
            if not seat.is_person:
                self.time += 1.0
            self.do(bot_move(self.table, Skill.EASY), MEMBERS.index(seat.member) if seat.is_person else None)


def played(moves: int = 10_000) -> RecordedTable:
    kept = RecordedTable()
    log = Log(kept)
    log.gather()
    log.begin()
    log.play(moves)
    return kept


def replay_of(kept: RecordedTable) -> Replay:
    replay = kept.replay()
    assert replay is not None
    return replay


def forged(start: Table, entries: tuple[Entry, ...]) -> Replay:
    """Return a replay of the given entries with all checksums recomputed, as a forger would produce it."""
    chain, table = start_chain(start), start
    claims = [Claim(chain[:8], digest_of(start))]
    made = build_replay(start, entries, claims, chain, start, is_cut=False)
    for entry, after, _ in tables(made):
        digest = digest_of(after) if is_digest_due(entry, table, after) else b""
        chain, table = extend_chain(chain, entry, digest), after
        claims.append(Claim(chain[:8], digest))
    return build_replay(start, entries, claims, chain, table, is_cut=False)


@pytest.fixture(scope="module")
def game() -> Replay:
    return replay_of(played())


def test_game_is_recorded_from_start_to_finish(game: Replay) -> None:
    assert game.start.phase is Phase.LOBBY
    *_, (entry, last, reply) = tables(game)
    assert last.phase is Phase.OVER and isinstance(reply, Accepted) and entry is game.entries[-1]
    assert game.names == tuple(seat.name for seat in last.seats) and len(game.names) == 3
    finding = verify(game)
    assert finding.is_valid and finding.is_over and finding.rounds == 3 and finding.host_changes == 1
    assert finding.entries == len(game.entries) > 40 and finding.digest == digest_of(last)


def test_refused_commands_are_replayed_too(game: Replay) -> None:
    replies = [reply for _, _, reply in tables(game)]
    assert any(isinstance(reply, Refused) for reply in replies)


def test_replay_round_trips_through_a_file_and_is_saved_atomically(game: Replay, tmp_path: Path) -> None:
    path = tmp_path / "game.hexhold"
    path.write_text("an older one")
    game.save(path)
    assert load_untrusted(path) == game
    assert [each.name for each in tmp_path.iterdir()] == ["game.hexhold"]
    with pytest.raises(OSError, match="No such file"):
        game.save(tmp_path / "no such folder" / "game.hexhold")


def test_replay_can_be_saved_at_any_point_in_the_game() -> None:
    kept = RecordedTable()
    log = Log(kept)
    assert kept.replay() is None
    log.gather()
    assert kept.replay() is None, "the lobby is not recorded"
    log.begin()
    lengths = []
    for _ in range(20):
        finding = verify(replay_of(kept))
        assert finding.is_valid, finding.problem
        lengths.append(finding.entries)
        log.play(1)
    assert lengths == sorted(set(lengths)) and lengths[0] == 3


def test_previous_replay_is_available_until_the_next_game_starts() -> None:
    kept = played()
    log = Log(kept)
    log.index, log.time = 10_000, 10_000.0
    log.do(Rematch(), 0)
    log.do(Chat("again!"), 0)
    before = replay_of(kept)
    assert before.start.game == 0 and verify(before).is_valid
    assert before.entries[-1].order == encode_order(Order(Rematch(), 0, 10_000 + 2))
    log.begin()
    after = replay_of(kept)
    assert after.start.game == 1 and len(after.entries) == 3 and verify(after).is_valid


def test_late_joiner_records_the_rest_of_the_game_identically() -> None:
    kept, late = RecordedTable(), RecordedTable()
    log = Log(kept)
    log.gather()
    log.begin()
    log.play(20)
    late.restore(kept.snapshot())
    assert late.replay() is None
    log.machines.append(late)
    log.play()
    one, other = replay_of(kept), replay_of(late)
    assert verify(one).is_valid and verify(other).is_valid and other.start.phase is Phase.PLAY
    comparison = compare(one, other)
    assert not comparison.problem and comparison.common == len(other.entries) < len(one.entries)
    assert verify(one).digest == verify(other).digest


def test_journal_does_not_affect_the_recording() -> None:
    kept = RecordedTable(Journal())
    log = Log(kept)
    log.gather()
    log.begin()
    log.play(5)
    assert verify(replay_of(kept)).is_valid


def test_replay_can_be_read_from_another_thread_during_play() -> None:
    kept, stop, wrong = RecordedTable(), threading.Event(), []

    def ask() -> None:
        while not stop.is_set():
            replay = kept.replay()
            if replay is not None and not verify(replay).is_valid:
                wrong.append(replay)

    thread = threading.Thread(target=ask)
    thread.start()
    try:
        log = Log(kept)
        log.gather()
        log.begin()
        log.play()
    finally:
        stop.set()
        thread.join()
    assert not wrong


def test_recording_stops_at_the_limit_and_is_marked_as_truncated(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "ENTRIES_MAX", 15)
    replay = replay_of(played())
    assert replay.is_cut and len(replay.entries) == 15 and verify(replay).is_valid
    assert not verify(replace(replay, is_cut=False)).is_valid


@pytest.mark.parametrize("size", [65_535, 65_536])
def test_recorder_handles_commands_of_any_size_that_the_library_allows(size: int) -> None:
    kept = RecordedTable()
    log = Log(kept)
    log.gather()
    log.begin()
    kept.apply(b"x" * size, Context(500, MEMBERS[2], 500.0))  # type: ignore[arg-type]
    replay = replay_of(kept)
    assert replay.is_cut is (size > 65_535) and verify(replay).is_valid


def test_large_commands_cannot_exhaust_memory() -> None:
    kept = RecordedTable()
    log = Log(kept)
    log.gather()
    log.begin()
    for number in range(200):
        kept.apply(bytes(60_000), Context(500 + number, MEMBERS[2], 500.0))  # type: ignore[arg-type]
    replay = replay_of(kept)
    assert replay.is_cut and len(replay.entries) < 145
    assert decode_replay_untrusted(b"Hexhold replay\n" + encode(replay)) == replay


@pytest.mark.slow
def test_changing_any_byte_is_detected() -> None:
    replay = replay_of(played(6))
    data = b"Hexhold replay\n" + encode(replay)
    assert verify(decode_replay_untrusted(data)).is_valid
    dice = random.Random(1)
    for place in range(len(data)):
        changed = bytearray(data)
        changed[place] ^= dice.randrange(1, 256)
        try:
            found = decode_replay_untrusted(bytes(changed))
        except BadReplay as error:
            assert "\n" not in str(error)
            continue
        assert not verify(found).is_valid, f"byte {place}"


def test_verify_reports_the_first_modified_entry(game: Replay) -> None:
    for number in (0, 7, len(game.entries) - 1):
        entry = game.entries[number]
        for other in (
            replace(entry, order=entry.order[:9] + bytes([entry.order[9] ^ 1]) + entry.order[10:]),
            replace(entry, time_ms=entry.time_ms + 1),
            replace(entry, term=2),
        ):
            changed = replace(game, entries=(*game.entries[:number], other, *game.entries[number + 1 :]))
            finding = verify(changed)
            assert finding.index == entry.index and f"entry {entry.index}: " in finding.problem
            assert finding.entries == number
    assert verify(replace(game, start=replace(game.start, hosts=7))).problem.startswith("start of replay: ")
    assert verify(replace(game, names=("Eve", *game.names[1:]))).problem.startswith("end of replay: ")


def test_missing_duplicated_or_swapped_entries_are_detected(game: Replay) -> None:
    entries, claims = game.entries, game.claims
    shorter = replace(game, entries=entries[:-1], claims=claims[:-1])
    longer = replace(game, entries=(*entries, entries[-1]), claims=(*claims, claims[-1]))
    swapped = replace(game, entries=(entries[1], entries[0], *entries[2:]))
    assert not any(verify(each).is_valid for each in (shorter, longer, swapped))


def test_forged_replay_verifies_but_differs_from_another_players_replay(game: Replay) -> None:
    """Demonstrates the documented limit of `verify`."""
    assert forged(game.start, game.entries) == game
    entries = game.entries[:20] + game.entries[21:]
    forgery = forged(game.start, entries)
    assert verify(forgery).is_valid
    assert compare(game, game) == compare(game, forged(game.start, game.entries))
    comparison = compare(game, forgery)
    assert (
        comparison.problem == f"the replays differ at entry {game.entries[20].index}" and comparison.common == 20
    )


def test_two_games_have_nothing_in_common(game: Replay) -> None:
    later = tuple(replace(entry, index=entry.index + 10_000) for entry in game.entries)
    assert compare(game, forged(game.start, later)).problem == "the replays have no entries in common"


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"", "not a Hexhold replay"),
        (b"This is something else", "not a Hexhold replay"),
        (b"Hexhold replay\n", "version 0"),
        (b"Hexhold replay\n\x00\x03", "version 3"),
        (b"Hexhold replay\n\x00\x01", "damaged: the data is truncated"),
        (bytes(17 * 2**20), "the limit is 16 MiB"),
    ],
)
def test_invalid_replay_file_gives_a_one_line_error(data: bytes, words: str, tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(data)
    with pytest.raises(BadReplay, match=words) as caught:
        load_untrusted(tmp_path / "file")
    assert "\n" not in str(caught.value) and str(caught.value).startswith("file: ")


def test_missing_file_or_a_folder_raises_bad_replay(tmp_path: Path) -> None:
    for path in (tmp_path, tmp_path / "nothing"):
        with pytest.raises(BadReplay):
            load_untrusted(path)


def test_truncated_files_and_trailing_bytes_are_rejected(game: Replay) -> None:
    data = b"Hexhold replay\n" + encode(game)
    for size in range(0, len(data), 61):
        with pytest.raises(BadReplay):
            decode_replay_untrusted(data[:size])
    with pytest.raises(BadReplay, match="trailing bytes"):
        decode_replay_untrusted(data + b"\x00")


def made_up_tables(table: Table) -> list[Table]:
    """Return invalid variants of `table` that no game can produce and that would be unsafe to load."""
    position, seat = table.position, table.seats[0]
    assert position is not None
    seats = table.seats[1:]
    return [
        replace(table, position=None),
        replace(table, seats=seats),
        replace(table, seats=(replace(seat, name="\x1b[2J"), *seats)),
        replace(table, seats=(replace(seat, skill=9), *seats)),
        replace(table, seats=(replace(seat, colour=8), *seats)),
        replace(table, position=replace(position, size=replace(position.size, width=255, height=255))),
        replace(table, position=replace(position, owners=bytes([200]) * len(position.owners))),
        replace(table, position=replace(position, seed=b"")),
        replace(table, position=replace(position, stock=b"")),
        replace(table, lines=(replace(table.lines[0], text="\x1b]0;x\x07"),)),
        replace(table, history=(b"",)),
        replace(table, options=replace(table.options, map=9)),
        replace(table, phase=Phase.OVER),
    ]


def test_invalid_starting_state_is_rejected_before_playback() -> None:
    kept = played(6)
    entry, table = replay_of(kept).entries[-1], kept.view()
    assert validation_error(table) is None
    for each in made_up_tables(table):
        claim = Claim(bytes(8), bytes(16))
        made = build_replay(each, (entry,), (claim, claim), bytes(32), each, is_cut=False)
        with pytest.raises(BadReplay, match="damaged"):
            decode_replay_untrusted(b"Hexhold replay\n" + encode(made))


@pytest.mark.slow
@pytest.mark.parametrize("forgeries", [500, *long(2_000)])
def test_forged_starting_state_raises_only_bad_replay(forgeries: int) -> None:
    """A forger can recompute all checksums, so playback really does start from the modified state."""
    kept = RecordedTable()
    log = Log(kept)
    log.gather()
    log.begin()
    log.play(6)
    late = RecordedTable()
    late.restore(kept.snapshot())
    log.machines.append(late)
    log.play(20)
    replay = replay_of(late)
    data, start = encode(replay), encode(replay.start)
    place = data.index(start)
    dice, played_on = random.Random(2), 0
    for _ in range(forgeries):
        changed = bytearray(data)
        for _ in range(dice.randrange(1, 3)):
            changed[place + dice.randrange(len(start))] = dice.choice([0, 1, 255, dice.randrange(256)])
        try:
            found = decode_replay_untrusted(b"Hexhold replay\n" + bytes(changed))
            played_on += len(list(tables(found))) > 0
        except BadReplay as error:
            assert "\n" not in str(error)
    assert played_on > forgeries / 10


def test_every_state_of_a_real_game_passes_validation(game: Replay) -> None:
    for _, table, _ in tables(game):
        assert validation_error(table) is None


@pytest.mark.slow
def test_states_after_random_commands_pass_validation_and_are_recorded() -> None:
    kept = played(3)
    dice = random.Random(3)
    commands: list[Callable[[], Command]] = [
        lambda: Chat("x" * dice.randrange(300)),
        lambda: HostChanged(dice.choice(MEMBERS)),
        lambda: Join("\x1b" + "Ж" * 40),
        lambda: bot_move(kept.view(), Skill.HARD) if kept.view().phase is Phase.PLAY else Rematch(),
        Rematch,
        Start,
    ]
    log = Log(kept)
    log.index, log.time = 1_000, 1_000.0
    for _ in range(400):
        log.time += dice.choice([0.0, 3.0])
        log.do(dice.choice(commands)(), dice.choice([None, 0, 1, 2]))
        assert validation_error(kept.view()) is None
    assert verify(replay_of(kept)).is_valid
