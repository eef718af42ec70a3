"""Architecture rules: which packages must be pure, and which may use only the public API.

`test_packages.py` checks the layering of the packages. The rules inspect source code, so they also cover code that
no test runs. The last tests inject violations to verify that the rules detect them.
"""

import ast
import inspect
from collections.abc import Iterator
from pathlib import PurePosixPath

import pytest

import failover
import failover.hosting
import failover.machines
import failover.rooms
import failover.rooms.own_server
import failover.testing
import failover.ui
import failover.worlds
from tests.support.paths import ROOT
from tests.unit.repository.support.syntax import parse, walk

SOURCES = sorted(
    path.relative_to(ROOT).as_posix() for top in ("failover", "demo_game") for path in (ROOT / top).rglob("*.py")
)

# The standard modules that the Raft core may import. Modules that access clocks, disks, sockets, the environment
# or random numbers are excluded, so think twice before adding one.
PURE_LIBRARY = {
    "abc", "bisect", "collections", "contextlib", "dataclasses", "enum", "functools", "heapq",
    "hashlib", "itertools", "math", "operator", "struct", "types", "typing",
}  # fmt: skip
IMPURE_BUILTINS = {"open", "print", "input", "hash", "id", "exec", "eval", "__import__"}
WORDS_OF_THE_CORE = {"failover.raft.messages", "failover.raft.effects", "failover.raft.membership"}
# `net` carries messages without interpreting them, and `storage` only persists the values that the core emits.
BELOW = ("failover.ids", "failover.errors", "failover.logs", "failover.inherited_files", "failover.encoding")
MAY_IMPORT = {
    "net": (*BELOW, "failover.net"),
    "storage": (*BELOW, "failover.storage", *WORDS_OF_THE_CORE),
}
MAY_IMPORT_BESIDE_PUBLIC = {
    "machines": ("failover.machines",),
    "http": ("failover.http", "failover.machines"),
    "worlds": ("failover.worlds", "failover.logs"),
    "rooms": (
        "failover.rooms",
        "failover.worlds",
        "failover.encoding.displayed_text",
        "failover.http",
        "failover.logs",
        "failover.net.interfaces",
        "failover.net.rate_limit",
        "failover.net.sockets.network_cut",
        "failover.node.bootstrap.archives",
        "failover.node.bootstrap.join_client.known_cluster",
        "failover.node.bootstrap.startup.open_storage",
        "failover.node.hosting.keep_awake",
        "failover.node.member_internals",
        "failover.node.membership.reach.TicketReach",
        "failover.node.recovery.forks.game_search",
        "failover.node.recovery.interruption",
        "failover.node.recovery.pauses.outage_watch",
        "failover.node.recovery.replay",
        "failover.state.application",
        "failover.storage.file_lock.is_locked",
    ),
    "ui": (
        "failover.ui",
        "failover.rooms.codes.is_same_name",
        "failover.rooms.codes.is_ticket",
        "failover.rooms.saved.file_name_of",
        "failover.rooms.saved.rooms_folder",
        "failover.doctor",
        "failover.net.relay.names",
        "failover.node.bootstrap.join_diagnosis.OTHER_HOMES",
        "failover.encoding.text_order",
        "failover.logs",
        "failover.hosting.children.command.find_command",
        "failover.hosting.client.command",
        "failover.hosting.client.runner",
        "failover.hosting.client.terminal_modes.discard_typing",
        "failover.hosting.player.child.EarlyStandby",
        "failover.hosting.player.handle.ScriptHosting",
        "failover.hosting.player.matches.Lobby",
        "failover.hosting.player.setup.Launch",
        *(f"failover.rooms.{name}" for name in failover.rooms.__all__),
        *(f"failover.hosting.{name}" for name in failover.hosting.__all__),
    ),
    "sidecar": ("failover.sidecar", "failover.machines", "failover.http"),
    "service": ("failover.service", "failover.machines", "failover.http"),
}
# The HTTP server can serve any site, and must work without the `service` extra.
ONLY_FOR_THE_MEMBER_API = ("failover.http.member_api", "failover.machines", "prometheus_client", "wsproto")
SHARED_WITH_THE_GAME = {
    ("demo_game/cli/witness.py", "failover.cli.witness.witness_one_game"),
    ("demo_game/client/saved_seat.py", "failover.net.tickets.Ticket"),
    ("demo_game/window/drawing/fonts.py", "failover.encoding.text_order.displayed"),
    *(
        ("demo_game/window/main.py", f"failover.ui.pyglet_keyboard.{name}")
        for name in ("MOTIONS", "TextInput", "key_name", "release_shifted_tab")
    ),
    ("demo_game/window/party/window.py", "failover.node.hosting.keep_awake.keeping_awake"),
}
"""The game's only private imports, each of which avoids a second copy of the library's code."""
WORLDS_INTERFACE = [
    f"failover.worlds.{name}" for name in (*failover.worlds.__all__, "annotated", "declarations", "failures")
]
PUBLIC_IN_ROOMS = {f"failover.rooms.{name}" for name in failover.rooms.__all__}
PRIVATE_FOR_UI = {"_room", "_link", "_divert_printing", "_replace"}
"""The room beneath a `Hosting`, its link and its hook, and a public method of named tuples."""
PRIVATE_OUTSIDE_THE_LIBRARY = {
    "failover/ui/pyglet.py": ("_get_root", "_hwnd", "_user32", "_x_display"),
    "failover/ui/pyglet_keyboard.py": ("_display", "_event_text_symbol", "_key_names", "_view", "_x_ic"),
    "failover/ui/shared_input.py": ("_winapi",),
}
WITHOUT_IO = {f"failover/hosting/{name}.py" for name in ("ending", "player/phases", "player/loops")}
ROOMS_FOR_HOSTING = {
    *(f"failover.rooms.own_server.{name}" for name in failover.rooms.own_server.__all__),
    "failover.rooms.rules.type_codecs.TYPE_CODECS",
    "failover.rooms.tryout_folder.compare_constants",
}
# A member gets time, randomness and system information from its `Surroundings`, so that a simulation can replace
# them. `KNOW_THE_WORLD` lists the exceptions. The disk writer sleeps before it retries a full disk, and a rename
# sleeps while a virus scanner has the file open. A file that is being created gets a random name. The location and
# file system of a storage file are properties of the real file, and are salted so that they do not identify the
# computer. The command supervisor and the watchdog are separate processes that run without the rest of the
# library. Saved rooms get random file names, and expire by their files' modification times.
# `ctx.random` inherits the methods of `random.Random`, but draws its numbers from `DeterministicRandom`.
# A game's own `Random` is only stored, and the limit on loading a state concerns real processor time.
# A simulated room has no thread of its own, so the waits between real threads use real time.
# The warning about a slow loop compares real processor times, and the checks of `failover try` limit their own.
# A server script's process has no member, and the owner of a local socket is a fact about the real system.
# The screens time their notices and animations for a real player. The network check measures the real network,
# and its report has the real time of each message.
CHANCE_AND_TIME = ("random", "time", "secrets", "uuid", "os.urandom", "psutil")
KNOW_THE_WORLD = {
    f"failover/{name}.py"
    for name in (
        "logs",
        "doctor/checks",
        "node/runtime/surroundings",
        "node/runtime/disk_writer",
        "node/runtime/fitness",
        "node/hosting/watchdog",
        "node/hosting/watchdog_command",
        "storage/sqlite_file",
        "storage/file_location",
        "storage/scanned_files",
        "rooms/game",
        "rooms/threads/catch_up",
        "rooms/threads/rules_thread",
        "util/worker",
        "rooms/host/loop_times",
        "worlds/checks/observers",
        "worlds/environment/clocks",
        "worlds/graph/deadline",
        "worlds/catalog/foreign",
        "rooms/saved",
        "hosting/carrier/callers",
        "hosting/server/attachment",
        "hosting/server/crashes",
        "hosting/server/descendants",
        "hosting/server/listeners",
        "hosting/children/reaper",
        "hosting/player/child",
        "hosting/server/reports",
        "ui/console",
        "ui/keyboard",
        "ui/launcher",
        "ui/launching",
        "ui/launch_window",
        "ui/shared_input",
        "ui/pygame",
        "ui/pyglet",
        "ui/terminal",
        "service/command_supervisor",
        "net/sockets",
        "net/interfaces",
    )
}


