"""Decides which lines a terminal prints, so that each situation is announced once. It does no I/O.

A window redraws its state, but a terminal keeps every line. The transcript therefore remembers what it has
returned, adds only the sentences that are new, and skips a state that does not last.
"""

import math
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from failover import HostChanged, Prompt
from failover.rooms import HostMigrated, Paused, PhaseChanged, Resumed
from failover.ui.overlay_model import PAUSED_TICKET, OverlayState, PlayerRow, describe_event, describe_new_code

HOLD_S = 0.5
"""How long a state must last. The states within a host migration or a reconnection are shorter."""
REMINDER_S = 10.0
"""How often a choice is mentioned again while the game runs, and so scrolls it away."""
HINTS = {
    "ready": "Type /ready when you are ready.",
    "unready": "Type /unready if you need more time.",
    "bot": "Type /bot to add a bot.",
    "start": "Type /start to start now.",
}
_ABBREVIATION = re.compile(r"\b[A-Z][a-z]{0,3}\.$")


class Transcript:
    """The lines about one game.

    Args:
        has_host_events: Whether an event reports every host, as for a `Hosting`. That can be seconds later than
            its `host_name`, because the event waits for the server.
    """

    def __init__(self, *, has_host_events: bool = True) -> None:
        self.has_keyboard = True
        """False if another program reads the keyboard except during an urgent prompt."""
        self.prompt: Prompt[Any] | None = None
        """The prompt that was printed. A command acts on this, and so never on a choice that was not shown."""
        self._has_host_events = has_host_events
        self._printed: dict[str, str] = {}
        self._latest: dict[str, tuple[str, float]] = {}
        """The latest text of each part that is held back, and the time from which it may be printed."""
        self._is_paused = False
        self._has_printed_pause = False
        self._has_printed_wait = False
        """Whether a wait for the server was printed, and no line has ended it."""
        self._early_notices: list[str] = []
        """The notices that were printed while the game was blocked. Its next poll has them again."""
        self._remind_at = math.inf

    def next_update(self, now: float) -> float | None:
        """Return the time at which a state that is being held back may be printed, if there is one."""
        return min((due for _, due in self._latest.values() if due > now), default=None)

    def update(
        self, state: OverlayState, notices: Sequence[str], events: Sequence[object], now: float
    ) -> list[str]:
        """Return the lines that follow from a poll."""
        is_over = state.is_closed or state.has_ended
        if is_over:
            self._has_printed_wait = False
        lines = []
        invitation = "" if is_over else state.code or state.ticket
        if self._is_new("code", invitation) and describe_new_code(invitation) not in notices:
            lines.append(f"Code: {invitation}")
        lines += self._follow_pause(events)
        if not is_over and not (state.prompt and state.prompt.is_urgent):
            lines += self._describe_reach(state, now)
        is_greeting = "host" not in self._printed
        host = [] if is_over else self._name_host(state.host_name, notices, events, now)
        notices = [each for each in notices if each not in self._early_notices]
        if events:
            self._early_notices.clear()
        lines += [*host, *notices] if is_greeting else [*notices, *host]
        if not state.is_match_over:
            lines += [str(each) for each in events if each == PhaseChanged("playing")]
        lines += self._show_prompt(state.prompt, now) if is_over else self.follow_prompt(state.prompt, now)
        if state.prompt is None or not state.prompt.is_urgent:
            lines += self._describe_lobby(state, now)
        return lines

    def update_blocked(self, prompt: Prompt[Any] | None, unread: Sequence[object], now: float) -> list[str]:
        """Return the lines that cannot wait until a game that is blocked polls again."""
        notices = list(filter(None, map(describe_event, unread)))
        self._early_notices += notices
        self._has_printed_wait = False  # this prompt knows nothing about the server
        return [*self._follow_pause(unread), *notices, *self._show_prompt(prompt, now)]

    def _describe_reach(self, state: OverlayState, now: float) -> list[str]:
        if not self._has_lasted("reach", state.reach_text, now) or not state.reach_text:
            return []
        if state.needs_ticket and not self.has_keyboard:  # a new code means that the printed ticket has ended
            is_new = self._is_new("reach", f"{state.reach_text} {state.code}")
            return [state.reach_text, f"Ticket: {state.ticket}"] if is_new else []
        command = " Type /ticket to show the ticket." if state.needs_ticket else ""
        return [state.reach_text + command] if self._is_new("reach", state.reach_text) else []

    def _follow_pause(self, events: Sequence[object]) -> list[str]:
        """Return a line if these events end a pause that was printed."""
        for event in events:
            if isinstance(event, Paused | Resumed):
                self._is_paused = isinstance(event, Paused)
        if self._is_paused or not self._has_printed_pause:
            return []
        self._has_printed_pause = False
        self.prompt = None
        return [str(Resumed())]

    def follow_prompt(self, prompt: Prompt[Any] | None, now: float) -> list[str]:
        """Return what a prompt, or its absence, adds to the previous one, once it has lasted."""
        has_lasted = self._has_lasted("prompt", _without_countdown(describe_prompt(prompt)), now)
        return self._show_prompt(prompt, now) if has_lasted else []

    def _show_prompt(self, prompt: Prompt[Any] | None, now: float) -> list[str]:
        is_urgent = prompt is not None and prompt.is_urgent
        if prompt is not None and not is_urgent and not self.has_keyboard:
            hint = " Press Ctrl+C for that choice." if prompt.find("restart") else ""
            prompt = replace(prompt, text=prompt.text + hint, choices=())
        before = self.prompt
        self.prompt = prompt
        lines = [str(Resumed())] if self._has_printed_wait and not is_urgent else []
        if self._is_paused or not is_urgent:
            self._has_printed_wait = False
        if prompt is None:
            return lines
        self._has_printed_pause |= self._is_paused
        known = _sentences(_without_countdown(before.text)) if before else []
        if news := [each for each in _sentences(prompt.text) if _without_countdown(each) not in known]:
            lines.append(" ".join(news))
            has_question = any(each.name != "restart" for each in prompt.choices)
            self._has_printed_wait = is_urgent and not has_question and not self._is_paused
        elif before is not None:
            lines += _confirm_choice(before, prompt, has_keyboard=self.has_keyboard)
        if prompt.ticket and (before is None or before.ticket != prompt.ticket):
            lines += [PAUSED_TICKET, f"Ticket: {prompt.ticket}"]
        if before is None or _describe_choices(before) != _describe_choices(prompt):
            lines += _describe_choices(prompt)
        if lines:
            self._remind_at = now + REMINDER_S
        elif now >= self._remind_at and prompt.find("keep"):
            self._remind_at = now + REMINDER_S
            lines.append(f"Please answer {' or '.join(f'/{each.name}' for each in prompt.choices)}; see /help.")
        return lines

    def _name_host(self, name: str, notices: Sequence[str], events: Sequence[object], now: float) -> list[str]:
        """A terminal has no badge, and no notice names the host of a game that was resumed or rejoined."""
        named = self._printed.get("host", "")
        reported = [each.name for each in events if isinstance(each, HostChanged | HostMigrated)]
        has_lasted = not self._has_host_events and self._has_lasted("host", name, now)
        if reported:
            name = reported[-1]
        elif named and not has_lasted:
            return []
        if name in ("", named):
            return []
        self._printed["host"] = name
        self._has_printed_wait = False
        sentences = [] if f"{name} is now the host" in " ".join(notices) else [f"{name} is the host."]
        if not named and self.has_keyboard:
            sentences.append("Type /help for the commands.")
        return [" ".join(sentences)] if sentences else []

    def _describe_lobby(self, state: OverlayState, now: float) -> list[str]:
        names = [_name_in_lobby(each) for each in state.players if each.is_connected]
        lobby = state.lobby_text and f"In the lobby: {', '.join(names)}. {state.lobby_text}"
        actions = " ".join(HINTS[each.name] for each in state.lobby_actions)
        if not self._has_lasted("result", str(state.is_match_over), now) and state.is_match_over:
            return []  # the game prints the result first
        return [text for part, text in (("lobby", lobby), ("actions", actions)) if self._is_new(part, text)]

    def _has_lasted(self, part: str, text: str, now: float) -> bool:
        """The first text of each part counts at once."""
        latest, due = self._latest.get(part, (text, now))
        if text != latest:
            due = now + HOLD_S
        self._latest[part] = text, due
        return now >= due

    def _is_new(self, part: str, text: str) -> bool:
        is_new = text not in ("", self._printed.get(part))
        self._printed[part] = text
        return is_new


