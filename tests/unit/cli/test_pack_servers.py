"""`failover pack` finds the server that a game passes to `share_hosting`."""

import pytest

from failover.cli.pack.program import PackError, game_recipe


@pytest.mark.parametrize(
    "source",
    [
        'share_hosting("id", server="net/main.py")',
        'start_screen("id", server="net/main.py")',
        'SERVER = "net/main.py"\nfailover.hosting.open_hosting("id", server=SERVER)',
        'share_hosting("id", server=Path(__file__).parent / "net" / "main.py")',
        '\ufeffshare_hosting("id", server=r"net\\main.py")',
    ],
)
def test_a_script_is_found_in_any_of_the_game_files(tmp_path, source):
    (tmp_path / "net").mkdir()
    for name, text in (
        ("main.py", "import menu"),
        ("menu.py", source),
        ("net/main.py", ""),
        ("old.py", "print 1"),
    ):
        (tmp_path / name).write_text(text, encoding="utf-8")
    assert game_recipe(str(tmp_path / "main.py"), None, []).servers == [(tmp_path / "net" / "main.py").resolve()]


def test_the_author_can_name_the_server(tmp_path):
    script = tmp_path / "main.py"
    script.write_text('share_hosting("id", server=choose())')
    assert game_recipe(str(script), None, [], server="arena.server").servers == ["arena.server"]
    with pytest.raises(PackError, match=r"cannot find the server's script missing\.py"):
        game_recipe(str(script), None, [], server="missing.py")
