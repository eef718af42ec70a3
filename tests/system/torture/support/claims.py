"""Finds the prompts and notices that name a cause which the driver has not injected."""

import itertools
import re
from collections.abc import Iterator

from tests.system.torture.support.people import Record

LINGER_S = 10.0
"""How long a text can outlast the round that caused it. Notices about a crash wait for the state to last."""
ABSENCES = {"freeze", "lose Wi-Fi", "weak Wi-Fi", "crash", "lose power", "quit", "download"}
DEPARTURES = {"kick", "leave", "close", "away"}
STARTUP_FAULTS = {"break the script", "slow the standby", "hang the standby"}
POISON = "poison the moves"
"""Unlike the other faults, this affects every computer."""
CLAIMS = {
    r"players are offline": ABSENCES | DEPARTURES,
    r"has caught up with the game": ABSENCES | DEPARTURES | {"join", "join slowly", "return"},
    r"is the only link|needs a relay": ABSENCES,
    r"(?P<name>\w+)'s computer cannot (take over|run the server)": STARTUP_FAULTS | {POISON},
    r"(?P<name>\w+)'s server has stopped": STARTUP_FAULTS | {POISON},
    r"has not started within": {"slow the standby", "hang the standby"},
    r"No computer can run the server": STARTUP_FAULTS | {POISON},
    r"(?P<name>\w+) has restarted the server": {"restart the server", "try again"},
    r"A part of the server .* has crashed": set(),
}
"""What a screen may say, and the actions of which one must have happened, to the named player if there is one."""


def false_claims(records: list[Record], actions: list[Record]) -> Iterator[str]:
    """Yield each contradicted text once. `actions` is the driver's log."""
    seen = set()
    for record in records:
        text = record["text"] if record["kind"] == "notice" else record.get("prompt", "")
        if text and text not in seen and not _is_explained(text, record["at"], actions):
            seen.add(text)
            yield f"{record['process']} at {record['at']:.1f}: {text}"


def _is_explained(text: str, at: float, actions: list[Record]) -> bool:
    def is_recent(action: Record) -> bool:
        return action["action"] != "recovered" or action["at"] > at - LINGER_S

    claims = [(match, causes) for claim, causes in CLAIMS.items() for match in re.finditer(claim, text)]
    earlier = (each for each in reversed(actions) if each["at"] <= at)
    recent = list(itertools.takewhile(is_recent, earlier)) if claims else []
    return all(
        any(each["action"] in causes and _concerns(each, match.groupdict().get("name")) for each in recent)
        for match, causes in claims
    )


def _concerns(action: Record, name: str | None) -> bool:
    return name in (None, action["name"]) or action["action"] == POISON
