"""The board screen: the map, turn clock, dice and the player's input during a game."""

import math
import time
from collections.abc import Callable

from demo_game.client.client import Client
from demo_game.rules.land import SEA
from demo_game.rules.rules import Position
from demo_game.table.commands import Accepted, Attack, Back, EndTurn, Reply
from demo_game.table.table import MISSED_MAX, LineKind, Phase, Standing, Table
from demo_game.window.data.played_games import PlayedGames
from demo_game.window.drawing import hexes
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.hexes import MapLayout
from demo_game.window.drawing.page import Box, Page
from demo_game.window.screens.advice import HAS_ATTACKED, HAS_ENDED, advice, draw_advice
from demo_game.window.screens.aim import Aim, targets
from demo_game.window.screens.attack_animation import AttackAnimation
from demo_game.window.screens.dice import dice_strip, taken_strip, toast_strip
from demo_game.window.screens.host_banner import banner
from demo_game.window.screens.map_view import MapView, draw_map
from demo_game.window.screens.network_card import Network
from demo_game.window.screens.overlays import ContinueAloneCard, GiveUpCard, Pause, SplitCard
from demo_game.window.screens.recent_changes import RecentChanges
from demo_game.window.screens.results import Results
from demo_game.window.screens.rules_card import Rules
from demo_game.window.screens.screen import Screen, ScreenContext
from demo_game.window.screens.side_panel import WIDTH, SidePanel
from demo_game.window.screens.turn_bar import clock_bar, end_button

PULSE_S = 0.9
WAIT_SHOWN_S = 0.12
DEFERRED_INPUT_S = 0.5
BLOCK_S = 2.0
"""Seconds for which the B key freezes the window's thread when the game runs with `--dev`.

The key demonstrates that a frozen user interface does not cause a host migration.
"""
_SHORTCUTS = {"escape": "pause", "g": "give up", "t": "chat", "n": "network", "f1": "rules", "f2": "network"}
"""Keyboard shortcuts, mapped to the actions that they trigger."""
CLOCK_STEP_S = 0.25
"""Seconds between redraws of the turn timer when nothing else on the screen changes."""