def imported(tree: ast.AST) -> Iterator[str]:
    """Yield each imported name with its module: `failover.raft.messages.Entry`, `os`."""
    for node in walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = "." * node.level + (node.module or "")
            yield from (f"{module}.{alias.name}" for alias in node.names)


def within(name: str, *modules: str) -> bool:
    return any(name == module or name.startswith(f"{module}.") for module in modules)


def core_breaks(tree: ast.AST) -> Iterator[str]:
    for name in imported(tree):
        if not within(name, "failover.ids", "failover.errors", "failover.raft", *PURE_LIBRARY):
            yield f"the core imports {name}"
    for node in walk(tree):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in IMPURE_BUILTINS:
            yield f"the core calls {node.func.id}()"


def package_breaks(tree: ast.AST, package: str) -> Iterator[str]:
    for name in imported(tree):
        if within(name, "failover", "demo_game") and not within(name, *MAY_IMPORT[package]):
            yield f"{package} imports {name}"


def surroundings_breaks(tree: ast.AST) -> Iterator[str]:
    """Yield each direct use of a clock or of randomness; these must come from `Surroundings`."""
    for name in imported(tree):
        if within(name, *CHANCE_AND_TIME):
            yield f"{name} must be accessed through `Surroundings`"
    for node in walk(tree):
        match node:
            case ast.Attribute(value=ast.Name(id="os"), attr="urandom"):
                yield "os.urandom must be accessed through `Surroundings`"


