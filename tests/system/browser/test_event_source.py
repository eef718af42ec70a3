"""A browser's own `EventSource` keeps an exact copy of the key-value store across a failover."""

import signal
from pathlib import Path

import pytest

from failover.cli.cluster_client import Client
from tests.system.processes.support.service_cluster import MACHINES, Office

pytestmark = pytest.mark.xdist_group("browser")  # one browser for all of these tests

MIRROR = """
window.copy = {};
const source = new EventSource(`/kv?watch&access_token=${arguments[0]}`);
source.addEventListener("reset", () => (window.copy = {}));
source.onmessage = ({ data }) => {
  const { key, value } = JSON.parse(data);
  if (value === null) delete window.copy[key];
  else window.copy[key] = value;
};
"""


def test_an_event_source_catches_up_after_its_member_crashes_as_the_host(browser, tmp_path):
    office = Office(tmp_path)
    try:
        office.start(*MACHINES)
        host = office.until_all_are_here()
        other = next(name for name in MACHINES if name != host)
        office.ask(host, "put", "deleted", "1")
        browser.open(f"http://127.0.0.1:{office.ports[host] + 1}/live")
        browser.run(MIRROR, office.do("read-token", office.file).strip())
        browser.until("the first entry", lambda: browser.run("return window.copy") == {"deleted": "1"})

        office.stop(host, by=signal.SIGKILL)
        browser.until("a new host", lambda: any(office.status(name)["epoch"] for name in office.running))
        Client(Path(office.file), f"127.0.0.1:{office.ports[other] + 1}").fetch("DELETE", "/kv/deleted")
        office.ask(other, "put", "added", "2")
        office.start(host)
        browser.until("the missed changes", lambda: browser.run("return window.copy") == {"added": "2"})
    finally:
        for process in office.running.values():
            process.kill()
            process.wait()
