"""Writes a replay and a storage file with this version of Hexhold, as compatibility fixtures for `data/`.

Run `python -m tests.unit.demo_game.programs.make_game FOLDER` at the release commit. Each run plays another game.
`test_released.py` needs Ada to survive one more round, so run it again if she does not.
"""

import sys
from pathlib import Path

import trio

import failover
from demo_game.play.host_function import Pace, bot_move, server
from demo_game.play.player import Player, next_request
from demo_game.rules.bots import Skill
from demo_game.table.commands import (
    AddBot,
    Attack,
    Command,
    EndTurn,
    HostChanged,
    Join,
    Kick,
    Option,
    Order,
    SetOption,
    Surrender,
    encode_order,
)
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase, Table
from tests.unit.demo_game.support.replays import RecordedTable

PEOPLE = tuple(bytes([number]) * 32 for number in (1, 2, 3))
NAMES = ("Ada", "Björn", "Chloé")
MOVES_STORED = 25
"""Number of moves to play before closing the storage file, so that the game is left unfinished."""


def write_replay(path: Path) -> None:
    """Save the replay of a game with three humans and a bot, including refused commands and two host
    migrations.
    """
    kept, count = RecordedTable(), 0

    def do(command: Command, sender: bytes | None = None) -> None:
        nonlocal count
        count += 1
        epoch = failover.Epoch(failover.Generation(bytes(16)), failover.Term(1))
        member = failover.MemberId(sender) if sender is not None else None
        context = failover.Context(failover.LogIndex(count), epoch, member, count * 1.1, Hexhold.version)
        kept.apply(encode_order(Order(command, 0, count)), context)

    def table() -> Table:
        return kept.view()

    do(HostChanged(PEOPLE[0]))
    for member, name in zip(PEOPLE, NAMES, strict=True):
        do(Join(name), member)
    for option, value in ((Option.PLAYERS, 4), (Option.MAP, 0), (Option.ROUNDS, 6)):
        do(SetOption(option, value), PEOPLE[0])
    do(AddBot(Skill.EASY), PEOPLE[0])
    players = [Player(member, name, secret=member) for member, name in zip(PEOPLE, NAMES, strict=True)]
    moves = 0
    while table().phase is not Phase.OVER:
        seat = table().on_turn
        if table().phase is not Phase.PLAY:
            asked = [(player.member, next_request(table(), player)) for player in players]
            member, command = next((member, command) for member, command in asked if command is not None)
            do(command, member)
            continue
        assert seat is not None
        moves += 1
        if moves in (15, 40):
            do(HostChanged(PEOPLE[moves % 2]))
            do(Kick(2), PEOPLE[2])
            do(Kick(2), PEOPLE[0])
        if moves == 60:
            do(Surrender(), PEOPLE[1])
            continue
        do(bot_move(table(), Skill.MEDIUM), None if seat.skill or seat.standing else seat.member)
    replay = kept.replay()
    assert replay is not None
    replay.save(path)


async def write_storage(path: Path) -> None:
    """Play a solo game against two bots, and close the member in the middle of the game."""
    storage = failover.SqliteStorage(path, machine=lambda: None)  # so that any computer can open the file
    serve = server(Pace(bot_delay_ms=0))
    async with failover.open_member(
        Hexhold(), storage=storage, create=True, name="Ada", serve=serve, bind="127.0.0.1"
    ) as member:
        serial, moves = 0, 0
        player = Player(member.id, "Ada", pace_s=0.0)
        wishes: list[Command] = [SetOption(Option.PLAYERS, 3), SetOption(Option.MAP, 0)]
        wishes += [AddBot(Skill.EASY), AddBot(Skill.HARD)]
        while moves < MOVES_STORED:
            state = member.state
            assert isinstance(state, Table)
            seated = state.seat_of(member.id, 0) >= 0
            command = wishes.pop(0) if wishes and seated else next_request(state, player)
            if command is None:
                await trio.sleep(0.01)
                continue
            serial += 1
            moves += isinstance(command, Attack | EndTurn)
            await member.request(encode_order(Order(command, 0, serial)))


if __name__ == "__main__":
    folder = Path(sys.argv[1])
    folder.mkdir(parents=True, exist_ok=True)
    write_replay(folder / "replay.hexhold")
    trio.run(write_storage, folder / "game.db")
