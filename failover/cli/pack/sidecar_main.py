"""The entry point of the packed sidecar: the `failover` command, with only the subcommands that games need."""

from importlib.util import find_spec

from failover.cli.main import SECTIONS, main

if __name__ == "__main__":
    for entries in SECTIONS.values():  # drop the commands that the recipe left out
        entries[:] = [entry for entry in entries if find_spec(f"failover.cli.{entry.module}") is not None]
    main()
