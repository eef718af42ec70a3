"""Packages are layered: each may import only from lower layers. Type-only imports count, too."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.unit.repository.support.syntax import parse, walk

# The modules and subpackages of each package, lowest layer first. None may import a name to its right.
ORDERS = {
    "failover": "ids errors logs inherited_files util events encoding raft storage net state settings messages"
    " node doctor member member_thread witness __init__ machines http worlds rooms hosting packaged ui testing"
    " service sidecar cli __main__",
    "failover.net": "message_log datagram rate_limit compression addresses host_names link_profiles settings"
    " secrets interfaces sockets named_transport crypto relay tickets frames diagnostics lan port_mapping"
    " transfers peer peers",
    "failover.node": "runtime discovery bootstrap requests membership recovery hosting *",
    "failover.node.recovery": "* forks pauses",
    "failover.http": "client_stream messages request_reader site routing connection connection_limiter server"
    " member_api",
    "failover.worlds": "failures annotated notices declarations format catalog model constants graph advice"
    " environment static codec annotated_codec graph_codec opaque_codec observer trials working_copy"
    " live_world checks __init__",
    "failover.rooms": "game events threads reply codes protocol rules stream player room"
    " host legacy machine guests progress_mark salvage saved session tryout_folder tryout opening"
    " own_server local __init__",
    "failover.hosting": "loopback save_queue world ending arguments server period locator availability"
    " restarts role coordinator carrier handle children client player opening __init__",
    "failover.hosting.carrier": "packets outbox channel pipe tunnel callers origins client_end ports"
    " server_end __init__",
    "failover.hosting.server": "messages reports startup packed crashes listeners descendants attachment",
    "failover.hosting.children": "command reaper containment output",
    "failover.hosting.client": "terminal_modes browser command connections runner",
    "failover.hosting.player": "child setup process loops matches server dialer waits phases readiness advice"
    " supervisor handle",
    "failover.ui": "launcher start_model overlay_model redaction network_check screen_launcher transcript"
    " shared_input keyboard console terminal theme layout screen network_view start_view overlay_view pygame"
    " pyglet_keyboard pyglet launch_terminal launch_window launching __init__",
    "failover.doctor": "checks report verdict __init__",
    "failover.testing": "checkers linearizability determinism checked simulation tryout __init__",
    "demo_game": "portability rules table replay play client terminal showcase party window cli __main__",
    "demo_game.window": "macos_quit drawing data screens showcase party *",
}


def modules() -> dict[str, Path]:
    """Map the dotted name of every module in the library and the game to its file; a package maps to
    `__init__.py`.
    """
    found = {}
    for top in ("failover", "demo_game"):
        for path in (ROOT / top).rglob("*.py"):
            name = path.relative_to(ROOT).with_suffix("").as_posix().replace("/", ".")
            found[name.removesuffix(".__init__")] = path
    return found


MODULES = modules()
SHORTCUTS = {("failover", "failover.rooms"), ("failover", "failover.hosting"), ("failover", "failover.packaged")}
"""The only upward imports. The top package offers these, or their names, lazily, and does not use them itself."""
DYNAMIC_IMPORT = re.compile(r"importlib|__import__|runpy|pkgutil")
"""In a file that can load a module by name, each string that names one counts as an import."""


def imports(name: str, source: str) -> Iterator[str]:
    """Yield the project modules that `source` imports, including function-level and type-only imports."""
    return (other for other in imported_modules(source) if (name, other) not in SHORTCUTS)


def imported_modules(source: str) -> Iterator[str]:
    is_dynamic = DYNAMIC_IMPORT.search(source)
    for node in walk(parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names if alias.name in MODULES)
        elif isinstance(node, ast.Constant) and node.value in MODULES and "." in node.value and is_dynamic:
            yield node.value
        elif isinstance(node, ast.ImportFrom) and node.module in MODULES:
            for alias in node.names:
                full = f"{node.module}.{alias.name}"
                yield full if full in MODULES else node.module


def place(module: str, package: str) -> int | None:
    """Return a module's layer within `package`, or None if it is not in that package's order."""
    if module != package and not module.startswith(f"{package}."):
        return None
    order = ORDERS[package].split()
    part = module.removeprefix(package).removeprefix(".").split(".")[0] or "__init__"
    return order.index(part if part in order else "*") if part in order or "*" in order else None


def upward(name: str, source: str) -> list[str]:
    """Return the module's imports from higher layers."""
    found = []
    for package in ORDERS:
        own = place(name, package)
        for other in imports(name, source) if own is not None else ():
            its = place(other, package)
            if its is not None and its > own:
                found.append(f"{name} imports {other}")
    return found