def guest_breaks(tree: ast.AST, package: str) -> Iterator[str]:
    """Yield each private import in a package that, like a game, must build on the public API."""
    public = [f"failover.{name}" for name in failover.__all__]
    allowed = (*MAY_IMPORT_BESIDE_PUBLIC[package], "failover.util", *public)
    for name in imported(tree):
        if within(name, "failover") and name != "failover" and not within(name, *allowed):
            yield f"{package} imports {name}, which is not public"


def worlds_breaks(tree: ast.AST) -> Iterator[str]:
    for name in imported(tree):
        if within(name, "failover.worlds") and not within(name, *WORLDS_INTERFACE):
            yield f"{name} is not part of the interface of failover.worlds"


def io_breaks(tree: ast.AST) -> Iterator[str]:
    for name in imported(tree):
        if not within(name, "failover.Epoch", *PURE_LIBRARY):
            yield f"a state machine without I/O imports {name}"


def hosting_breaks(tree: ast.AST) -> Iterator[str]:
    """Yield each use of a room that bypasses `rooms/own_server.py`."""
    for name in imported(tree):
        if name.startswith("failover.rooms.") and name not in PUBLIC_IN_ROOMS | ROOMS_FOR_HOSTING:
            yield f"{name} is not part of the interface between hosting and rooms"
    for node in walk(tree):
        match node:
            case ast.Attribute(value=ast.Name(id="rooms"), attr=name) if name not in failover.rooms.__all__:
                yield f"hosting uses rooms.{name}, which is not public"
            case ast.Attribute(value=ast.Name(id="member" | "host") | ast.Attribute(), attr="state"):
                yield "hosting reads the room's state from a member or a host"
            case ast.Attribute(value=ast.Attribute(attr="_room" | "link" | "_link" | "log"), attr=name):
                if name.startswith("_"):
                    yield f"hosting uses the room's private attribute {name}"


def defined_names(tree: ast.AST) -> Iterator[str]:
    for node in walk(tree):
        match node:
            case ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store()):
                yield name
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.Name(id=name, ctx=ast.Store()):
                yield name