def describe_prompt(prompt: Prompt[Any] | None) -> str:
    """Return a whole prompt, with a line for each choice."""
    return "\n".join([prompt.text, *_describe_choices(prompt)]) if prompt else ""


def _describe_choices(prompt: Prompt[Any]) -> list[str]:
    return [f"  Type /{each.name}: {each}" for each in prompt.choices]


def _confirm_choice(before: Prompt[Any], after: Prompt[Any], *, has_keyboard: bool) -> list[str]:
    """Return the answer to a choice that leaves the prompt in place, and so would seem to have had no effect."""
    if before.find("keep") and not after.is_urgent:
        later = "" if has_keyboard or not before.find("rejoin") else " To choose again, quit and continue it."
        return [f"You kept this game.{later}"]
    if before.find("wait") and after.seconds_left is None:
        return ["The countdown has stopped."]
    return []


def _sentences(text: str) -> list[str]:
    """Split a text at its periods, except within a name such as "Dr. Who" or "j. doe"."""
    sentences: list[str] = []
    for part in re.split(r"(?<=\.) (?![a-z])", text):
        if sentences and _ABBREVIATION.search(sentences[-1]):
            sentences[-1] += f" {part}"
        else:
            sentences.append(part)
    return sentences


def _without_countdown(text: str) -> str:
    return re.sub(r"within \d+ s", "", text)


def _name_in_lobby(row: PlayerRow) -> str:
    if "Watching" in row.notes:
        return f"{row.name} (watching)"
    return f"{row.name} (ready)" if row.is_ready else row.name
