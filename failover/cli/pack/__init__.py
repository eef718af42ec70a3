"""`failover pack`: builds programs and packages for computers that do not have Python.

- `program` turns a Python program into a self-contained folder with PyInstaller.
- `licenses` collects the licenses of everything in such a folder, and `crates` those of the Rust code in it.
- `servers` finds a game's server and client scripts, and `server_check` tries the packed server.
- `packages` combines the sidecar with the Godot, Node.js and Unity sources in `failover/sidecar/packages`.
- `sidecar_main` is the entry point of the packed sidecar.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

import click

from failover.cli.pack import packages, program, server_check

output_option = click.option(
    "--output",
    type=click.Path(file_okay=False, path_type=Path),
    default="dist",
    show_default=True,
    help="The folder that receives the result.",
)
identity_option = click.option(
    "--codesign-identity",
    metavar="NAME",
    help="On macOS, sign every binary with this certificate from the keychain.  [default: sign ad hoc]",
)


@click.group()
def pack() -> None:
    """Build the sidecar, the engine packages or a Python game for computers without Python.

    Each build runs only on the operating system and processor type that it was built on. Requires the `pack`
    extra.
    """


@pack.command()
@identity_option
@output_option
def sidecar(codesign_identity: str | None, output: Path) -> None:
    """Build a self-contained sidecar in OUTPUT/sidecar/PLATFORM, with its third-party licenses."""
    with _one_line_errors():
        click.echo(_build_sidecar(output, codesign_identity))


@pack.command()
@click.option(
    "--sidecars",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Bundle the sidecars in this folder, which has one subfolder for each platform, such as windows-x64.  "
    "[default: build a sidecar for this computer]",
)
@output_option
def engines(sidecars: Path | None, output: Path) -> None:
    """Build the Godot 4 addon, the npm package and the Unity package, each with the sidecar inside."""
    with _one_line_errors():
        folders = packages.sidecar_folders(sidecars) if sidecars else [_build_sidecar(output)]
        for archive in packages.build_all(folders, output):
            click.echo(archive)


@pack.command()
@click.argument("game")
@click.option("--name", help="The name of the executable.  [default: the name of GAME]")
@click.option(
    "--data",
    type=click.Path(exists=True, path_type=Path),
    multiple=True,
    help="A file or folder to place beside the game's main script, such as its images. May be repeated.",
)
@click.option(
    "--chdir/--no-chdir",
    default=None,
    help="Whether the game starts in the folder with its data, so that it can open relative paths.  [default: if "
    "it has data, and does not look for its own location]",
)
@click.option(
    "--server",
    metavar="SCRIPT",
    help="The script or module that the game passes to `share_hosting`.  [default: the one that its source names]",
)
@click.option(
    "--client",
    metavar="SCRIPT",
    help="The script that the game passes to `launch`.  [default: the one that its source names]",
)
@click.option("--skip-server-check", is_flag=True, help="Do not run the packed server as far as `attach`.")
@identity_option
@output_option
def game(
    game: str,
    name: str | None,
    data: tuple[Path, ...],
    chdir: bool | None,
    server: str | None,
    client: str | None,
    skip_server_check: bool,
    codesign_identity: str | None,
    output: Path,
) -> None:
    """Build a Python game as a folder and an archive to hand to other players.

    GAME is a script, such as guess.py, or an installed package that has a `__main__.py`. To pack Hexhold, run:
    failover pack game demo_game --name hexhold
    """
    with _one_line_errors():
        recipe = program.game_recipe(game, name, data, chdir, server, client)
        recipe = replace(recipe, codesign_identity=codesign_identity)
        folder = output / f"{recipe.name}-{program.current_platform()}"
        _build(recipe, folder)
        if not skip_server_check:
            _check_servers(recipe, folder)
        if recipe.changes_folder is None and not program.starts_in_data_folder(folder):
            click.echo("The game seems to locate its own data. If it opens relative paths, add --chdir.", err=True)
        if recipe.clients and not recipe.toolkit:
            click.echo("The game must be started in a terminal. For a window, install pygame-ce first.", err=True)
        click.echo(folder)
        click.echo(shutil.make_archive(str(folder), program.ARCHIVE_FORMAT, output, folder.name))


def _build_sidecar(output: Path, codesign_identity: str | None = None) -> Path:
    folder = output / "sidecar" / program.current_platform()
    _build(replace(program.SIDECAR, codesign_identity=codesign_identity), folder)
    return folder


def _build(recipe: program.Recipe, folder: Path) -> None:
    if recipe.codesign_identity and not (platform := program.current_platform()).startswith("macos"):
        raise program.PackError(f"--codesign-identity works only on macOS, not on {platform}; leave it out")
    for module in ("PyInstaller", *recipe.requires):
        if find_spec(module) is None:
            install = f"pip install 'PATH/TO/failover[{recipe.extras}]'"
            raise program.PackError(f"packing needs the package {module}; run: {install}")
    click.echo(f"Building {recipe.name} for {program.current_platform()}. This takes about a minute.", err=True)
    for unlicensed in program.build(recipe, folder):
        click.echo(f"Warning: found no license for {unlicensed}. Add it before you ship.", err=True)


def _check_servers(recipe: program.Recipe, folder: Path) -> None:
    for server in recipe.servers:
        module = program.server_module(server)
        arguments = recipe.server_arguments.get(module)
        if problem := server_check.find_problem(folder / program.executable_name(recipe), module, arguments or ()):
            text = f"in the packed game, {Path(server).name} {problem}"
            if arguments is not None:
                raise program.PackError(
                    f"{text}\nA missing file needs --data, and a module that is loaded by name needs an import "
                    "statement. If the script cannot run on this computer, pass --skip-server-check."
                )
            click.echo(f"Warning: {text}\nIt ran without arguments, because they are not literals.", err=True)


@contextmanager
def _one_line_errors() -> Iterator[None]:
    try:
        yield
    except (program.PackError, OSError) as error:
        raise click.ClickException(str(error)) from None