class Board(Screen):
    """The screen for playing or spectating a game."""

    name = "board"
    shows_toasts = True

    def __init__(self, context: ScreenContext) -> None:
        super().__init__()
        self._context = context
        self._side = SidePanel(context)
        self._animation = AttackAnimation()
        self._aim = Aim()
        self._changes = RecentChanges()
        self.chart: MapLayout | None = None
        """The position and scale at which the map is drawn, or None before the first frame."""
        self._shows_cursor = False
        self._clock_at = 0.0
        self._turn_seen: int | None = None
        self._lines_seen: object = None
        self._over_shown = self._is_noted = False
        self._tables: tuple[Table | None, int] = (None, -1)
        self._pending_capture: tuple[int, int, int] | None = None
        """The territory that the player just captured and that has yet to be selected, or None.

        The tuple is (turn, step within the turn, territory), where the turn and step identify the attack. The
        board selects the territory as soon as this member has applied that attack.
        """
        self._deferred_input: tuple[float, Callable[[], None]] | None = None
        self.fields = {"chat": Field(length_max=200)}

    @property
    def chosen(self) -> int:
        """The territory selected to attack from, or `SEA` if there is none."""
        return self._aim.chosen

    @property
    def cursor(self) -> int:
        """The territory under the keyboard cursor, or `SEA` if the keyboard has not been used."""
        return self._aim.cursor

    # --- drawing ---

    def page(self, frame_context: FrameContext) -> Page:
        page = Page(frame_context)
        client = self._context.client
        table = client.table if client is not None else None
        if client is None or table is None or table.position is None:
            return page
        settings = self._context.saved.settings
        shown = self._animation.shown(table, frame_context.now, settings.animation_s)
        assert shown is not None
        side = Box(frame_context.width - WIDTH - 16, 16, WIDTH, frame_context.height - 32)
        land = Box(20, 84, side.x - 40, frame_context.height - 84 - 104)
        self.chart = hexes.chart(shown.position.land, land)
        mine = self._may_move()
        self._aim.clear_stale_selection(table.position, mine)
        # Most replies arrive almost instantly, so show a move as pending only once the delay is noticeable.
        pending = client.pending if client.pending_s >= WAIT_SHOWN_S else None
        if client.pending is not None:
            page.redraw_in(WAIT_SHOWN_S)
        waits = (pending.source, pending.target) if isinstance(pending, Attack) else None
        if shown.running:
            page.redraw_in(0.0)
        elif waits is not None:
            page.redraw_in(0.0 if not settings.low_motion else 0.1)
        pulse = 1.0 if settings.low_motion else 0.5 + 0.5 * math.cos(math.tau * frame_context.now / PULSE_S)
        fallen, taken = self._changes.new_dice(frame_context.now), self._changes.taken if mine else {}
        if (again_s := self._changes.next_expiry_s(frame_context.now)) is not None:
            page.redraw_in(again_s)
        colour = table.seats[client.place].colour if client.place >= 0 else -1
        can_attack = mine and not shown.running
        view = MapView(
            table, shown, can_attack, self._aim, waits, fallen, taken, colour, pulse, self._shows_cursor
        )
        draw_map(page, self.chart, view)
        clock_bar(page, Box(24, 18, side.x - 48, 8), client)
        foot = Box(24, frame_context.height - 88, side.x - 48, 68)
        strip = Box(foot.x, foot.y, foot.width - 216, foot.height)
        if self._context.toast_messages:
            toast_strip(page, strip, self._context.toast_messages)
        elif taken and not shown.running:
            taken_strip(page, strip, table, taken)
        else:
            rolls = not settings.low_motion
            dice_strip(page, strip, table, shown, place=client.place, waits=waits is not None, rolls=rolls)
        end_button(page, Box(foot.right - 204, foot.y, 204, foot.height), client, shown.position, mine=mine)
        self._side.draw(page, side, shown.position, self.fields["chat"])
        # The banner for a lost quorum needs more space than the others. Let it cover the label that shows whose
        # turn it is.
        left = 24 if client.host_changes.interruption.is_paused else 290
        above = Box(left, 34, side.x - 24 - left, 46)
        # Autoplay needs no hints. To turn them off, pass the seat index of a spectator, which is -1.
        reader = client.place if client.config.plays is None else -1
        given = advice(table, reader, settings.learned, has_chosen=self._aim.chosen != SEA)
        if not banner(page, self._context, above) and given is not None:
            draw_advice(page, above, given)
        return page

    @property
    def needs_attention(self) -> bool:
        """True if it is the player's turn, unless the seat is being played automatically."""
        client = self._context.client
        return client is not None and client.config.plays is None and self._may_move()

    def _may_move(self) -> bool:
        """Return True if it is the local player's turn and they have not given up or left."""
        client = self._context.client
        if client is None:
            return False
        seat = client.table.on_turn
        place = client.place
        return (
            seat is not None
            and place >= 0
            and client.table.seats[place] is seat
            and seat.standing is Standing.PLAYING
        )

    # --- input ---

    def act(self, name: str) -> None:
        context, client = self._context, self._context.client
        if client is None:
            return
        match name:
            case "end turn":
                self._end_turn()
            case "results":
                context.open_overlay(Results(context))
            case "pause":
                context.open_overlay(Pause(context))
            case "wait":
                client.keep_waiting()
            case "alone":
                context.open_overlay(ContinueAloneCard(context))
            case "split":
                context.open_overlay(SplitCard(context))
            case "give up" if client.table.phase is Phase.PLAY and client.place >= 0:
                context.open_overlay(GiveUpCard(context))
            case "chat":
                context.focus = "chat"
            case "rules":
                context.open_overlay(Rules(context))
            case "network":
                context.open_overlay(Network(context))
            case _:
                self._side.act(name, self.fields["chat"])

    def pointed_at(self, x: float, y: float) -> bool:
        before = self._aim.pointed
        over_panel = bool(self._context.hover)
        self._aim.pointed = SEA if self.chart is None or over_panel else self.chart.territory_at(x, y)
        if self._aim.pointed != before:
            self._shows_cursor = False
        return self._aim.pointed != before

    def pressed_at(self, x: float, y: float) -> None:
        territory = self.chart.territory_at(x, y) if self.chart is not None else SEA
        if territory == SEA:
            self._aim.chosen = SEA
        else:
            self._press(territory)

    def _press(self, territory: int) -> None:
        client = self._context.client
        if client is None or client.table.position is None:
            return
        self._reclaim_seat()
        if not self._may_move():
            self._context.toast(self._cannot_move_message())
            self._context.sound("refused")
            return
        if self._has_to_wait(lambda: self._press(territory)):
            return
        meant = self._aim.press(client.table.position, territory)
        if isinstance(meant, str):
            if meant:
                self._context.toast(meant)
            self._context.sound("refused" if meant else "choose")
            return
        table = client.table
        attack = Attack(table.turn, table.step, meant.source, meant.target)
        client.ask(attack, lambda reply: self._on_attack_reply(attack, reply))

    def _on_attack_reply(self, attack: Attack, reply: Reply) -> None:
        """Handle the host's reply to an attack.

        If the attack captured a territory, remember the territory so that `_select_capture` can select it.
        """
        client = self._context.client
        if client is None or not isinstance(reply, Accepted) or reply.battle is None:
            return
        self._record_hint_progress(HAS_ATTACKED)
        self._aim.chosen = SEA
        self._pending_capture = (attack.turn, attack.step, attack.target) if reply.battle.captured else None

    def _select_capture(self, table: Table) -> None:
        """Select the territory that the player just captured, so that they can continue attacking from it.

        The host's reply can report the capture before this member has applied the attack. Until the attack is
        applied, this method does nothing.
        """
        if self._pending_capture is None or table.position is None:
            return
        turn, step, target = self._pending_capture
        if (table.turn, table.step) != (turn, step):
            self._pending_capture = None
            if table.turn == turn and self._may_move() and targets(table.position, target):
                self._aim.chosen = target
                if self._shows_cursor:
                    self._aim.cursor = target

    def _has_to_wait(self, act: Callable[[], None]) -> bool:
        """Return True if new input must wait, because the host has not replied to the previous move.

        Args:
            act: A function that handles the new input. If the previous move was sent less than `WAIT_SHOWN_S`
                seconds ago, the function is saved and called when the reply arrives. Otherwise, the input is
                dropped and a toast asks the player to wait.
        """
        client = self._context.client
        if client is None or client.pending is None:
            return False
        if client.pending_s < WAIT_SHOWN_S:
            self._deferred_input = self._context.now(), act
        else:
            self._context.toast("Still waiting for your last move to go through.")
        return True

    def _run_deferred_input(self, now: float) -> None:
        """Handle a click or key press that had to wait for the player's previous move to finish.

        Input that has waited for `DEFERRED_INPUT_S` or longer is dropped.
        """
        client = self._context.client
        if (
            self._deferred_input is not None
            and client is not None
            and client.pending is None
            and self._pending_capture is None
        ):
            (since, act), self._deferred_input = self._deferred_input, None
            if now - since < DEFERRED_INPUT_S:
                act()

    def _cannot_move_message(self) -> str:
        client = self._context.client
        assert client is not None
        if client.table.phase is Phase.OVER:
            return "The game is over."
        if client.place < 0:
            return "You are spectating this game."
        seat = client.table.on_turn
        if seat is client.table.seats[client.place]:
            return "A bot is finishing the game for you."
        return f"It is {seat.name}'s turn." if seat is not None else "No game in progress."

    def _reclaim_seat(self) -> None:
        """Take the player's seat back from the bot, if a bot has taken over.

        A bot takes over a seat after its player has missed `MISSED_MAX` turns.
        """
        client = self._context.client
        if client is not None and client.place >= 0 and client.table.seats[client.place].missed >= MISSED_MAX:
            client.ask(Back(b""), quiet=True)

    def _end_turn(self) -> None:
        client = self._context.client
        if client is None:
            return
        self._reclaim_seat()
        if not self._may_move():
            self._context.toast(self._cannot_move_message())
        elif not self._has_to_wait(self._end_turn):
            client.ask(EndTurn(client.table.turn, client.table.step))
            self._aim.chosen = SEA
            if self._context.saved.settings.learned == HAS_ATTACKED:
                self._record_hint_progress(HAS_ENDED)

    def _record_hint_progress(self, what: int) -> None:
        """Save the player's progress through the hints for beginners, so that later games do not repeat them."""
        if self._context.saved.settings.learned < what:
            self._context.saved.change(learned=what)

    def enter(self, name: str) -> None:
        self._side.act(f"send {name}", self.fields["chat"])

    def key(self, key: str) -> bool:
        match key:
            case "space":
                self._end_turn()
            case "enter":
                self._press_cursor()
            case "left" | "right" | "up" | "down" | "tab" | "shift tab":
                self._move_cursor(key)
            case "escape" if self._aim.chosen != SEA:
                self._aim.chosen = SEA
            case "b" if self._context.dev:
                # Block the window's thread, as Microsoft Windows does while the user drags a window.
                time.sleep(BLOCK_S)
            case _ if key in _SHORTCUTS:
                self.act(_SHORTCUTS[key])
            case "w" | "c" if self._has_no_quorum():
                self.act("wait" if key == "w" else "alone")
            case "j" if (client := self._context.client) is not None and client.host_changes.interruption.split:
                self.act("split")
            case _:
                return False
        return True

    def _has_no_quorum(self) -> bool:
        client = self._context.client
        return client is not None and client.host_changes.quorum is not None

    def _press_cursor(self) -> None:
        client = self._context.client
        if client is not None and client.table.phase is Phase.OVER:
            self._context.open_overlay(Results(self._context))
        elif self._aim.cursor != SEA:
            self._press(self._aim.cursor)

    def _move_cursor(self, key: str) -> None:
        position = self._position()
        if position is None or self.chart is None:
            return
        self._shows_cursor, self._aim.pointed = True, SEA
        if key.endswith("tab"):
            self._aim.tab(position, self.chart, -1 if key.startswith("shift") else 1)
        else:
            self._aim.step(position, self.chart, key)

    def _position(self) -> Position | None:
        client = self._context.client
        return client.table.position if client is not None else None

    # --- updates ---

    def step(self, now: float) -> bool:
        """Process new moves, play their sounds, and switch to the results or the lobby when appropriate."""
        context, client = self._context, self._context.client
        if client is None:
            return False
        if client.error or client.is_rejoining or client.table.phase in (Phase.LOBBY, Phase.REVEAL):
            return self._leave_board()
        attacks = client.attacks.pop_attacks()
        self._animation.add(attacks)
        self._changes.update(attacks, client.attacks.pop_new_dice(), client.place, now)
        self._select_capture(client.table)
        self._run_deferred_input(now)
        self._check_for_new_turn(client.table)
        self._sounds(client.table)
        if client.table.phase is Phase.OVER and not self._is_noted:
            self._is_noted = True
            self._record_result(client, client.table)
        typing = self._context.focus in self.fields
        if client.table.phase is Phase.OVER and not self._over_shown and not typing:
            self._over_shown = True
            context.open_overlay(Results(context))
            winner = client.table.position.outcome if client.table.position is not None else None
            context.sound("over" if winner is not None and winner.winner == client.place else "beaten")
            return True
        table, place = client.table, client.place
        changed = self._tables[0] is not table or self._tables[1] != place
        self._tables = (table, place)
        away = any(seat.away_ms for seat in table.seats)
        if now - self._clock_at >= CLOCK_STEP_S and (table.enforced_limit_ms is not None or away):
            self._clock_at, changed = now, True
        return changed

    def _record_result(self, client: Client, table: Table) -> None:
        """Save the replay and record the local player's result."""
        if table.position is None or client.config.plays is not None:
            return
        played, seed = PlayedGames(self._context.saved), table.position.seed
        if client.place >= 0:
            played.record_result(table, client.place)
        client.replays.store(lambda replay: played.save_replay(replay, seed))

    def _leave_board(self) -> bool:
        client = self._context.client
        if client is not None and client.error:
            self._context.leave_table(for_good=False)
            return True
        self._context.go("opening" if client is None or client.config.solo or client.is_rejoining else "table")
        return True

    def _check_for_new_turn(self, table: Table) -> None:
        """When the player's turn begins, play a sound and clear any selection left from an earlier turn."""
        previous, self._turn_seen = self._turn_seen, table.turn
        if table.turn == previous or not self._may_move():
            return
        self._context.sound("turn")
        # The board can be drawn and clicked before its first step. Such a selection belongs to the current turn.
        if previous is not None:
            self._aim.chosen = SEA

    def _sounds(self, table: Table) -> None:
        ended, self._animation.ended = self._animation.ended, None
        if ended is not None:
            self._context.sound("won" if ended.captured else "lost")
        last = table.lines[-1] if table.lines else None
        if last is not self._lines_seen:
            self._lines_seen = last
            if last is not None and last.kind is not LineKind.STORY:
                self._context.sound("moved" if last.kind is LineKind.HOST else "chat")
