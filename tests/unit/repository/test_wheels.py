"""The wheel that users install."""

import zipfile

from hatchling.build import build_wheel

from tests.support.paths import ROOT

DATA_FILES = (
    "failover/py.typed",
    "demo_game/py.typed",
    "failover/http/member_api/page/*.*",
    "failover/rooms/guests/web/*.*",
    "failover/sidecar/clients/*.*",
)


def test_the_wheel_is_pure_python_and_contains_the_data_files(monkeypatch, tmp_path):
    monkeypatch.chdir(ROOT)
    name = build_wheel(str(tmp_path))
    with zipfile.ZipFile(tmp_path / name) as wheel:
        contents = set(wheel.namelist())
    assert name.endswith("-py3-none-any.whl")
    assert not [path for path in contents if path.endswith((".so", ".pyd"))]
    for pattern in DATA_FILES:
        expected = {path.relative_to(ROOT).as_posix() for path in ROOT.glob(pattern)}
        assert expected and expected <= contents, pattern