def ui_breaks(tree: ast.AST, path: str) -> Iterator[str]:
    """Yield each private name that a module uses but does not define. Only the views may inherit some."""
    used = {name.rpartition(".")[2] for name in imported(tree)}
    used |= {node.attr for node in walk(tree) if isinstance(node, ast.Attribute)}
    allowed = {*defined_names(tree), *PRIVATE_FOR_UI, *PRIVATE_OUTSIDE_THE_LIBRARY.get(path, ())}
    if path.endswith("_view.py"):
        allowed.update(defined_names(parse((ROOT / "failover/ui/screen.py").read_text(encoding="utf-8"))))
    for name in sorted(used - allowed):
        if name.startswith("_") and not name.endswith("__"):
            yield f"{name} is private to another module"


def http_server_breaks(tree: ast.AST) -> Iterator[str]:
    for name in imported(tree):
        if within(name, *ONLY_FOR_THE_MEMBER_API):
            yield f"the HTTP server imports {name}"


def game_breaks(tree: ast.AST, path: str) -> Iterator[str]:
    for name in imported(tree):
        if (path, name) in SHARED_WITH_THE_GAME or ("party" in path and name in PUBLIC_IN_ROOMS):
            continue
        if name.removeprefix("failover.ui.") in failover.ui.__all__:
            continue
        if path.startswith("demo_game/client/") and within(name, "pyglet", "rich", "click"):
            yield f"the client imports {name}, which belongs to a front end"
        if name.startswith("failover.") and (name.count(".") > 1 or name.split(".")[1] not in failover.__all__):
            yield f"the game imports {name}, which is not public"
        if path.startswith("demo_game/rules/") and within(name, "failover", "pyglet", "trio"):
            yield f"a pure part of the game imports {name}"
    for node in walk(tree):  # attribute access such as `failover.net.peers`
        match node:
            case ast.Attribute(value=ast.Name(id="failover"), attr=name) if name not in failover.__all__:
                yield f"the game uses failover.{name}, which is not public"


def breaks(path: str, source: str) -> list[str]:
    """Return every rule that the file at `path` would break with this source."""
    tree, parts = parse(source), PurePosixPath(path).parts
    found = [f"relative import of {name}" for name in imported(tree) if name.startswith(".")]
    if ast.get_docstring(tree) is None:
        found.append("missing module docstring")
    is_window = parts[0] == "demo_game" and parts[1].startswith("window")
    is_window |= path in ("failover/ui/pyglet.py", "failover/ui/pyglet_keyboard.py")
    found += [f"{name} outside the window" for name in imported(tree) if within(name, "pyglet") and not is_window]
    if parts[:2] == ("failover", "raft"):
        found += core_breaks(tree)
    elif parts[0] == "failover" and parts[1] in MAY_IMPORT:
        found += package_breaks(tree, parts[1])
    elif parts[0] == "failover":
        found += [f"the library imports {name}" for name in imported(tree) if within(name, "demo_game")]
        if parts[1] in MAY_IMPORT_BESIDE_PUBLIC:
            found += guest_breaks(tree, parts[1])
        if parts[1] != "worlds":
            found += worlds_breaks(tree)
        if path in WITHOUT_IO:
            found += io_breaks(tree)
        if parts[1] == "hosting":
            found += hosting_breaks(tree)
        if parts[1] == "ui":
            found += ui_breaks(tree, path)
        if parts[1] == "http" and parts[2] != "member_api":
            found += http_server_breaks(tree)
    else:
        found += game_breaks(tree, path)
    if parts[0] == "failover" and path not in KNOW_THE_WORLD and parts[1] not in ("testing", "cli", "raft"):
        found += surroundings_breaks(tree)
    return found


def test_each_file_follows_the_architecture_rules():
    found = {path: breaks(path, (ROOT / path).read_text(encoding="utf-8")) for path in SOURCES}
    assert found
    assert {path: each for path, each in found.items() if each} == {}


