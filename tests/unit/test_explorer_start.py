"""The explorer must be told what each new field of the core means; this says so within the quick tests."""

from __future__ import annotations

import pytest

from tests.exploration.__main__ import explore
from tests.exploration.models import MODELS


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model.name)
def test_the_explorer_knows_every_field_of_the_core(model):
    _, found = explore(model, states_max=20)
    assert found.states >= 20
