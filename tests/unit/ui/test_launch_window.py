"""`launch`'s window takes the focus only if the player must see something new."""

from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from failover.hosting.player.matches import Lobby
from failover.ui import launch_window

LOBBY = Lobby(1, "Waiting.", ("Ada",), frozenset(), can_start=True)


@pytest.mark.parametrize(
    "intermission, choices, raises",
    [(LOBBY, [], 0), (LOBBY, ["start"], 0), (LOBBY, ["alone"], 1), (None, [], 1), (None, ["alone"], 1)],
)
def test_the_window_comes_to_the_front_for_a_prompt_but_not_for_a_lobby(
    monkeypatch, intermission, choices, raises
):
    monkeypatch.setattr(launch_window, "time", SimpleNamespace(monotonic=count().__next__))
    monkeypatch.setattr(launch_window, "tryout_name", lambda hosting: "")
    prompt = SimpleNamespace(is_urgent=True, choices=[SimpleNamespace(name=each) for each in choices])
    hosting = SimpleNamespace(prompt=prompt, intermission=intermission, has_ended=False, is_closed=False)
    window = Mock()
    screens = launch_window.WindowScreens(window, "Gold")
    screens.add_overlay(hosting, None)
    for _ in range(5):
        screens.update(None)
    assert window.raise_to_front.call_count == raises
