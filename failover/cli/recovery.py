"""`failover backup`, `restore`, `recover` and `remove`: commands that protect and repair a service's cluster."""

import json
import os
import shutil
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPException
from pathlib import Path
from typing import IO

import click

import failover
from failover.cli.cluster import default_folder, read_cluster_file
from failover.cli.cluster_client import TIMEOUT_S, Client, Unavailable, member_options
from failover.http.member_api.member_handlers import STILL_STOPPING, STOP_WAIT_S
from failover.machines.service.state import ServiceMachine
from failover.node.recovery.backup_format import verify_untrusted
from failover.service.machine import STORAGE
from failover.storage.sqlite_file import sync_directory

_NO_HOST = (
    "the cluster has no host, because a majority of its voters is unreachable; start the missing machines, or run "
    "`failover recover` if they are lost for good"
)


@click.command()
@member_options
@click.argument("output", type=click.Path(dir_okay=False, path_type=Path))
def backup(file: Path, at: str | None, output: Path) -> None:
    """Save the replicated state of the running cluster to OUTPUT.

    The backup includes every write that was acknowledged before this command started. OUTPUT is readable only by
    you, and replaces an existing file only once it is complete and its checksum has been verified.
    """
    client = Client(file, at)
    if output.exists() and (not output.is_file() or output.samefile(file)):
        raise click.ClickException(f"{output} is the cluster file or a special file; choose another name")
    try:
        with _replacing(output) as temporary, client.open("GET", "/backup") as response:
            shutil.copyfileobj(response, temporary)
            size, header = temporary.tell(), verify_untrusted(temporary)
    except (failover.MalformedBytes, HTTPException, ConnectionError, TimeoutError) as error:
        raise click.ClickException(f"the download failed ({error}), so nothing was saved; try again") from None
    except OSError as error:
        raise click.ClickException(f"cannot write {output}: {error.strerror or error}") from None
    click.echo(f"Saved the state at log index {header.index} to {output} ({size:,} bytes).")


@contextmanager
def _replacing(path: Path) -> Iterator[IO[bytes]]:
    """Yield a temporary file with mode 0600, which replaces `path` atomically if the block succeeds."""
    descriptor, name = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(descriptor, "w+b") as temporary:
            yield temporary
            temporary.flush()
            os.fsync(descriptor)
        Path(name).replace(path)
        sync_directory(path.parent)
    finally:
        Path(name).unlink(missing_ok=True)


@click.command()
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.argument("source", metavar="BACKUP", type=click.Path(dir_okay=False, path_type=Path))
@click.option(
    "--folder",
    type=click.Path(file_okay=False, path_type=Path),
    help="The folder that `failover run` will use, which must be empty.  [default: the user's data folder]",
)
def restore(file: Path, source: Path, folder: Path | None) -> None:
    """Create a new cluster from BACKUP, with this machine as its first member.

    Stop every machine of the old cluster, and run this command on one machine only. Start that machine first. Then
    start the others with empty folders, and they will join it.
    """
    try:
        cluster = read_cluster_file(file)
    except failover.UsageError as error:
        raise click.ClickException(str(error)) from None
    folder = folder or default_folder(cluster.name)
    try:
        if folder.exists() and any(each.name != "lost+found" for each in folder.iterdir()):
            raise click.ClickException(f"{folder} is not empty; move it away, or choose another --folder")
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        # Build the storage under another name. A machine would discard a half-written one, and start empty.
        with tempfile.TemporaryDirectory(prefix="restoring-", dir=folder) as temporary:
            built = Path(temporary, STORAGE)
            failover.restore_backup(
                ServiceMachine(), source, storage=built, name=socket.gethostname(), settings=cluster.settings
            )
            built.rename(folder / STORAGE)
        sync_directory(folder)
    except OSError as error:
        raise click.ClickException(f"cannot restore: {error.filename or folder}: {error.strerror}") from None
    except failover.FailoverError as error:
        raise click.ClickException(f"cannot restore {source}: {error}") from None
    click.echo(f"Restored {source} into {folder}. Start this machine first, then the others with empty folders.")


