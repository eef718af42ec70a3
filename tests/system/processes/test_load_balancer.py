"""HAProxy in front of three members routes to the host, and to its successor after the host is killed."""

import http.client
import shutil
import signal
import subprocess

from tests.support.urls import open_url
from tests.support.waiting import wait_for
from tests.system.processes.support.service_cluster import MACHINES, Office
from tests.system.support.ports import free_ports

CONFIGURATION = """
defaults
    mode http
    timeout connect 1s
    timeout client 5s
    timeout server 5s
frontend all
    bind 127.0.0.1:{port}
    default_backend office
backend office
    option httpchk GET /host
    default-server check inter 100ms fall 1 rise 1 on-marked-down shutdown-sessions
{servers}
"""


def get(url: str) -> bytes | None:
    """Return the response body, or None if the request failed."""
    try:
        with open_url(url) as response:
            return response.read()
    except OSError, http.client.HTTPException:
        return None


def test_the_balancer_follows_the_host(tmp_path, require):
    require(shutil.which("haproxy") is not None, "haproxy is not installed")
    office = Office(tmp_path)
    balancer = None
    try:
        office.start(*MACHINES)
        host = office.until_all_are_here()
        office.ask("ann", "put", "colour", "blue")
        (port,) = free_ports(1)
        servers = "\n".join(f"    server {name} 127.0.0.1:{office.ports[name] + 1}" for name in MACHINES)
        (tmp_path / "haproxy.cfg").write_text(CONFIGURATION.format(port=port, servers=servers))
        balancer = subprocess.Popen(["haproxy", "-db", "-f", str(tmp_path / "haproxy.cfg")])

        def reaches_only_the_host() -> bool:
            """Round robin would reach every enabled server within these requests; only the host returns 200."""
            return all(get(f"http://127.0.0.1:{port}/host") is not None for _ in MACHINES)

        wait_for(reaches_only_the_host, "the balancer to find the host")
        office.stop(host, by=signal.SIGKILL)
        wait_for(reaches_only_the_host, "the balancer to find the next host")
        assert wait_for(lambda: get(f"http://127.0.0.1:{port}/kv/colour"), "the stored value") == b"blue"
    finally:
        for process in (*office.running.values(), *([balancer] if balancer else [])):
            process.kill()
            process.wait()
