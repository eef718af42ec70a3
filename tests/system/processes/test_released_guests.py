"""Guests keep their seats and their secrets in a room that a computer with the released library shares."""

import re

import httpx
import pytest

from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.children import Child


def screen(folder, name, ticket="", root=ROOT):
    options = {"name": name, "folder": str(folder / name), "ticket": ticket, "bind": "127.0.0.1", "guest_port": 0}
    return Child("tests.system.processes.programs.guest_screen", options, root=root)


def post(laptop, path, phone, **body):
    """Send a request as the phone whose token repeats the letter `phone`."""
    origin, _, code = wait_for(lambda: laptop.ask("status")["url"]).rpartition("/")
    body |= {"token": phone * 32, "code": code}
    return httpx.post(f"{origin}/api/{path}", json=body, timeout=DEADLINE_S, trust_env=False)


@pytest.mark.long
@pytest.mark.parametrize("release", [PREVIOUS])
def test_a_seat_moves_between_phones_whichever_release_hosts_or_serves_them(tmp_path, released):
    with screen(tmp_path, "New") as new:
        ticket = new.ask("status")["ticket"]
        with screen(tmp_path, "Old", ticket, released) as old:
            post(old, "join", "a", name="Ann").raise_for_status()
            new.ask("start")
            wait_for(lambda: not new.ask("status")["connected"], "Ann to be away")
            assert "show request" in post(old, "join", "b", name="Ann").json()["error"]
            page = wait_for(lambda: re.search(r"http://\S+", post(new, "poll", "b").json()["error"]))[0]
            action = re.search("/approve/[0-9a-f]+", httpx.get(page, trust_env=False).text)[0]
            httpx.post(page + action, headers={"origin": page}, timeout=DEADLINE_S, trust_env=False)
            assert post(old, "poll", "b").json()["state"]["view"]["secret"] == "secret of Ann"

            wait_for(lambda: all(each.ask("status")["survives_crash"] for each in (old, new)))
            new.kill()
            wait_for(lambda: old.ask("status")["is_host"])
            tap = post(old, "call", "b", number=1, type="move", move="tap", match=1)
            assert tap.json()["value"] == "secret of Ann"
            with screen(tmp_path, "New", ticket) as returned:
                wait_for(lambda: all(each.ask("status")["survives_crash"] for each in (old, returned)))
                old.kill()
                wait_for(lambda: returned.ask("status")["is_host"])
                post(returned, "join", "a", name="Ann").raise_for_status()
                assert post(returned, "poll", "a").json()["state"]["view"]["mine"] == "1 taps"
                assert post(returned, "poll", "b").status_code == 410