def test_no_module_imports_from_a_higher_layer():
    assert [each for name, path in MODULES.items() for each in upward(name, path.read_text("utf-8"))] == []


def test_node_runs_no_module_by_name():
    """A name from the command line could lead to a higher layer without appearing in the source."""
    sources = {name: path.read_text("utf-8") for name, path in MODULES.items() if name.startswith("failover.node")}
    assert sources
    assert [name for name, source in sources.items() if "runpy" in source] == []


@pytest.mark.parametrize("package", ORDERS)
def test_every_module_is_assigned_to_a_layer(package):
    folder = MODULES[package].parent
    parts = {path.stem for path in folder.iterdir() if path.suffix == ".py" or (path / "__init__.py").exists()}
    missing = {part for part in parts - {"__init__"} if place(f"{package}.{part}", package) is None}
    assert missing == set()


def circles(graph: dict[str, set[str]]) -> list[set[str]]:
    """Return the sets of modules that import each other in a cycle (Tarjan 1972: strongly connected
    components).
    """
    numbers: dict[str, int] = {}
    lowest: dict[str, int] = {}
    stack: list[str] = []
    found = []

    def visit(module: str) -> None:
        numbers[module] = lowest[module] = len(numbers)
        stack.append(module)
        for other in sorted(graph[module]):
            if other not in numbers:
                visit(other)
            if other in stack:
                lowest[module] = min(lowest[module], lowest[other])
        if lowest[module] == numbers[module]:
            circle = set(stack[stack.index(module) :])
            del stack[stack.index(module) :]
            if len(circle) > 1:
                found.append(circle)

    for module in sorted(graph):
        if module not in numbers:
            visit(module)
    return found


def import_cycles(sources: dict[str, str]) -> list[set[str]]:
    """Return the import cycles among `sources`, which maps module names to their source code."""
    return circles({name: set(imports(name, source)) & sources.keys() for name, source in sources.items()})


def test_there_is_no_import_cycle():
    found = import_cycles({name: path.read_text(encoding="utf-8") for name, path in MODULES.items()})
    assert found == []


@pytest.mark.parametrize("prefix", ["", "if TYPE_CHECKING:\n    ", "def f():\n    "])
def test_type_only_and_function_level_imports_count_toward_a_cycle(prefix):
    sources = {
        "failover.net.peer.peer": "from failover.net.peer import paths",
        "failover.net.peer.paths": f"{prefix}from failover.net.peer.peer import Peer",
    }
    assert import_cycles(sources) == [set(sources)]


@pytest.mark.parametrize(
    ("name", "source"),
    [
        ("failover.raft.core", "from failover.net.peers import Peers"),
        ("failover.net.peers", "import failover.node.node"),
        ("failover.net.crypto.channel", "def f():\n    from failover.net.peers import Peers"),
        ("failover.node.bootstrap.join_client", "from failover.node import hosting"),
        ("failover.node.hosting.host", "importlib.import_module('failover.hosting.server.reports')"),
        ("failover.node.hosting.host", "NAME = 'failover.rooms'\nrunpy.run_module(NAME)"),
        ("failover.hosting.server.attachment", "from failover.hosting.player.phases import Phase"),
        ("failover.hosting.client.runner", "from failover.hosting.player.phases import Phase"),
        ("demo_game.rules.land", "from demo_game.table.table import Table"),
    ],
)
def test_an_injected_upward_import_is_detected(name, source):
    assert upward(name, source) != []


def test_an_injected_cycle_is_detected():
    assert circles({"a": {"b"}, "b": {"c"}, "c": {"b"}, "d": {"a"}}) == [{"b", "c"}]
