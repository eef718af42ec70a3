"""A game stores the same whether it runs from its source, is installed or is packed."""

import pytest

from failover.rooms import stored
from failover.worlds import PACKED_DISTRIBUTIONS, describe_packed
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of


def install(folder, distribution, *modules):
    metadata = folder / f"{distribution}-1.0.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "RECORD").write_text("".join(f"{each}.py,,\n" for each in modules), encoding="utf-8")


@pytest.mark.parametrize("layout", ["source", "installed", "source, packed", "installed, packed", "one folder"])
def test_a_stored_global_has_aliases_in_the_game_but_not_in_a_library(monkeypatch, tmp_path, layout):
    libraries = tmp_path if layout == "one folder" else tmp_path / "site-packages"
    install(libraries, "geometry", "geometry")
    own = tmp_path
    if "installed" in layout:
        own = libraries
        install(own, "shots", "model", "weapons")
    if "packed" in layout:
        description = describe_packed([libraries / "geometry.py", own / "model.py", own / "weapons.py"])
        own = libraries = tmp_path / "_internal"
        install(own, "attrs", "attr")
        (own / PACKED_DISTRIBUTIONS).write_text(description, encoding="ascii")

    module_of(monkeypatch, "ORIGIN = [0]", "geometry").__file__ = str(libraries / "geometry.py")
    model = module_of(monkeypatch, "import geometry; World = dict; bullets = []; aim = geometry.ORIGIN")
    model.__file__ = str(own / "model.py")
    model.weapons = module_of(monkeypatch, "from model import bullets", "weapons")
    model.weapons.__file__ = str(own / "weapons.py")

    host = Driver(game_of(model, stored(model, "bullets", "aim")))
    assert host.move("run", code="weapons.bullets.append(1); aim[0] = 5") is None
    assert host.move("run", code="world.update(bullets=len(bullets), origin=geometry.ORIGIN[0])") is None
    assert host.state == {"bullets": 1, "origin": 0}
