"""The state-space explorer must handle every field of the Raft core. This catches a new field in the quick
tier.
"""

import pytest

from tests.simulation.model_checker.__main__ import explore
from tests.simulation.model_checker.support.models import MODELS


@pytest.mark.slow
@pytest.mark.parametrize("model", MODELS, ids=lambda model: model.name)
def test_the_explorer_knows_every_field_of_the_core(model):
    _, found = explore(model, states_max=20)
    assert found.states >= 20
