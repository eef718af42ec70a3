"""The default folder for the storage files that the `failover` subcommands create."""

from pathlib import Path

import platformdirs


def data_folder() -> Path:
    r"""Return the folder in which the `failover` command stores the current user's data.

    On Windows, earlier versions of the library used `AppData\Local\failover\failover`. If that folder exists, it
    is returned instead of the current default.

    Raises:
        RuntimeError: If the user has no home folder.
    """
    earlier = platformdirs.user_data_path("failover")
    return earlier if earlier.is_dir() else platformdirs.user_data_path("failover", appauthor=False)
