"""Serializes a member's entire state to canonical bytes ("freezing") and rebuilds a live member from them.

Members in equivalent states produce the same bytes, whatever the absolute time. Timestamps are stored relative to
the member's own clock, which reads 0 in every frozen state, and are rounded to a microsecond. Where the core only
checks whether a timestamp has passed, all past values are clamped to `JUST_PASSED`. States can therefore repeat
even though time advances.

The traversal is generic, so it picks up new fields of the core automatically. It rejects a new float field until
that field is listed in `TIMES` or `DURATIONS`.
"""

import marshal
from collections import deque
from collections.abc import Callable, Hashable
from dataclasses import is_dataclass
from enum import Enum
from types import FunctionType
from typing import Any

TIMES = {
    "MemberState": ("leader_heard_at", "deadline"),
    "PolicyState": ("deprioritized_until",),
    "Promise": ("unwinding_until", "reserved_until", "_until"),
    "PromiseLength": ("_lease_lost_at",),
    "Lease": ("_sent", "_backed_until", "_first_due", "_known"),
    "CandidateRole": ("_due", "_pre_vote_began_at"),
    "Election": ("_send_at", "_first_sent_at", "expires_at"),
    "LeaderRole": ("_next_round", "_yield_until"),
    "Transfer": ("expires_at", "release_at", "to_any_at", "retransmit_at"),
    "FailedTransfers": ("_until",),
    "DiskTimeout": ("_backed_off_at",),
    "LeaderPolicy": ("elected_at", "review_at", "_announced_at", "_regrows_at", "_rests_until", "_committed_at"),
    "Debounce": ("_since",),
    "Replication": ("notice_at",),
    "FollowerRole": ("_apply_target", "_applied_as_of", "_checked_at"),
    "ApplyProgress": ("_snapshot_began_at",),
    "Progress": (
        "heard_at",
        "heartbeat_due",
        "_waiting_since",
        "retransmit_at",
        "_caught_up_at",
        "_ready_since",
        "_snapshot_due",
    ),
    "Sent": ("at",),
    "_Pending": ("since",),
    "Member": ("function_until", "promised"),
}
"""Fields that hold a timestamp on the member's clock, either directly or as the values of a dictionary."""
DURATIONS = {
    "PolicyState": ("fitter_rest_s", "commit_timeout_s"),
    "Promise": ("ceiling_s", "ceiling_written_s", "granted_s"),
    "Lease": ("_margin_s", "_asked"),
    "Election": ("_retransmit_s", "_yield_s"),
    "CandidateRole": ("_vote_timeout_s", "_pre_vote_timeout_s"),
    "DiskTimeout": ("_first_s", "_seconds"),
    "Progress": ("_snapshot_backoff_s",),
    "ApplyProgress": ("_replay_s", "_snapshot_durations_s"),
    "Member": ("tick_s",),
    "Chosen": ("value_s",),
}
"""Float fields that are not timestamps, and so do not shift when time advances."""
JUST_PASSED = -0.001
REMEMBERED_S = {
    ("Progress", "heard_at"): -1.001,
    ("Lease", "_sent"): -1.001,
    ("LeaderPolicy", "elected_at"): -0.301,
}
"""Timestamps from which the core measures elapsed time, with the earlier limit to which each is clamped."""

OBJECT, AGAIN, VALUE, LIST, DEQUE, DICT, SET, TUPLE = range(8)
MAKERS: dict[int, Callable[..., Any]] = {LIST: list, DEQUE: deque, SET: set, TUPLE: tuple}

PLAIN = frozenset((type(None), bool, int, bytes))
"""Types that are stored as they are. Most fields have one, so skipping the recursion for them saves much time."""

Field = tuple[str, float | None, bool]
"""A field's name, the limit to which its past timestamps are clamped (None if it holds no timestamps), and whether
it may hold floats.
"""


