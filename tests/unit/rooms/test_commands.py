"""Every command survives its encoding, and data that is not a command changes nothing."""

from typing import get_args

import pytest

from failover.rooms.protocol import commands
from failover.rooms.protocol.answers import bug_reason, public_reason
from failover.rooms.protocol.commands import encode_command, parse_command_untrusted
from failover.worlds.annotated.conversion import decode_untrusted, encode
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.games import Diary

MOVE = commands.Move(1, "write", encode({"text": "hello"}))
CALLER = commands.Caller(b"token", "10.0.0.2", 1.5)
EXAMPLES = [
    MOVE,
    commands.Batch((MOVE, commands.Malformed())),
    commands.Ready(True),
    commands.PlayAgain(2),
    commands.StartServer(2),
    commands.Watch(False),
    commands.Tick(),
    commands.WatcherTick(),
    commands.Reclaim(bytes(32)),
    commands.Start(),
    commands.ListRoom(),
    commands.AddBot("Bot"),
    commands.RemoveBot(b"bot r7"),
    commands.Ban(b"Ben"),
    commands.AnswerClaim(b"token", True),
    commands.Expire(b"guest r7"),
    commands.Members((commands.Presence(b"Ada", "Ada", True),)),
    commands.Enter(b"Cyn", "Cyn", True),
    commands.Absent(2),
    commands.BotMove(0, MOVE),
    commands.AnnounceGateway(("10.0.0.1:8350",), "id", "code"),
    commands.GuestJoin(CALLER, "code", "Gil"),
    commands.GuestCall(CALLER, 3, "call", MOVE),
    commands.Leave(),
    commands.Outdated(),
    commands.Malformed(),
]


def name_of(command):
    return type(command).__name__


def test_every_command_has_an_example():
    assert set(map(type, EXAMPLES)) == set(get_args(commands.Command))


@pytest.mark.parametrize("command", EXAMPLES, ids=name_of)
def test_a_command_survives_its_encoding(command):
    assert parse_command_untrusted(encode_command(command)) == command


@pytest.mark.parametrize("command", EXAMPLES, ids=name_of)
def test_a_command_with_a_wrong_or_extra_field_or_without_its_end_is_malformed(command):
    data = encode_command(command)
    plain = decode_untrusted(data)
    damaged = [encode([*plain[:at], {}, *plain[at + 1 :]]) for at in range(len(plain) + 1)]
    for each in (*damaged, data[:-1]):
        assert isinstance(parse_command_untrusted(each), commands.Malformed)


def test_guest_calls_do_not_nest():
    nested = commands.GuestCall(CALLER, 1, "", commands.GuestCall(CALLER, 2, "", MOVE))
    assert parse_command_untrusted(encode_command(nested)).command == commands.Malformed()


@pytest.mark.parametrize("is_legacy", [False, True])
@pytest.mark.parametrize(
    "command", [each for each in EXAMPLES if isinstance(each, commands.HostCommand)], ids=name_of
)
def test_a_player_cannot_send_a_command_of_the_host(command, is_legacy):
    driver = Driver(Diary, is_legacy=is_legacy)
    before = driver.room
    assert driver.apply(encode_command(command)) == commands.MALFORMED
    assert driver.room == before


def test_a_guest_sees_no_detail_of_a_bug_whichever_release_the_host_has():
    released = "Bug in Cards.play: KeyError: 'ace'\nof spades"
    assert bug_reason("Cards.play", "KeyError: 'ace'\nof spades") == released
    assert public_reason(released) == "Bug in Cards.play. See the log on the computers."
    assert public_reason("Bug in your soup: draw again.") == "Bug in your soup: draw again."
