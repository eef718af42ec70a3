"""A deliberate bug that needs a specific four-byte prefix, which only a coverage-guided fuzzer finds quickly."""


def run(data: bytes) -> None:
    """Raise for inputs that begin with `boom`. Each byte has its own branch, as in a typical parser."""
    if data[:1] == b"b":  # noqa: SIM102  # coverage must record each branch separately
        if data[1:2] == b"o":  # noqa: SIM102
            if data[2:3] == b"o":  # noqa: SIM102
                if data[3:4] == b"m":
                    raise IndexError("the planted bug")
