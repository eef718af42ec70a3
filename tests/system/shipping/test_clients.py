"""The sidecar clients on the runtimes that must be downloaded."""

import pytest

from tests.system.processes.support.client_checks import CSharpChecks, GodotChecks

pytestmark = pytest.mark.long


class TestRoslyn(CSharpChecks):
    """Compiles as C# 9 against .NET Standard 2.1, for the Unity editor, for a Unity player and without Unity."""

    runtime = "dotnet"


class TestGodot4(GodotChecks):
    runtime = "godot4"

    def test_a_request_that_exceeds_the_sockets_buffer_fails(self, project):
        project.start(BODY_SIZE="2000000")
        assert project.outcome() == "MalformedBytes"

    def test_an_intel_mac_does_not_fall_back_to_an_arm64_sidecar(self, project):
        addon = project.folder / "failover_game.gd"
        addon.write_bytes(addon.read_bytes().replace(b"OS.get_name()", b'"macOS"'))
        project.add_sidecar("addons/failover/sidecar/macos-arm64")
        project.start(SIDECAR="")
        assert project.outcome() == "Stopped"
        assert "found no sidecar for macos-x64" in project.output()
