"""Skips tests that Windows can run, but Wine cannot."""

import ctypes
import sys

import pytest

IS_WINE = sys.platform == "win32" and hasattr(ctypes.CDLL("ntdll"), "wine_get_version")


def not_on_wine(reason):
    return pytest.mark.skipif(IS_WINE, reason=reason)
