"""The default folder for the storage files that the `failover` subcommands create."""

from __future__ import annotations

from pathlib import Path

import platformdirs


def data_folder() -> Path:
    r"""Return the user's data folder for failover. Raises RuntimeError if the account has no home folder.

    Earlier versions used `AppData\Local\failover\failover` on Windows. That folder stays in use where it exists.
    """
    earlier = platformdirs.user_data_path("failover")
    return earlier if earlier.is_dir() else platformdirs.user_data_path("failover", appauthor=False)
