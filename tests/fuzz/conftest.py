"""Import path and logging setup for the fuzzing tests."""

import logging
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

# Makes the targets importable: pytest's importlib mode leaves `sys.path` alone.
sys.path.insert(0, str(Path(__file__).parents[2]))


@pytest.fixture(scope="module", autouse=True)
def nothing_is_logged() -> Iterator[None]:
    """Disable logging for the module, because malformed input would produce thousands of warnings."""
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)
