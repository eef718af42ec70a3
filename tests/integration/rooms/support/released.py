"""Installs the saved rooms of released libraries."""

import shutil

from failover.rooms import saved


def install_save(folder, game):
    path = saved.new_path(game)
    for suffix in (".db", ".json"):
        shutil.copyfile(folder / f"room{suffix}", path.with_suffix(suffix))
