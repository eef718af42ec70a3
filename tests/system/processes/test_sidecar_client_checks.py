"""The sidecar clients on the runtimes that Debian packages. tests/system/shipping covers .NET and Godot 4."""

import subprocess

import pytest

from tests.system.processes.support.client_checks import ClientChecks, CSharpChecks, GodotChecks

FINDS_THE_SIDECAR = """
const { sidecarPath } = require("./index.js");
Object.defineProperties(process, { platform: { value: "darwin" }, arch: { value: process.argv[1] } });
try { console.log(sidecarPath()); } catch (error) { console.log(error.message); }
"""


class TestPython(ClientChecks):
    runtime = "python"

    @pytest.mark.parametrize("moment", ["launched", "hello"])
    def test_canceling_the_start_leaves_no_sidecar(self, project, moment):
        project.start(MOMENT=moment, ABANDON="1")
        assert project.outcome() == "abandoned"
        project.wait_for_no_sidecar()


class TestNode(ClientChecks):
    runtime = "node"

    @pytest.mark.parametrize(
        ("cpu", "bundled", "expected"),
        [("x64", "arm64", "has no sidecar for macos-x64"), ("arm64", "x64", "macos-x64/failover")],
    )
    def test_arm64_falls_back_to_an_x64_sidecar_but_not_the_reverse(self, project, cpu, bundled, expected):
        project.add_sidecar(f"sidecar/macos-{bundled}")
        assert expected in subprocess.check_output(
            ("node", "-e", FINDS_THE_SIDECAR, cpu), cwd=project.folder, text=True
        )


class TestMono(CSharpChecks):
    runtime = "mono"


class TestGodot3(GodotChecks):
    runtime = "godot3"
