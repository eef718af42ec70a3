"""Copies of a game have the same digest exactly if their rules have the same text."""

import pytest

from failover.util.sources import file_digest

GAME = {
    "rules.py": "import settings\nfrom engine import combat\n\nSTEP = 10\n\ndef later():\n    import scoring\n",
    "settings.py": "NAME = 'Ada'\nGOLD = 7\nSPEED: int = 8\n\n@register(1)\nclass Card:\n    cost = 9\n",
    "engine/__init__.py": "",
    "engine/combat.py": "from .dice import roll\n\nclass Unit:\n    def hit(self):\n        return 3\n",
    "engine/dice.py": "import engine.combat\n\ndef roll():\n    return 'é\\d' and 4\n",
    "scoring.py": "from settings import GOLD as G\n\ndef score():\n    return 5 + G + settings.SPEED\n",
    "window.py": "import rules\n\ndef draw():\n    return 6\n",
}


def install(folder, old="", new="", **options):
    for name, text in GAME.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text.replace(old, new), **{"encoding": "utf-8", "newline": "\n"} | options)
    return folder / "rules.py"


@pytest.fixture
def original(tmp_path):
    digest = file_digest(install(tmp_path / "original"))
    assert digest
    return digest


@pytest.mark.parametrize("edit", ["STEP = 10", "return 3", "and 4", "return 5", "= 7", "= 8", "= 9", "register(1"])
def test_an_edit_of_the_rules_or_of_what_they_use_is_a_difference(tmp_path, original, edit):
    assert file_digest(install(tmp_path, edit, f"{edit}0")) not in (original, b"")


@pytest.mark.parametrize(("old", "new"), [("'Ada'", "'Ben'"), ("return 6", "return 7")])
def test_settings_and_modules_that_the_rules_do_not_use_are_no_difference(tmp_path, original, old, new):
    assert file_digest(install(tmp_path, old, new)) == original


@pytest.mark.parametrize("options", [{"newline": "\r\n"}, {"newline": "\r"}, {"encoding": "utf-8-sig"}])
def test_line_endings_and_a_byte_order_mark_are_no_difference(tmp_path, original, options):
    assert file_digest(install(tmp_path, **options)) == original


def test_the_digest_is_the_same_on_every_system_and_python(original):
    assert original.hex() == "8cfdb8d7472663"


def test_the_name_of_the_file_and_a_copy_of_the_library_beside_it_are_no_difference(tmp_path):
    path = install(tmp_path, "import settings", "import failover")
    before = file_digest(path)
    (tmp_path / "failover.py").write_text("def attach():\n    pass\n")
    assert file_digest(path.rename(tmp_path / "rules (1).py")) == before


def test_an_installed_package_has_the_digest_of_its_checkout(tmp_path):
    for name, files in (("game", GAME), ("library", ["library.py"])):
        (tmp_path / "site-packages" / f"{name}-1.dist-info").mkdir(parents=True)
        (tmp_path / "site-packages" / f"{name}-1.dist-info" / "RECORD").write_text(",,\n".join(files))
    (tmp_path / "site-packages" / "library.py").write_text("def helper():\n    pass\n")
    digests = []
    for folder in ("checkout", "site-packages"):
        install(tmp_path / folder, "from .dice", "import library, scoring\nfrom .dice")
        digests.append(file_digest(tmp_path / folder / "engine" / "combat.py"))
    assert digests[0] == digests[1] != b""
    for edited in ("engine/dice.py", "scoring.py"):
        (tmp_path / "checkout" / edited).write_text("def roll():\n    return 1\n")
        digests.append(file_digest(tmp_path / "checkout" / "engine" / "combat.py"))
    assert len(set(digests)) == 3


def test_a_source_that_cannot_be_read_or_told_from_the_libraries_is_unknown(tmp_path):
    assert file_digest(tmp_path / "missing.py") == b""
    assert file_digest(install(tmp_path / "broken", "return 5", "return )")) == b""
    (tmp_path / "vendored" / "trio-1.dist-info").mkdir(parents=True)
    assert file_digest(install(tmp_path / "vendored")) == b""


@pytest.mark.parametrize(
    "server",
    [
        "sys.path.insert(0, str(Path(__file__).parents[1]))\nfrom common import rules",
        "sys.path.append(os.path.join(ROOT, 'common'))\nimport rules",
        "sys.path.append('../common')\nimport rules",
        "sys.path.append(ROOT + '/common')\nimport rules",
        r"sys.path.append('..\\common'); import rules",
    ],
)
def test_rules_in_a_sibling_folder_count_if_the_script_extends_its_path(tmp_path, server):
    for name in ("server", "common"):
        (tmp_path / name).mkdir()
    script = tmp_path / "server" / "main.py"
    script.write_text(server)
    alone = tmp_path / "alone" / "main.py"
    alone.parent.mkdir()
    alone.write_text("from common import rules")
    digests = []
    for stones in (1, 2):
        (tmp_path / "common" / "rules.py").write_text(f"def take():\n    return {stones}\n")
        digests.append((file_digest(script), file_digest(alone)))
    assert [before == after for before, after in zip(*digests, strict=True)] == [False, True]


@pytest.mark.parametrize(
    ("statement", "is_difference"),
    [
        ("card('axe', {})", True),
        ("for _ in range({}):\n    DECK.append(0)", True),
        ("from decks import D{} as DECK", True),
        ("'Version {}.'", False),
        ("if __name__ == '__main__':\n    print({})", False),
    ],
)
def test_a_statement_counts_if_importing_its_module_runs_it(tmp_path, statement, is_difference):
    (tmp_path / "rules.py").write_text("import cards")
    digests = set()
    for number in (1, 2):
        (tmp_path / "cards.py").write_text(statement.format(number))
        digests.add(file_digest(tmp_path / "rules.py"))
    assert len(digests) == 1 + is_difference


def test_a_stray_file_above_the_game_does_not_stand_in_for_a_standard_module(tmp_path):
    script = tmp_path / "game" / "main.py"
    script.parent.mkdir()
    script.write_text("sys.path.insert(0, os.path.dirname(__file__))\nimport random")
    digest = file_digest(script)
    (tmp_path / "random.py").write_text("def homework(): ...")
    assert file_digest(script) == digest
