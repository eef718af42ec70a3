"""Logging setup for the fuzzing tests."""

import logging
from collections.abc import Iterator

import pytest


@pytest.fixture(scope="module", autouse=True)
def nothing_is_logged() -> Iterator[None]:
    """Disable logging for the module, because malformed input would produce thousands of warnings."""
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)
