"""`failover pack` finds the server and the client that a game names."""

import pytest

from failover.cli.pack.program import PackError, game_recipe
from failover.cli.pack.servers import find_arguments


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


@pytest.mark.parametrize(
    ("server", "arguments"),
    [
        ('"server.py"', ()),
        ('["server.py", "--map", "big.py"]', ("--map", "big.py")),
        ('(Path(__file__).parent / "server.py", "--size", SIZE)', ("--size", "10")),
        ("SERVER", ("-v",)),
        ('["server.py", "--size", str(size)]', None),
        ('["server.py", f"--size={size}"]', None),
        ('["server.py", *sys.argv[1:]]', None),
        ('["server.py"] + sys.argv[1:]', None),
    ],
)
def test_a_script_is_found_in_a_list_with_its_literal_arguments(tmp_path, server, arguments):
    (tmp_path / "server.py").touch()
    script = tmp_path / "play.py"
    script.write_text(f'SIZE = "10"\nSERVER = ["server.py", "-v"]\nstart_screen("id", server={server})')
    recipe = game_recipe(str(script), None, [])
    assert recipe.servers == [(tmp_path / "server.py").resolve()]
    assert recipe.server_arguments == {"failover_server_server": arguments}


def test_the_author_can_name_the_server(tmp_path):
    script = tmp_path / "main.py"
    script.write_text('share_hosting("id", server=choose())')
    assert game_recipe(str(script), None, [], server="arena.server").servers == ["arena.server"]
    with pytest.raises(PackError, match=r"cannot find the server's script missing\.py"):
        game_recipe(str(script), None, [], server="missing.py")


@pytest.mark.parametrize(
    "client",
    ['["ui/main.py", "{port}"]', '("python", Path(__file__).parent / "ui" / "main.py", "{port}")', "CLIENT"],
)
def test_the_client_of_launch_and_a_toolkit_are_found(tmp_path, client):
    script = write_launched_game(tmp_path, client)
    recipe = game_recipe(str(script), None, [])
    assert recipe.servers == [(tmp_path / "net" / "main.py").resolve()]
    assert recipe.clients == [(tmp_path / "ui" / "main.py").resolve()]
    assert recipe.toolkit == "pygame"


@pytest.mark.parametrize(
    ("first", "clients"), [('"ui.main"', ["ui.main"]), ('"-m", "ui.main"', ["ui.main"]), ('"ui.exe"', [])]
)
def test_a_module_needs_no_interpreter_before_it(tmp_path, first, clients):
    script = write_launched_game(tmp_path, f'[{first}, "{{port}}"]')
    assert game_recipe(str(script), None, []).clients == clients


def test_a_page_needs_only_the_toolkit_and_other_games_do_not_get_it(tmp_path):
    script = write_launched_game(tmp_path, '"http://{host}:{port}"')
    recipe = game_recipe(str(script), None, [])
    assert (recipe.clients, recipe.toolkit) == ([], "pygame")
    script.write_text('start_screen("id", server="net/main.py"); rocket.launch(client=7)')
    assert game_recipe(str(script), None, []).toolkit == ""


def test_two_modules_of_the_same_name_are_refused(tmp_path):
    script = write_launched_game(tmp_path, "CLIENT")
    for folder in ("net", "ui"):
        (tmp_path / folder / "protocol.py").write_text("SIZE = 4")
        (tmp_path / folder / "game.py").write_text(f"NAME = {folder!r}")
    with pytest.raises(PackError, match="only one module named game; rename"):
        game_recipe(str(script), None, [])


@pytest.mark.parametrize("interpreter", ['"python"', 'sys.executable, "-u"'])
def test_a_client_that_is_a_module_is_found(tmp_path, interpreter):
    write_launched_game(tmp_path, f'[{interpreter}, "-m", "ui.main", "{{port}}"]')
    assert list(find_arguments(tmp_path, "client")) == ["ui.main"]


def write_launched_game(folder, client):
    for name in ("net", "ui"):
        (folder / name).mkdir()
        (folder / name / "main.py").write_text(f"print({name!r})")
    script = folder / "play.py"
    script.write_text(f'CLIENT = ["ui/main.py", "{{port}}"]\nlaunch("id", server="net/main.py", client={client})')
    return script
