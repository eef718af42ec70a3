"""A backup restores to a new cluster with every acknowledged write, and a damaged one is refused."""

import io
import json
import stat
import sys
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
import trio
from click.testing import CliRunner

import failover
from failover.cli import recovery
from failover.cli.main import main
from failover.http.member_api import recovery_handlers
from failover.http.messages import HttpError
from failover.machines.service.state import ServiceMachine, dictionary_of, queue_of
from failover.node.recovery.backup_format import FRAME_SIZE_MAX, BackupHeader, encode_backup, verify_untrusted
from tests.support.waiting import until
from tests.support.world import Air, World, virtual_surroundings

EMPTY = b"".join(encode_backup(BackupHeader(7, 3, 0, 1, 1, ""), ServiceMachine().snapshot()))


async def open_pair(world, **first):
    """Return a host and a second member that has joined it."""
    host = await world.open(machine=ServiceMachine(), **first)
    await until(lambda: host.member.is_host)
    other = await world.open(machine=ServiceMachine(), ticket=await host.member.invite())
    return host.member, other.member


async def test_a_restored_cluster_continues_where_the_backup_ends(world, nursery, tmp_path):
    host, follower = await open_pair(world, create=True)
    async with queue_of(host) as queue:
        await queue.put("mail", "first")
    await dictionary_of(host).set("before", b"1")  # the follower has yet to learn that this is committed
    chunks = await follower.backup()
    await dictionary_of(follower).set("after", b"2")
    (tmp_path / "backup").write_bytes(b"".join(chunks))

    storage = tmp_path / "member.db"
    failover.restore_backup(
        ServiceMachine(), tmp_path / "backup", storage=storage, surroundings=virtual_surroundings()
    )
    new_host, joiner = await open_pair(World(nursery, Air()), storage=storage, name="ann")
    assert dict(joiner.state.dictionary.items()) == {"before": b"1"}
    assert new_host.epoch.term > host.epoch.term and new_host.id != host.id
    assert new_host.status().applied_index > verify_untrusted(io.BytesIO((tmp_path / "backup").read_bytes())).index
    async with queue_of(joiner) as queue:  # the queue orders its items by log index
        await queue.put("mail", "second")
        assert [(await queue.get("mail")).value for _ in range(2)] == ["first", "second"]
    await until(lambda: "ann" in [each.name for each in joiner.status().members])


async def test_the_epoch_increases_even_if_the_restoring_computers_clock_is_behind(world, tmp_path):
    (tmp_path / "backup").write_bytes(EMPTY)
    storage, surroundings = tmp_path / "member.db", virtual_surroundings(unix_time=lambda: 0.0)
    failover.restore_backup(ServiceMachine(), tmp_path / "backup", storage=storage, surroundings=surroundings)
    player = await world.open(machine=ServiceMachine(), storage=storage)
    await until(lambda: player.member.is_host)
    assert player.member.epoch.term > 3
    await player.close()
    with pytest.raises(failover.UsageError, match="already belongs to a member"):
        failover.restore_backup(ServiceMachine(), tmp_path / "backup", storage=storage)


async def test_other_tasks_run_between_the_small_chunks_of_a_large_backup(world, nursery):
    host, _ = await open_pair(world, create=True)
    for number in range(40):
        await dictionary_of(host).set(f"key {number}", bytes(50_000))
    stream = await recovery_handlers.backup(SimpleNamespace(member=host), None, "")
    sizes = []
    while True:
        with trio.testing.assert_checkpoints():
            sizes.append(len(await anext(stream.chunks)))
        if sizes[-1] == 32:  # the checksum
            break
    await stream.chunks.aclose()
    assert sum(sizes) > 2_000_000 and max(sizes) <= FRAME_SIZE_MAX + 4


async def test_a_member_without_a_host_refuses_to_take_a_possibly_stale_backup(world):
    host, follower = await world.cluster(2)
    world.air.lose(host.address)
    with pytest.raises(HttpError, match="no host"):
        await recovery_handlers.backup(SimpleNamespace(member=follower.member), None, "")


