"""Runs each low-level program in docs/examples as three processes, and kills its host."""

import re
from contextlib import closing, suppress
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.urls import open_url
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals
from tests.system.support.ports import free_ports

pytestmark = pytest.mark.usefixtures("relaxed_timing")

EXAMPLES = ROOT / "docs" / "examples"


def local(source: Path, folder: Path, *replaced: tuple[str, str]) -> Path:
    """Copy an example into `folder`, with replacements that confine it to this computer."""
    text = source.read_text(encoding="utf-8")
    for before, after in replaced:
        assert before in text
        text = text.replace(before, after)
    script = folder / source.name
    script.write_text(text, encoding="utf-8")
    return script


@pytest.mark.long
def test_the_counter_keeps_counting_when_the_host_is_killed(tmp_path, observer):
    script = local(
        EXAMPLES / "counter.py", tmp_path, ("create=ticket is None", 'create=ticket is None, bind="127.0.0.1"')
    )
    with closing(Terminals(script)) as counters:
        counters.start(str(tmp_path / "a.db"))
        ticket = counters.expect(0, "^failover1-.*")[0]
        counters.start(str(tmp_path / "b.db"), ticket)
        counters.start(str(tmp_path / "c.db"), ticket)
        observer.wait_for_host()
        counters.expect(2, "^a hosts$")
        before = int(counters.expect(2, r"^\d+$")[0])
        counters.running[0].kill()
        wait_for(lambda: int(counters.expect(1, r"^\d+$")[0]) > before + 6, "the count to continue")


def test_the_web_service_fails_over_and_keeps_its_visitor_count(tmp_path, monkeypatch, observer):
    monkeypatch.chdir(tmp_path)
    page, *ports = free_ports(4)
    changes = [(f"127.0.0.1:{7701 + number}", f"127.0.0.1:{port}") for number, port in enumerate(ports)]
    script = local(EXAMPLES / "service.py", tmp_path, *changes, ("PAGE_PORT = 8080", f"PAGE_PORT = {page}"))

    def try_visit() -> int | None:
        with suppress(OSError), open_url(f"http://127.0.0.1:{page}") as response:
            return int(re.fullmatch(r"You are visitor (\d+)\.\n", response.read().decode())[1])
        return None

    def visit() -> int:
        return wait_for(try_visit, "a member to serve the page")

    with closing(Terminals(script)) as service:
        for port in ports:
            service.start(str(port))
        first, _ = service.expect_any("^this one serves the page$")
        assert [visit(), visit()] == [1, 2]
        observer.wait_for_host()
        service.running[first].kill()
        second, _ = service.expect_any("^this one serves the page$")
        assert second != first
        assert visit() == 3
