"""Opening a member loads and compiles only what it needs. Each test runs in a fresh interpreter."""

import subprocess
import sys
import textwrap

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S

LAZY_MODULES = {
    "failover.hosting",
    "failover.member_thread",
    "failover.net.diagnostics",
    "failover.net.lan.short_code_server",
    "failover.net.lan.short_code_list",
    "failover.net.lan.short_code_client",
    "failover.net.link_profiles",
    "failover.net.relay.server",
    "failover.net.port_mapping",
    "failover.node.bootstrap.group",
    "failover.node.group_members",
    "failover.rooms",
    "failover.witness",
    "h11",
    "json",
    "spake2",
    "sqlite3",
    "statistics",
    "tomli_w",
    "tomllib",
    "zeroconf",
}
OPEN_MEMBER = """
import sys, trio
preloaded = set(sys.modules)
import failover
from tests.tools.benchmarks.machine import Store

async def main():
    async with failover.open_member(Store(), create=True, bind="127.0.0.1") as member:
{body}

trio.run(main)
"""


def run(script: str) -> str:
    root = ROOT
    command = [sys.executable, "-c", script]
    child = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert child.returncode == 0, child.stderr
    return child.stdout


def run_in_member(body: str) -> str:
    return run(OPEN_MEMBER.format(body=textwrap.indent(textwrap.dedent(body), " " * 8)))


@pytest.mark.slow
def test_an_in_memory_member_does_not_load_optional_features():
    loaded = set(run_in_member("await member.request(b'a=b'); print(*set(sys.modules) - preloaded)").split())
    assert "failover.member" in loaded
    assert loaded & LAZY_MODULES == set()


@pytest.mark.slow
def test_code_needed_for_a_failover_is_loaded_right_after_opening():
    run_in_member("""
        assert 'failover.node.status' not in sys.modules

        from failover.encoding.compiler import encoder_of
        from failover.messages import WIRE
        from failover.state.log_records import ACTIONS, REQUESTED_ACTIONS, RECORDS

        kinds = {kind for codec in (WIRE, RECORDS, ACTIONS, REQUESTED_ACTIONS) for kind in codec.kinds.items()}
        assert encoder_of.cache_info().currsize < len(kinds)
        while encoder_of.cache_info().currsize < len(kinds):
            await trio.sleep(0.01)
        assert 'failover.node.status' in sys.modules
    """)


@pytest.mark.slow
@pytest.mark.parametrize(
    "script",
    [
        "assert set(failover.__all__) <= set(dir(failover))",
        "from failover import *; assert set(failover.__all__) <= set(globals())",
        "assert {'rooms', 'hosting'} <= set(dir(failover))",
        "assert failover.rooms.FailoverError is failover.FailoverError",
        "assert failover.hosting.share_hosting",
        "rooms = hosting = 1; from failover import *; assert rooms == hosting == 1",
        "assert not hasattr(failover, 'no_such_name')",
    ],
)
def test_lazy_public_names_behave_like_the_others(script):
    run(f"import failover; {script}")


@pytest.mark.slow
@pytest.mark.parametrize("package", ["failover", "failover.rooms", "failover.hosting"])
def test_a_package_lists_its_names_without_loading_them_and_its_classes_can_be_pickled(package):
    run(f"""
import pickle, sys
import {package} as package
assert set(package.__all__) <= set(dir(package))
assert "trio" not in sys.modules
from {package} import *
classes = [value for name in package.__all__ if isinstance(value := globals()[name], type)]
assert classes and pickle.loads(pickle.dumps(classes)) == classes
""")


@pytest.mark.slow
def test_threads_can_use_different_names_at_the_same_time():
    run("""
import sys, threading
from concurrent.futures import ThreadPoolExecutor
from operator import attrgetter
import failover

sys.setswitchinterval(1e-5)
names = "Member Member start_member rooms.Room rooms.stored rooms.Game hosting.attach hosting.Hosting".split()
barrier = threading.Barrier(len(names))

def use(name):
    barrier.wait()
    return attrgetter(name)(failover)

with ThreadPoolExecutor(len(names)) as pool:
    assert list(pool.map(use, names)) == list(attrgetter(*names)(failover))
""")


@pytest.mark.slow
def test_a_compiled_package_imports_its_names_at_once():
    """Nuitka gives each module this global."""
    run("""
import sys
from importlib.machinery import SourceFileLoader

def exec_module(loader, module, original=SourceFileLoader.exec_module):
    if module.__name__.startswith("failover"):
        module.__compiled__ = True
    original(loader, module)

SourceFileLoader.exec_module = exec_module
import failover
for package in (failover, failover.rooms, failover.hosting):
    assert set(package.__all__) <= set(vars(package))
""")
