"""Runs miniupnpd, the port mapping daemon of many routers, in the router namespace of a `Home`."""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.homes import Home
from tests.system.network.support.namespaces import inside, run

PROTOCOLS = ("PCP", "NAT-PMP", "UPnP")
_CONFIGURATION = """
ext_ifname=wan
listening_ip=lan
enable_natpmp={has_pcp}
enable_upnp={has_upnp}
secure_mode=yes
min_lifetime=1
lease_file={folder}/leases
uuid=00000000-0000-4000-8000-000000000001
upnp_table_name=mappings
upnp_nat_table_name=mappings
upnp_forward_chain=allowed
upnp_nat_chain=inbound
upnp_nat_postrouting_chain=outbound
"""
_RULES = """
table inet mappings {
    chain allowed { }
    chain inbound { }
    chain outbound { }
    chain prerouting { type nat hook prerouting priority dstnat; jump inbound; }
    chain input { type filter hook input priority filter; }
}
insert rule ip router forward ct status dnat accept
"""
# One option enables both PCP and NAT-PMP, so the firewall drops the other protocol by its version byte.
_ONLY_VERSION = "add rule inet mappings input udp dport 5351 @th,64,8 != {version} drop\n"


class Miniupnpd:
    """A router's daemon that speaks only `protocol`, which is one of `PROTOCOLS`, or all of them if it is None."""

    def __init__(self, home: Home, folder: Path, protocol: str | None, options: str) -> None:
        self._prefix, self._folder = inside(home.namespace), folder
        self._has_upnp, self._has_pcp = protocol in (None, "UPnP"), protocol != "UPnP"
        self._process: subprocess.Popen[bytes] | None = None
        words = {True: "yes", False: "no"}
        text = _CONFIGURATION.format(folder=folder, has_pcp=words[self._has_pcp], has_upnp=words[self._has_upnp])
        folder.mkdir()
        (folder / "configuration").write_text(text + options + "\n")
        version = {"PCP": 2, "NAT-PMP": 0}.get(protocol or "")
        only = "" if version is None else _ONLY_VERSION.format(version=version)
        run(*self._prefix, "nft", "-f", "-", text=_RULES + only)

    def start(self) -> None:
        """Start the daemon, and wait until it listens."""
        files = ("-f", str(self._folder / "configuration"), "-P", str(self._folder / "pid"))
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen([*self._prefix, "miniupnpd", "-d", *files], stdout=log, stderr=log)
        port = ":5351" if self._has_pcp else ":1900"
        wait_for(lambda: port in run(*self._prefix, "ss", "-uln"), lambda: f"miniupnpd to start: {self.log()}")

    def stop(self) -> None:
        """Kill the daemon and forget its mappings, as a power failure does."""
        if self._process is not None:
            self._process.kill()
            self._process.wait(DEADLINE_S)
        for name in ("leases", "pid"):
            (self._folder / name).unlink(missing_ok=True)
        run(*self._prefix, "nft", "flush chain inet mappings inbound; flush chain inet mappings allowed")

    def forwarded(self) -> dict[int, str]:
        """Return the kernel's forwarding rules, as a dict from external port to internal `IP:port`."""
        rules = run(*self._prefix, "nft", "-nn", "list chain inet mappings inbound")
        return {int(port): target for port, target in re.findall(r"dport (\d+) .*?to (\S+)", rules)}

    def expires_at(self) -> int:
        """Return the latest expiry time in the daemon's lease file, or 0 if there is no finite lease."""
        try:
            lines = (self._folder / "leases").read_text().splitlines()
        except FileNotFoundError:  # the daemon replaces the file during a renewal
            return 0
        return max((int(line.split(":")[4]) for line in lines), default=0)

    def log(self) -> str:
        """Return the daemon's debug log."""
        return (self._folder / "log").read_text(errors="replace")


@contextmanager
def miniupnpd(home: Home, folder: Path, protocol: str | None = None, options: str = "") -> Iterator[Miniupnpd]:
    """Run the daemon on a home's router, with its files below `folder` and extra configuration lines."""
    daemon = Miniupnpd(home, folder / f"miniupnpd-{home.number}", protocol, options)
    try:
        daemon.start()
        yield daemon
    finally:
        daemon.stop()