@pytest.mark.parametrize("package", [failover, failover.rooms, failover.hosting])
def test_all_public_names_are_listed(package):
    tree = parse(inspect.getsource(package))
    aliases = [alias for node in walk(tree) if isinstance(node, ast.ImportFrom) for alias in node.names]
    assert sorted(package.__all__) == sorted(alias.name for alias in aliases if not alias.asname)
    assert all(hasattr(package, name) for name in package.__all__)


def undocumented(name: str, thing: object) -> Iterator[str]:
    """Yield the names of `thing` and its public members that lack a docstring. Generated docstrings do not
    count.
    """
    if not (inspect.isclass(thing) or inspect.isroutine(thing)):
        return
    text = thing.__doc__ or ""
    if not text.strip() or text.startswith(f"{thing.__name__}("):
        yield name
    if inspect.isclass(thing):
        for attribute, value in vars(thing).items():
            if not attribute.startswith("_") and isinstance(value, property | classmethod | staticmethod):
                function = value.fget if isinstance(value, property) else value.__func__
                if not function.__doc__:
                    yield f"{name}.{attribute}"
            elif not attribute.startswith("_") and inspect.isfunction(value) and not value.__doc__:
                yield f"{name}.{attribute}"


def test_every_public_name_is_documented():
    doors = (failover, failover.hosting, failover.machines, failover.rooms, failover.testing, failover.ui)
    missing = [text for door in doors for name in door.__all__ for text in undocumented(name, getattr(door, name))]
    assert missing == []


@pytest.mark.parametrize(
    ("path", "line"),
    [
        ("failover/raft/core.py", "import time"),
        ("failover/raft/core.py", "from random import Random"),
        ("failover/raft/core.py", "import os.path"),
        ("failover/raft/core.py", "from failover.net import channel"),
        ("failover/raft/core.py", "from failover import storage"),
        ("failover/raft/core.py", "import trio"),
        ("failover/raft/core.py", "def f():\n    import secrets"),
        ("failover/raft/core.py", "from . import log"),
        ("failover/raft/core.py", "open('x')"),
        ("failover/net/peers.py", "from failover.raft.messages import Entry"),
        ("failover/net/peer.py", "from failover.raft.core import Core"),
        ("failover/net/peer.py", "from failover.storage.contract import Storage"),
        ("failover/net/peer.py", "import failover.storage"),
        ("failover/storage/sqlite.py", "from failover.net.peers import Peers"),
        ("failover/storage/sqlite.py", "import failover"),
        ("failover/member.py", "from demo_game import rules"),
        ("failover/node/dispatcher.py", "import time"),
        ("failover/net/peer.py", "from random import Random"),
        ("failover/node/bootstrap/startup.py", "import os\nkey = os.urandom(32)"),
        ("failover/hosting/handle.py", "from failover.worlds.graph_codec import GraphCodec"),
        ("failover/hosting/period.py", "from failover.rooms.host.proposer import Proposer"),
        ("failover/hosting/period.py", "from failover.rooms.own_server import Proposer"),
        ("failover/hosting/period.py", "from failover.rooms import tryout"),
        ("failover/hosting/period.py", "from failover import rooms\nrooms.tryout.is_tryout()"),
        ("failover/hosting/period.py", "self.host.state.room"),
        ("failover/hosting/handle.py", "self._room._link"),
        ("failover/hosting/player/phases.py", "import trio"),
        ("failover/worlds/codec.py", "from failover.rooms.game import Game"),
        ("failover/worlds/codec.py", "from failover.machines.coding import DEPTH_MAX"),
        ("failover/rooms/room.py", "from failover.machines.coding import DEPTH_MAX"),
        ("failover/monitor/page.py", "import pyglet"),
        ("failover/ui/layout.py", "import pyglet"),
        ("failover/ui/launch_terminal.py", "from failover.ui.terminal import _ask_for_name"),
        ("failover/ui/launch_terminal.py", "overlay._console.show('')"),
        ("failover/ui/launch_window.py", "class Mine(Overlay):\n    def draw(self):\n        self._view.draw()"),
        ("failover/ui/launcher.py", "from failover.rooms.saved import all_rooms"),
        ("failover/machines/queue.py", "from failover.state.replica import Replica"),
        ("failover/machines/queue.py", "import failover.net.peers"),
        ("failover/service/gate.py", "from failover.node.status import Status"),
        ("failover/service/gate.py", "from failover.sidecar.machine import SidecarMachine"),
        ("failover/sidecar/game.py", "from failover.service.command_runner import CommandRunner"),
        ("failover/sidecar/game.py", "from failover.service import ServiceMachine"),
        ("failover/http/member_api/app_state.py", "from failover.service.coordinator import Coordinator"),
        ("failover/http/connection.py", "from failover.http.member_api.routes import ROUTES"),
        ("failover/http/server.py", "from failover.machines import Dictionary"),
        ("failover/http/__init__.py", "import prometheus_client"),
        ("demo_game/rules/rules.py", "import failover"),
        ("demo_game/rules/bots.py", "import trio"),
        ("demo_game/rules/land.py", "from pyglet import shapes"),
        ("demo_game/play/session.py", "from failover.net import peer"),
        ("demo_game/play/session.py", "import failover.node"),
        ("demo_game/play/session.py", "import failover\nfailover.node.Node"),
        ("demo_game/party/rules.py", "from failover.rooms.protocol.state import RoomState"),
        ("demo_game/table/table.py", "import pyglet.window"),
    ],
)
def test_an_injected_violation_is_detected(path, line):
    assert breaks(path, f'"""A file."""\n{line}\n') != []