class Freezer:
    """Converts members to bytes and back. Immutable values inside a member are interned and stored as IDs."""

    def __init__(self) -> None:
        self._values: list[Hashable] = []
        self._numbers: dict[tuple[type, Hashable], int] = {}
        self._classes: list[type] = []
        self._fields: dict[type, tuple[Field, ...]] = {}
        self._interned_types: set[type] = set()
        self._shift_s = 0.0

    def freeze(self, member: object) -> bytes:
        """Serialize `member`, whose clock must read 0."""
        return marshal.dumps(self._frozen(member, {}, None), 2)

    def thaw(self, state: bytes, after_s: float = 0.0) -> Any:
        """Rebuild a member as it would be `after_s` later on its own clock, shifted so that the clock reads 0."""
        self._shift_s = after_s
        return self._thawed(marshal.loads(state), [], False)

    def number(self, value: Hashable) -> int:
        """Intern an immutable value and return its ID. Equal values of the same type share an ID."""
        key = (type(value), value)
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self._values)
            self._values.append(value)
        return number

    def value(self, number: int) -> Any:
        """Return the interned value with this ID."""
        return self._values[number]

    def _frozen(self, thing: Any, seen: dict[int, int], floor: float | None) -> Any:
        if type(thing) in self._interned_types:
            return (VALUE, self.number(thing))
        if type(thing) in self._fields:
            return self._frozen_object(thing, seen)
        match thing:
            case None | bool() | int() | bytes():
                return thing
            case float():
                return round(thing, 6) + 0.0 if floor is None else max(round(thing, 6) + 0.0, floor)
            case tuple() | list() | deque():
                tag = {tuple: TUPLE, list: LIST, deque: DEQUE}[type(thing)]
                return (tag, *[self._frozen(item, seen, floor) for item in thing])
            case set():
                return (SET, *sorted(thing))
            case dict() if id(thing) in seen:  # the leader and its policy share the table of followers
                return (AGAIN, seen[id(thing)])
            case dict():
                seen[id(thing)] = len(seen)
                keys = sorted(((self._frozen(key, seen, None), key) for key in thing), key=repr)
                return (DICT, *[(frozen, self._frozen(thing[key], seen, floor)) for frozen, key in keys])
        if isinstance(thing, frozenset | Enum | FunctionType) or (
            is_dataclass(thing) and isinstance(thing, Hashable)
        ):
            self._interned_types.add(type(thing))
            return (VALUE, self.number(thing))
        return self._frozen_object(thing, seen)

    def _frozen_object(self, thing: object, seen: dict[int, int]) -> Any:
        if id(thing) in seen:
            return (AGAIN, seen[id(thing)])
        seen[id(thing)] = len(seen)
        fields = self._fields_of(thing)
        assert not hasattr(thing, "__dict__") or len(vars(thing)) == len(fields), f"fields of {type(thing)} vary"
        values = []
        for name, floor, may_hold_floats in fields:
            value = getattr(thing, name)
            if type(value) not in PLAIN:
                assert may_hold_floats or not _holds_floats(value), (
                    f"float field {type(thing).__name__}.{name} is unknown; add it to TIMES or DURATIONS"
                )
                value = self._frozen(value, seen, floor)
            values.append(value)
        return (OBJECT, self._classes.index(type(thing)), *values)

    def _fields_of(self, thing: object) -> tuple[Field, ...]:
        cls = type(thing)
        if cls not in self._fields:
            names = sorted(vars(thing)) if hasattr(thing, "__dict__") else list(cls.__slots__)  # type: ignore[attr-defined]
            times, durations = TIMES.get(cls.__name__, ()), DURATIONS.get(cls.__name__, ())
            floors = {name: REMEMBERED_S.get((cls.__name__, name), JUST_PASSED) for name in times}
            self._fields[cls] = tuple(
                (name, floors.get(name), name in times or name in durations) for name in names
            )
            self._classes.append(cls)
        return self._fields[cls]

    def _thawed(self, state: Any, made: list[Any], is_time: bool) -> Any:
        if type(state) is not tuple:
            return state - self._shift_s if is_time and type(state) is float else state
        tag = state[0]
        if tag == VALUE:
            return self._values[state[1]]
        if tag == AGAIN:
            return made[state[1]]
        if tag == OBJECT:
            cls = self._classes[state[1]]
            thing = cls.__new__(cls)
            made.append(thing)
            for (name, floor, _), value in zip(self._fields[cls], state[2:], strict=True):
                setattr(
                    thing, name, value if type(value) in PLAIN else self._thawed(value, made, floor is not None)
                )
            return thing
        if tag == DICT:
            made.append(table := {})
            for key, value in state[1:]:
                table[self._thawed(key, made, False)] = self._thawed(value, made, is_time)
            return table
        return MAKERS[tag]([self._thawed(item, made, is_time) for item in state[1:]])


def _holds_floats(value: object) -> bool:
    if isinstance(value, dict):
        value = next(iter(value.values()), None)
    return isinstance(value, float)
