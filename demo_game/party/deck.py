"""The questions in the order in which they will be asked, as the room stores them.

Every phone receives the whole lobby with each change, so the deck is compressed. That keeps it short, and keeps
the questions from a casual glance at the traffic.
"""

import base64
import zlib

PROMPTS_MIN = 3
PROMPTS_MAX = 300
PROMPT_LENGTH_MAX = 140
SIZE_MAX = 50_000
"""The limit for all prompts together, in bytes of UTF-8. They must fit into one move."""


def problem_with(prompts: list[str]) -> str:
    """Return why these prompts cannot be a deck, or "" if they can."""
    if not PROMPTS_MIN <= len(prompts) <= PROMPTS_MAX:
        return f"a game needs {PROMPTS_MIN} to {PROMPTS_MAX} different prompts, one per line, got {len(prompts)}"
    if not all(1 <= len(each) <= PROMPT_LENGTH_MAX for each in prompts):
        return f"each prompt must have 1 to {PROMPT_LENGTH_MAX} characters"
    size = sum(len(each.encode()) for each in prompts)
    if size > SIZE_MAX:
        return f"the prompts take {size:,} bytes, and the limit is {SIZE_MAX:,}; remove some"
    return ""


def packed(prompts: list[str]) -> str:
    """Return the deck that holds these prompts, none of which may contain a line break."""
    return base64.b64encode(zlib.compress("\n".join(prompts).encode())).decode()


def unpacked(deck: str) -> list[str]:
    """Return the prompts in a deck. The empty string is the empty deck."""
    if not deck:
        return []
    return zlib.decompress(base64.b64decode(deck)).decode().split("\n")
