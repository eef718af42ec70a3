"""Godot on Linux exports a game for macOS. The export template and the sidecar are stand-ins."""

import plistlib
import re
import zipfile

import pytest

from failover.cli.pack import packages
from tests.support.paths import ROOT
from tests.system.shipping import godot4
from tests.system.shipping.games import environment_without_python, run

SIDECAR = {"failover", "_internal/Python", "_internal/cbor2/_cbor2.so", "_internal/.dylibs/libz.dylib"}
PROJECT = """\
config_version=5
[editor_plugins]
enabled=PackedStringArray("res://addons/failover/plugin.cfg")
[rendering]
textures/vram_compression/import_etc2_astc=true
"""
PRESET = """\
[preset.0]
name="macOS"
platform="macOS"
runnable=true
export_filter="all_resources"
include_filter=""
exclude_filter=""
[preset.0.options]
custom_template/debug="{template}"
custom_template/release="{template}"
application/bundle_identifier="org.example.game"
application/additional_plist_content="{plist}"
codesign/codesign=0
"""


@pytest.mark.long
def test_the_app_has_the_unchanged_sidecar_and_the_local_network_description(tmp_path):
    sidecar, project, template = tmp_path / "macos-arm64", tmp_path / "project", tmp_path / "template.zip"
    for name in SIDECAR:
        (sidecar / name).parent.mkdir(parents=True, exist_ok=True)
        (sidecar / name).write_text(name)
    with zipfile.ZipFile(next(packages.build_all([sidecar], tmp_path))) as addon:
        addon.extractall(project)
    with zipfile.ZipFile(template, "w") as archive:
        archive.writestr("macos_template.app/Contents/MacOS/godot_macos_release.universal", "engine")
        archive.writestr(
            "macos_template.app/Contents/Info.plist", "<plist><dict>\n$additional_plist_content\n</dict></plist>"
        )
    page = (ROOT / "docs/engines/shipping.md").read_text(encoding="utf-8")
    (plist,) = re.findall(r"```xml\n(.*?)```", page, re.DOTALL)
    (project / "project.godot").write_text(PROJECT)
    (project / "export_presets.cfg").write_text(PRESET.format(template=template, plist=plist))

    export = (godot4.EDITOR, "--headless", "--export-release", "macOS", tmp_path / "Game.app")
    output = run(*export, cwd=project, env=environment_without_python(tmp_path))

    contents = tmp_path / "Game.app" / "Contents"
    exported = contents / "Resources" / "failover-sidecar" / "macos-arm64"
    assert {str(file.relative_to(exported)) for file in exported.rglob("*") if file.is_file()} == SIDECAR, output
    assert "NSLocalNetworkUsageDescription" in plistlib.loads((contents / "Info.plist").read_bytes())
