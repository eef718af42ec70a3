"""The previous release shares a cluster of the low-level API with the current library."""

from contextlib import closing
from functools import partial

import pytest

from failover.state.log_records import FEATURE_LEVEL
from tests.support.releases import PREVIOUS
from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals
from tests.system.processes.test_example_programs import EXAMPLES, local
from tests.system.support.ports import free_ports

pytestmark = pytest.mark.parametrize("release", [PREVIOUS])


def test_this_release_has_its_own_feature_level(released):
    source = (released / "failover/state/log_records.py").read_text(encoding="utf-8")
    assert f"\nFEATURE_LEVEL = {FEATURE_LEVEL - 1}\n" in source


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("is_creator_released", [False, *long(True)])
def test_a_mixed_cluster_keeps_counting_when_its_creator_is_killed(tmp_path, start_old, is_creator_released):
    def next_total(number):
        return int(counters.expect(number, r"^\d+$")[0])

    script = local(
        EXAMPLES / "counter.py",
        tmp_path,
        ("create=ticket is None", 'create=ticket is None, bind="127.0.0.1"'),
        ("range(100)", "range(100_000)"),
        ("sleep(1)", "sleep(0.2)"),
    )
    with closing(Terminals(script)) as counters:
        start_creator = partial(start_old, counters) if is_creator_released else counters.start
        start_creator(str(tmp_path / "a.db"))
        ticket = counters.expect(0, r"^failover1-\S+")[0]
        counters.start(str(tmp_path / "b.db"), ticket)
        next_total(1)
        start_old(counters, str(tmp_path / "c.db"), ticket)
        before = max(map(next_total, range(3)))

        counters.running[0].kill()
        counters.start(str(tmp_path / "a.db"))
        resumed = next_total(3)
        assert resumed > before
        wait_for(lambda: next_total(1) > resumed, "the current member to continue")
        wait_for(lambda: next_total(2) > resumed, "the released member to continue")
        totals = [line for each in counters.running.values() for line in each.lines if line.isdecimal()]
        assert len(totals) == len(set(totals)), "a total was printed twice"


GROUP_MEMBER = """
import sys
import failover
from failover.machines import PLAIN, Rules

class Count(Rules):
    def first_state(self):
        return {"total": 0}

    def play(self, state, move, context):
        state["total"] += 1

storage, port, *addresses = sys.argv[1:]
group = failover.Group(addresses=addresses, secret=bytes(range(16)))
options = {"storage": storage, "name": port, "bind": "127.0.0.1", "port": int(port)}
with failover.start_member(Count(), group=group, **options) as member:
    member.request(PLAIN.encode(None), timeout=60).result()
    print("level", member.status().result().level, flush=True)
    sys.stdin.read()
"""


@pytest.mark.usefixtures("relaxed_timing")
def test_a_group_that_current_members_have_created_admits_the_previous_release(tmp_path, start_old):
    script = tmp_path / "member.py"
    script.write_text(GROUP_MEMBER, encoding="utf-8")
    ports = free_ports(3)
    addresses = [f"127.0.0.1:{port}" for port in ports]
    first, second, third = [(str(tmp_path / f"{port}.db"), str(port), *addresses) for port in ports]
    with closing(Terminals(script)) as members:
        members.start(*first)
        members.start(*second)
        members.expect(0, "^level")
        start_old(members, *third)
        for number in (1, 2):
            members.expect(number, f"^level {FEATURE_LEVEL - 1}$")


LARGE_MEMBER = """
import math
import sys
import failover
from failover.machines import PLAIN, Rules

class Lines(Rules):
    def first_state(self):
        return []

    def play(self, state, move, context):
        state.append(move)
        return len("".join(state))

storage, snapshot_entries, *ticket = sys.argv[1:]
timing = failover.Timing(snapshot_entries=int(snapshot_entries), kept_entries=0, snapshot_replay_s=math.inf)
options = {"storage": storage, "bind": "127.0.0.1", "settings": failover.Settings(timing=timing)}
with failover.start_member(Lines(), create=not ticket, ticket=ticket[0] if ticket else None, **options) as member:
    for _ in range(1 if ticket else 10):
        reply = member.request(PLAIN.encode("" if ticket else "grass " * 5_000), timeout=60).result()
    print("reply", reply.hex(), flush=True)
    if not ticket:
        print(member.invite(uses=2).result(), flush=True)
    sys.stdin.read()
"""


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("snapshot_entries", ["1000", "8"], ids=["entries", "snapshot"])
@pytest.mark.parametrize("is_creator_released", [False, True])
def test_both_releases_get_a_compressible_state(tmp_path, start_old, is_creator_released, snapshot_entries):
    script = tmp_path / "member.py"
    script.write_text(LARGE_MEMBER, encoding="utf-8")
    with closing(Terminals(script)) as members:
        start_released = partial(start_old, members)
        start_creator = start_released if is_creator_released else members.start
        start_creator(str(tmp_path / "0.db"), snapshot_entries)
        ticket = members.expect(0, r"^failover1-\S+")[0]
        (reply,) = (line for line in members.running[0].lines if line.startswith("reply"))
        for number, start in enumerate((members.start, start_released), 1):
            start(str(tmp_path / f"{number}.db"), snapshot_entries, ticket)
            members.expect(number, f"^{reply}$")
