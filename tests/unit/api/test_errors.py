"""Errors can cross process boundaries, as they do with `multiprocessing` and `concurrent.futures`."""

import pickle

import pytest

from failover.errors import ApplyFailed, MachineFailed


@pytest.mark.parametrize("error", [MachineFailed("view", 7, "KeyError: 1"), ApplyFailed(7, "KeyError: 1")])
def test_a_state_machine_error_survives_pickling(error):
    error.add_note("a note")
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), copy.method, copy.index) == (type(error), str(error), error.method, 7)
    assert copy.__notes__ == ["a note"]
