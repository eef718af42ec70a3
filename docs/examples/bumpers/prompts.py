"""Lets a player answer a pause or a split with the keyboard."""

from typing import Any

from failover.hosting import Hosting
from failover.rooms import Room


def handle_prompt(game: Hosting | Room[Any], keys: list[int], banner: str = "") -> tuple[str, str]:
    """Make the choice whose initial was pressed. Return the banner, and the small notice below the field."""
    prompt = game.prompt
    if prompt is None:
        return banner, ""
    text = prompt.text
    for choice in prompt.choices:
        text += f"\n{choice.name[0].upper()}: {choice}"
        if ord(choice.name[0]) in keys:
            choice.choose()
    return (text, "") if prompt.is_urgent else (banner, text)
