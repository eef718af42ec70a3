"""The Raft core is encapsulated: only the engine holds it, and policy code cannot reach safety-critical state."""

import ast

import pytest

from failover.raft.core import Core
from failover.raft.effects import HardState
from failover.raft.timing import Timing
from tests.support.paths import ROOT
from tests.unit.repository.support.syntax import parse, walk

LIBRARY = ROOT / "failover"
SOURCES = sorted(path.relative_to(LIBRARY).as_posix() for path in LIBRARY.rglob("*.py"))
PUBLIC = {"connectivity", "core", "effects", "membership", "messages", "status", "timing"}
POLICY_MAY_IMPORT = {
    "connectivity",
    "estimators",
    "membership",
    "messages",
    "policy",
    "progress",
    "quorum",
    "timing",
}
POLICY_READERS = {("log", "LogReader"), ("survivor", "ExitReader")}
"""Read-only interfaces to safety-critical state."""
ENGINE = "node/runtime/engine.py"
WHITE_BOX = "testing/simulation/"
"""The simulator's checkers inspect private tables to verify their bounds."""


def raft_imports(tree):
    """Yield the module within `failover.raft`, and the name, of each import from that package."""
    for node in walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            for path in ((prefix + alias.name).split(".") for alias in node.names):
                if path[:2] == ["failover", "raft"]:
                    yield "".join(path[2:3]), path[-1]


def violations(path, source):
    tree = parse(source)
    if path.startswith("raft/policy/"):
        return [
            f"the policy imports {module}.{name}"
            for module, name in raft_imports(tree)
            if module not in POLICY_MAY_IMPORT and (module, name) not in POLICY_READERS
        ]
    if path.startswith(("raft/", WHITE_BOX)):
        return []
    found = [f"imports the private module {module}" for module, _ in raft_imports(tree) if module not in PUBLIC]
    for node in walk(tree):
        if isinstance(node, ast.Attribute):
            owner = getattr(node.value, "attr", None) or getattr(node.value, "id", None)
            if owner in ("core", "_core") and (node.attr.startswith("_") or isinstance(node.ctx, ast.Store)):
                found.append(f"reaches into the core: {ast.unparse(node)}")
            if node.attr in ("_core", "core") and path != ENGINE:
                found.append(f"keeps the core outside the engine: {ast.unparse(node)}")
            if owner in ("engine", "_engine") and node.attr.startswith("_"):
                found.append(f"reaches into the engine: {ast.unparse(node)}")
    return found


def test_no_file_crosses_the_boundary():
    found = {path: violations(path, (LIBRARY / path).read_text(encoding="utf-8")) for path in SOURCES}
    assert {path: each for path, each in found.items() if each} == {}


def test_the_core_has_no_public_fields():
    core = Core(b"a", timing=Timing(), hard_state=HardState(), snapshot=None, entries=(), rng=float, now=0.0)
    assert [name for name in vars(core) if not name.startswith("_")] == []
    assert [name for name, each in vars(Core).items() if isinstance(each, property) and each.fset] == []


@pytest.mark.parametrize(
    ("path", "source"),
    [
        ("node/status.py", "from failover.raft.leader import LeaderRole"),
        ("node/status.py", "from failover.raft import member_state"),
        ("node/status.py", "import failover.raft.policy.ranking"),
        ("node/status.py", "engine.with_core(lambda core, now: core._leader_role)"),
        ("node/status.py", "self.core = core"),
        ("node/status.py", "parts.engine._peers.tick(now)"),
        (ENGINE, "self._core.is_leaving = True"),
        ("raft/policy/ranking.py", "from failover.raft.member_state import MemberState"),
        ("raft/policy/ranking.py", "from failover.raft.log import Log"),
    ],
)
def test_an_injected_violation_is_detected(path, source):
    assert violations(path, source)