@click.command()
@member_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@click.option(
    "--accept-loss",
    is_flag=True,
    help="Continue even if this machine lacks acknowledged writes, and discard them on the listed survivors.",
)
def recover(file: Path, at: str | None, yes: bool, accept_loss: bool) -> None:
    """Resume a cluster that has lost a majority of its machines for good.

    The member that you contact becomes the only member and the host. Other survivors rejoin it, and machines with
    empty folders join as new members. Writes that this member never received are lost. A machine that has
    such writes keeps them and stays apart, unless this command lists it.

    Make sure that the missing machines are off and stay off. If they are only unreachable, the cluster splits in
    two, and the command runs in both halves.
    """
    client = Client(file, at)
    plan = json.loads(client.fetch("GET", "/recover"))
    name, lost = plan["name"], plan["entries_lost"]
    if plan["has_host"]:
        raise click.ClickException("the cluster has a host, so there is nothing to recover")
    if plan["ahead"] and not accept_loss:
        ahead = " and ".join(plan["ahead"])
        raise click.ClickException(f"{ahead} received later writes; recover there, or pass --accept-loss")
    if lost and not accept_loss:
        raise click.ClickException(
            f"{name} lacks {lost} committed log entries; recover on another machine, or pass --accept-loss"
        )
    click.echo(
        f"{name} will continue alone, with its log up to index {plan['last_log_index']}. This cannot be undone.\n"
        f"- Writes that {name} never received are lost, even if they were acknowledged.\n"
        f"- If the other {len(plan['left_behind'])} members still have a host, the cluster splits in two, and the "
        "command runs in both halves."
    )
    if plan["ahead"]:
        ahead = " and ".join(plan["ahead"])
        click.echo(f"- {ahead} will rejoin and give up later writes, up to log index {plan['ahead_log_index']}.")
    if not yes:
        click.confirm("Are the missing machines off for good?", abort=True)
    path = f"/recover?accept_loss=true&plan={plan['plan']}" if accept_loss else "/recover"
    done = json.loads(client.fetch("POST", path, b""))
    if not done["has_host"]:
        raise click.ClickException(f"{name} is continuing alone, but is not the host yet; check its log and disk")
    click.echo(f"{name} is the host. Start the replacement machines with empty folders.")


@click.command()
@member_options
@click.argument("machine")
def remove(file: Path, at: str | None, machine: str) -> None:
    """Permanently remove MACHINE from the cluster.

    MACHINE is a member's name or ID. If it is the host, it first stops its command, which gets the full
    --stop-within period.
    """
    client = Client(file, at)
    status = json.loads(client.fetch("GET", "/status"))
    if status["host"] is None:
        raise click.ClickException(f"cannot remove {machine}: {_NO_HOST}")
    found = [each["member"] for each in status["members"] if machine in (each["name"], each["member"])]
    if machine in (*status["left_behind"], *status.get("inactive", ())):
        found = [machine]
    if len(found) != 1:
        raise click.ClickException(
            f"{len(found)} members have the name or ID {machine}; pass a member ID from `failover status --json`"
        )
    try:
        _request_removal(client, found[0])
    except click.ClickException:
        # The member may not have noticed yet that the quorum was lost when it reported its status above.
        if json.loads(client.fetch("GET", "/status"))["host"] is None:
            raise click.ClickException(f"the removal of {machine} was not confirmed: {_NO_HOST}") from None
        raise


def _request_removal(client: Client, member: str) -> None:
    """Request the removal, and repeat the request for as long as the member's command is still stopping."""
    while True:
        try:
            client.fetch("POST", f"/members/{member}/remove", b"", timeout_s=STOP_WAIT_S + TIMEOUT_S)
            return
        except Unavailable as error:
            if error.message != STILL_STOPPING:
                raise
