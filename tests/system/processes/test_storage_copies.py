"""Real members must detect storage files that were copied or restored from a backup."""

import shutil
from pathlib import Path

import pytest

from failover.storage.file_location import STABLE_INODE_FILE_SYSTEMS, file_system_name
from failover.storage.machine_id import machine_id
from tests.support.tiers import long
from tests.system.processes.conftest import WORKER
from tests.system.processes.support.cluster_checks import check_exactly_once, events_of, wait_for_event
from tests.system.support.children import Child


def storage_of(cluster, child: Child) -> Path:
    return Path(cluster._storages[child])


def last_words(path: Path, folder: Path) -> str:
    """Start a member that must fail to open this storage file, and return its one-line error."""
    options = {"name": "copy", "bind": "127.0.0.1", "storage": str(path), "folder_": str(folder)}
    with Child(WORKER, options) as child:
        status, said = child.wait_for_end()
    assert status == 1 and len(said) == 1, said
    return said[0]


def closed(cluster, child: Child) -> Path:
    """Close the member cleanly and return the path of its storage file."""
    child.close()
    return storage_of(cluster, child)


def put_back(backup: bytes, path: Path) -> None:
    """Overwrite the storage file in place with the backup, so that it keeps its inode."""
    with path.open("r+b") as file:
        file.write(backup)
        file.truncate()
    path.with_name(path.name + "-wal").unlink(missing_ok=True)


def with_a_backup(cluster) -> tuple[Child, bytes]:
    """Return a running member, and a backup of its storage that predates a committed request."""
    victim = cluster.others[0]
    backup = closed(cluster, victim).read_bytes()
    victim = cluster.bring_back(victim)
    cluster.wait_until_complete()
    victim.ask("request", body="after the backup")
    cluster.wait_until_complete()
    return victim, backup


def check_found_out(cluster, victim: Child, folder: Path) -> None:
    """Assert that the member stopped with StorageCopied without participating, and that its file cannot reopen."""
    stopped = wait_for_event(victim, "Stopped")
    assert stopped["error"].startswith("StorageCopied(")
    heard = {event["kind"] for event in events_of(victim)}
    assert heard <= {"QuorumLost", "Stopped"}, "the restored member participated in the cluster"
    path = closed(cluster, victim)
    cluster.forget_member(victim)
    assert "StorageCopied: this storage is a copy or an old backup" in last_words(path, folder)


@pytest.fixture
def knows_copies(tmp_path, require):
    require(machine_id() is not None, "this computer has no machine id")
    require(file_system_name(tmp_path) in STABLE_INODE_FILE_SYSTEMS, "this file system has no stable inodes")


@pytest.mark.parametrize("with_log", [True, *long(False)])
def test_a_copy_of_a_running_members_file_is_refused(open_cluster, tmp_path, knows_copies, with_log):
    cluster = open_cluster(2)
    original = storage_of(cluster, cluster.others[0])
    for suffix in ("", "-wal") if with_log else ("",):
        shutil.copyfile(f"{original}{suffix}", tmp_path / f"copy.db{suffix}")
    assert "StorageCopied" in last_words(tmp_path / "copy.db", tmp_path)
    cluster.members[0].ask("request", body="still running")


@pytest.mark.long
def test_a_copy_of_a_closed_members_file_is_refused_and_the_original_is_not(open_cluster, tmp_path, knows_copies):
    cluster = open_cluster(2)
    other = cluster.others[0]
    original = closed(cluster, other)
    shutil.copy2(original, tmp_path / "copy.db")
    assert "StorageCopied" in last_words(tmp_path / "copy.db", tmp_path)
    cluster.bring_back(other)
    cluster.wait_until_complete()


def test_a_restored_backup_is_detected_by_the_running_members(open_cluster, tmp_path):
    cluster = open_cluster(3)
    victim, backup = with_a_backup(cluster)
    victim.kill()
    put_back(backup, storage_of(cluster, victim))
    check_found_out(cluster, cluster.bring_back(victim), tmp_path)
    cluster.members[0].ask("request", body="still running")
    check_exactly_once(cluster, tmp_path)


@pytest.mark.long  # tests/integration/api/test_storage_copies.py covers this in virtual time
def test_a_restored_backup_is_detected_even_after_all_members_were_killed(open_cluster, tmp_path):
    """The restored member starts first, so the others must detect it from what they have stored on disk."""
    cluster = open_cluster(3)
    victim, backup = with_a_backup(cluster)
    others = [member for member in cluster.members if member is not victim]
    for member in cluster.members:
        member.kill()
    put_back(backup, storage_of(cluster, victim))
    returned = cluster.bring_back(victim)
    for member in others:
        cluster.bring_back(member)
    check_found_out(cluster, returned, tmp_path)
    cluster.wait_for(lambda: cluster.host is not None, "the others have no host")
    check_exactly_once(cluster, tmp_path)


@pytest.mark.long
def test_the_only_member_of_a_cluster_resumes_from_a_restored_backup(open_cluster, tmp_path):
    """No other member can detect the rollback; see docs/low-level/backups.md."""
    cluster = open_cluster(1)
    path = closed(cluster, cluster.members[0])
    backup = path.read_bytes()
    alone = cluster.bring_back(cluster.members[0])
    cluster.wait_for(lambda: alone.ask("status")["is_host"], "the member did not become the host")
    alone.ask("request", body="forgotten")
    alone.close()
    put_back(backup, path)
    alone = cluster.bring_back(alone)
    cluster.wait_for(lambda: alone.ask("status")["is_host"], "the member did not become the host")
    assert alone.ask("counts")["counts"] == {}
