"""The launcher finds its client's processes although others cannot be inspected."""

from types import SimpleNamespace
from unittest.mock import Mock

import psutil
import pytest

from failover.hosting.children.reaper import Family


@pytest.mark.parametrize("error", [SystemError(), psutil.AccessDenied(), OSError()], ids=repr)
def test_a_process_whose_environment_is_unreadable_is_skipped(monkeypatch, error):
    family = Family()
    processes = [SimpleNamespace(environ=Mock(side_effect=error)), SimpleNamespace(environ=lambda: family.mark)]
    monkeypatch.setattr(psutil, "process_iter", lambda: processes)
    assert family.count() == 1