@pytest.mark.parametrize(
    ("path", "line"),
    [
        ("failover/raft/core.py", "from collections.abc import Iterable\nfrom failover.raft import log"),
        ("failover/net/peers.py", "from failover.encoding.codec import Codec\nimport cbor2, os"),
        ("failover/storage/sqlite.py", "import sqlite3\nfrom failover.raft.effects import Write"),
        ("failover/node/node.py", "from failover.raft.core import Core\nfrom failover.net.peer import Peer"),
        ("failover/testing/world.py", "import failover.net.peer, failover.storage.memory"),
        ("failover/member.py", "from failover.raft.effects import StopReason\nimport failover.net.peer"),
        (
            "failover/machines/queue.py",
            "import failover\nfrom failover import Member\nimport failover.machines.tree",
        ),
        ("demo_game/window/screens/board.py", "import pyglet"),
        ("demo_game/play/session.py", "import failover\nimport trio"),
    ],
)
def test_allowed_imports_pass(path, line):
    assert breaks(path, f'"""A file."""\n{line}\n') == []


def test_a_missing_module_docstring_is_detected():
    assert breaks("failover/member.py", "x = 1\n") != []


def test_a_public_name_without_a_docstring_is_detected():
    class Bare:
        pass

    class Half:
        """A class."""

        def method(self):
            pass

        @property
        def value(self):
            return 1

    assert list(undocumented("Bare", Bare)) == ["Bare"]
    assert list(undocumented("Half", Half)) == ["Half.method", "Half.value"]
    assert list(undocumented("sorted", sorted)) == []


def test_ci_runs_the_test_command_from_the_readme_with_the_all_option():
    readme = (ROOT / "README.md").read_text(encoding="utf-8").splitlines()
    commands = [line for line in readme if line.startswith("python3 tests/check_python.py && python3 -m venv")]
    assert len(commands) == 2
    assert (ROOT / ".ci" / "run").read_text(encoding="utf-8").splitlines()[-1] == f"{commands[1]} --all"


def test_rooms_log_only_through_the_player_logger():
    """A room would hide any other logger's warnings."""
    modules = [name for name in SOURCES if name.startswith(("failover/rooms/", "failover/worlds/"))]
    assert modules
    assert [name for name in modules if 'getLogger("failover' in (ROOT / name).read_text("utf-8")] == []