def test_every_truncation_and_every_changed_byte_is_detected():
    assert verify_untrusted(io.BytesIO(EMPTY)).index == 7
    changed = [EMPTY[:at] + bytes([EMPTY[at] ^ 1]) + EMPTY[at + 1 :] for at in range(len(EMPTY))]
    for damaged in (*changed, *(EMPTY[:size] for size in range(len(EMPTY))), EMPTY + b"\0"):
        with pytest.raises(failover.MalformedBytes):
            verify_untrusted(io.BytesIO(damaged))


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that runs a `failover` command with the cluster file, in a temporary folder."""
    monkeypatch.chdir(tmp_path)

    def run(command, *arguments, typed=None):
        return CliRunner().invoke(main, [command, "office.toml", *arguments], input=typed, catch_exceptions=False)

    run("init", "--members", "127.0.0.1:7700")
    return run


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (EMPTY[:-1], "truncated"),
        (EMPTY[:-1] + bytes([EMPTY[-1] ^ 1]), "checksum does not match"),
        (EMPTY[:17] + b"\2" + EMPTY[18:], "has format 2"),
        (b"", "not a failover backup"),
        (b"".join(encode_backup(BackupHeader(7, 3, 0, 1, 1, ""), [b"a game"])), "cannot restore"),
        (None, "No such file"),
    ],
    ids=["truncated", "damaged", "newer", "empty", "not a service", "missing"],
)
def test_restore_refuses_an_unusable_file_in_one_line(run, tmp_path, content, reason):
    if content is not None:
        (tmp_path / "backup").write_bytes(content)
    result = run("restore", "backup", "--folder", "data")
    assert result.exit_code == 1 and reason in result.stderr and result.stderr.count("\n") == 1
    assert not list((tmp_path / "data").iterdir())


def test_restore_refuses_a_folder_that_is_in_use(run, tmp_path):
    (tmp_path / "backup").write_bytes(EMPTY)
    assert run("restore", "backup", "--folder", "data").exit_code == 0
    (storage,) = (tmp_path / "data").iterdir()
    before = storage.read_bytes()
    result = run("restore", "backup", "--folder", "data")
    assert result.exit_code == 1 and "not empty" in result.stderr and result.stderr.count("\n") == 1
    assert storage.read_bytes() == before


def test_an_interrupted_download_leaves_the_previous_backup_intact(run, tmp_path, monkeypatch):
    bodies = [EMPTY, EMPTY[:-40]]
    client = SimpleNamespace(open=lambda method, path: nullcontext(io.BytesIO(bodies.pop(0))))
    monkeypatch.setattr(recovery, "Client", lambda *_, **__: client)
    assert run("backup", "backup").exit_code == 0
    assert sys.platform == "win32" or stat.S_IMODE((tmp_path / "backup").stat().st_mode) == 0o600
    result = run("backup", "backup")
    assert result.exit_code == 1 and "nothing was saved" in result.stderr
    assert (tmp_path / "backup").read_bytes() == EMPTY
    assert sorted(each.name for each in tmp_path.iterdir()) == ["backup", "office.toml"]
    assert "is the cluster file" in run("backup", "office.toml").stderr


@pytest.mark.parametrize(
    ("loss", "arguments", "typed", "posted"),
    [
        ({}, (), "\n", []),
        ({}, (), "y\n", ["/recover"]),
        ({"entries_lost": 2}, ("--yes",), None, []),
        ({"ahead": ["ben"]}, ("--yes",), None, []),
        (
            {"entries_lost": 2, "ahead": ["ben"]},
            ("--yes", "--accept-loss"),
            None,
            ["/recover?accept_loss=true&plan=1f"],
        ),
    ],
)
def test_recover_acts_only_after_the_risk_is_confirmed(run, monkeypatch, loss, arguments, typed, posted):
    posts = []

    def fetch(method, path, body=None):
        posts.extend([path] if method == "POST" else [])
        plan = {"name": "ann", "last_log_index": 9, "entries_lost": 0, "left_behind": [], "ahead": []}
        plan |= {"ahead_log_index": 11, "plan": "1f"}
        return json.dumps(plan | loss | {"has_host": bool(posts)})

    monkeypatch.setattr(recovery, "Client", lambda *_, **__: SimpleNamespace(fetch=fetch))
    result = run("recover", *arguments, typed=typed)
    assert posts == posted and result.exit_code == (0 if posted else 1)


def test_an_empty_chunk_lets_other_tasks_run_and_does_not_end_the_backup():
    header = BackupHeader(7, 3, 0, 1, 1, "")
    chunks = list(encode_backup(header, [b"one", b"", b"two"]))
    assert b"" in chunks
    assert b"".join(chunks) == b"".join(encode_backup(header, [b"one", b"two"]))


def test_the_backup_of_another_application_is_refused(tmp_path):
    chunks = encode_backup(BackupHeader(7, 3, 0, 1, 1, "chess"), ServiceMachine().snapshot())
    (tmp_path / "backup").write_bytes(b"".join(chunks))
    with pytest.raises(failover.UsageError, match="another application, 'chess'"):
        failover.restore_backup(ServiceMachine(), tmp_path / "backup", storage=tmp_path / "member.db")
    assert not (tmp_path / "member.db").exists()
