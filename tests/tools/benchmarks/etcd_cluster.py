"""Runs three etcd members on this computer, as a reference for the `http` benchmark."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.support.urls import open_url
from tests.support.waiting import wait_for
from tests.system.support.ports import free_ports

READS = """
wrk.method = "POST"
wrk.path = "/v3/kv/range"
wrk.body = '{"key": "Y29sb3Vy"}'
"""
"""A `wrk` script for linearizable reads through etcd's JSON gateway, which takes keys and values in Base64."""


@contextmanager
def running(folder: Path) -> Iterator[list[str]]:
    """Start the members, store the key that `READS` asks for, and yield their client URLs."""
    ports = free_ports(3)
    peers = [f"http://127.0.0.1:{port}" for port in ports]
    urls = [f"http://127.0.0.1:{port + 1}" for port in ports]
    cluster = ",".join(f"m{number}={peer}" for number, peer in enumerate(peers))
    with ExitStack() as stack:
        for number, (peer, url) in enumerate(zip(peers, urls, strict=True)):
            command = [
                *("etcd", f"--name=m{number}", f"--data-dir={folder / str(number)}"),
                *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
                *(f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--initial-cluster={cluster}"),
            ]
            process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
            stack.enter_context(process)
            stack.callback(process.kill)
        wait_for(lambda: all(_try_to_write(url) for url in urls), "etcd to accept writes")
        yield urls


def _try_to_write(url: str) -> bool:
    try:
        with open_url(f"{url}/v3/kv/put", b'{"key": "Y29sb3Vy", "value": "Ymx1ZQ=="}', timeout_s=5):
            return True
    except OSError:
        return False
