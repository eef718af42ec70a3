"""The default folder for the storage files that the `failover` subcommands create."""

from __future__ import annotations

from pathlib import Path

import platformdirs


def data_folder() -> Path:
    r"""Return the user's data folder for failover. Raises RuntimeError if the account has no home folder.

    On Windows, earlier versions used `AppData\Local\failover\failover`. If that folder exists, it is returned.
    """
    earlier = platformdirs.user_data_path("failover")
    return earlier if earlier.is_dir() else platformdirs.user_data_path("failover", appauthor=False)
