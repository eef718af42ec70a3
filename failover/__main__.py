"""Entry point for `python -m failover`, which is equivalent to the `failover` command."""

from failover.cli.main import main

if __name__ == "__main__":
    main()
