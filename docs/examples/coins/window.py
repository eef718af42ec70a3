"""A real-time race for coins in a pyglet window. Move with the arrow keys.

python window.py Ada          creates a room
python window.py Ben CODE     joins a room, even in the middle of a round
"""

import math
import random
import sys

import pyglet
from pyglet.customtypes import AnchorX
from pyglet.math import Vec2, clamp
from pyglet.shapes import Circle, Rectangle
from pyglet.text import Label
from pyglet.window import key
from rules import HEIGHT, WIDTH, Coins, Pickup, Position, Round

from failover import FailoverError
from failover.rooms import EventsMissed, GameEvent, PhaseChanged, Room, StateChanged, create_room, join_room

RGB = tuple[int, int, int]

SPEED = 260  # pixels per second
RADIUS, REACH = 16, 26
SMOOTHING_SECONDS = 0.06  # how far the other players are drawn behind their latest positions
BAR = 72  # the height of the scoreboard above the field
FIELD, DARK, WHITE, GRAY, GOLD = (26, 34, 50), (14, 18, 28), (235, 238, 245), (150, 160, 180), (245, 196, 66)
COLORS = [(90, 200, 250), (250, 130, 110), (130, 220, 130), (200, 150, 250), (250, 150, 200), (220, 220, 220)]
FONTS = ["Segoe UI", "Helvetica Neue", "DejaVu Sans"]
BACK, ITEMS, PLAYERS, FRONT = (pyglet.graphics.Group(order) for order in range(4))


class Window(pyglet.window.Window):  # type: ignore[misc]  # pyglet picks this class at run time
    def __init__(self, room: Room[Round, None, Position], name: str) -> None:
        super().__init__(WIDTH, HEIGHT + BAR, f"Coins: {name}")
        self.room = room
        self.keys = key.KeyStateHandler()
        self.push_handlers(self.keys)
        self.own = Vec2(random.uniform(100, WIDTH - 100), random.uniform(60, 180))
        self.claimed: set[int] = set()  # the coins that this player has asked for in this round

        self.batch = pyglet.graphics.Batch()
        self.background = [
            Rectangle(0, 0, WIDTH, HEIGHT, FIELD, batch=self.batch, group=BACK),
            Rectangle(0, HEIGHT, WIDTH, BAR, DARK, batch=self.batch, group=BACK),
        ]
        self.coins: dict[int, Circle] = {}
        self.avatars: dict[int, tuple[Circle, Label]] = {}
        self.popups: list[Label] = []
        self.scores = [self.label(16 + 130 * seat, HEIGHT + 18, 11, COLORS[seat], "left") for seat in range(6)]
        self.code = self.label(16, HEIGHT + 50, 12, GRAY, "left")
        self.countdown = self.label(WIDTH - 16, HEIGHT + 50, 14, WHITE, "right")
        self.headline = self.label(WIDTH / 2, HEIGHT / 2 + 40, 26, WHITE)
        self.prompt = self.label(WIDTH / 2, HEIGHT / 2 - 4, 13, GOLD)
        self.message = self.label(WIDTH / 2, 16, 10, GRAY)
        pyglet.clock.schedule_interval(self.update, 1 / 60)

    def update(self, seconds: float) -> None:
        for event in self.room.poll():
            if isinstance(event, GameEvent):
                self.show_pickup(event.value)
            elif isinstance(event, PhaseChanged | EventsMissed):  # the coins' numbers may be in use again
                self.claimed.clear()
                self.coins.clear()
            elif not isinstance(event, StateChanged):
                self.message.text = str(event)
        self.walk(min(seconds, 0.1))
        self.update_avatars(seconds)
        self.update_coins()
        self.update_popups(seconds)
        self.update_texts()

    def on_draw(self) -> None:
        self.batch.draw()

    def on_key_press(self, symbol: int, modifiers: int) -> None:
        if symbol == key.SPACE and self.room.phase != "playing":
            self.room.ready()
        elif symbol == key.C and self.room.is_paused:
            self.room.continue_alone()
        elif symbol == key.J and self.room.is_split:
            self.room.rejoin()

    def walk(self, seconds: float) -> None:
        """Move this player at once, without waiting for the host, and publish the position."""
        keys = self.keys
        direction = Vec2(keys[key.RIGHT] - keys[key.LEFT], keys[key.UP] - keys[key.DOWN]).normalize()
        x, y = self.own + direction * SPEED * seconds
        self.own = Vec2(clamp(x, RADIUS, WIDTH - RADIUS), clamp(y, RADIUS, HEIGHT - RADIUS))
        if self.room.seat is not None:
            self.room.publish(Position(*self.own))

    def update_avatars(self, seconds: float) -> None:
        live = self.room.live
        for seat in self.avatars.keys() - live.keys():
            for part in self.avatars.pop(seat):
                part.delete()
        for seat, latest in live.items():
            if seat not in self.avatars:
                body = Circle(latest.x, latest.y, RADIUS, 32, COLORS[seat], batch=self.batch, group=PLAYERS)
                self.avatars[seat] = body, self.label(0, 0, 10, COLORS[seat])
            body, name = self.avatars[seat]
            # Live values arrive unevenly, so the others glide toward their latest positions.
            share = 1 if seat == self.room.seat else 1 - math.exp(-seconds / SMOOTHING_SECONDS)
            body.position = body.x + (latest.x - body.x) * share, body.y + (latest.y - body.y) * share
            name.position = round(body.x), round(body.y) + RADIUS + 12, 0
            set_text(name, "You" if seat == self.room.seat else self.room.players[seat].name)

    def update_coins(self) -> None:
        room = self.room
        coins = room.view.coins if room.view is not None and room.phase == "playing" else {}
        for number in self.coins.keys() - coins.keys():
            self.coins.pop(number).delete()
        for number, coin in coins.items():
            x, y = coin.position.x, coin.position.y
            if number not in self.coins:
                self.coins[number] = Circle(x, y, 7 + coin.value, 24, GOLD, batch=self.batch, group=ITEMS)
            if math.dist(self.own, (x, y)) < REACH and number not in self.claimed and room.seat is not None:
                self.claimed.add(number)
                self.coins[number].visible = False  # either this player gets it, or a faster one has it already
                room.send(Coins.take, number)

    def show_pickup(self, pickup: Pickup) -> None:
        popup = self.label(pickup.coin.position.x, pickup.coin.position.y, 16, COLORS[pickup.seat])
        popup.text = f"+{pickup.coin.value}"
        self.popups.append(popup)

    def update_popups(self, seconds: float) -> None:
        for popup in list(self.popups):
            popup.y += 60 * seconds
            popup.opacity = max(0, popup.opacity - math.ceil(300 * seconds))
            if popup.opacity == 0:
                self.popups.remove(popup)
                popup.delete()

    def update_texts(self) -> None:
        room = self.room
        scores = room.view.scores if room.view is not None else {}
        texts = {player.seat: f"{player.name[:9]}: {scores.get(player.seat, 0)}" for player in room.players}
        for seat, label in enumerate(self.scores):
            set_text(label, texts.get(seat, ""))
        seconds = room.time_left(Coins.end_round)
        set_text(self.countdown, "" if seconds is None else f"Round {room.match}: {math.ceil(seconds)} s")
        set_text(self.code, f"Room code: {room.code}")
        headline, prompt = self.banner()
        set_text(self.headline, headline)
        set_text(self.prompt, prompt)

    def banner(self) -> tuple[str, str]:
        room = self.room
        if room.is_closed:
            return "The room is closed", ""
        if room.is_paused and room.is_split:
            return "The game has split", "Press C to continue alone, or J to join the other side."
        if room.is_paused:
            return "Paused", "Wait for the others, or press C to continue alone."
        if room.is_split:
            return "", "The game has split. Press J to join the other side."
        if room.phase == "playing":
            return "", ""
        ready = [player.is_ready for player in room.lineup]
        return room.result or "Coins", f"Arrow keys move. Press Space when ready ({sum(ready)} of {len(ready)})."

    def label(self, x: float, y: float, size: int, color: RGB, anchor: AnchorX = "center") -> Label:
        return Label(
            "",
            x,
            y,
            anchor_x=anchor,
            anchor_y="center",
            font_name=FONTS,
            font_size=size,
            color=color,
            batch=self.batch,
            group=FRONT,
        )


def set_text(label: Label, text: str) -> None:
    if label.text != text:  # laying out text is too slow to repeat in every frame
        label.text = text


def main(name: str, code: str = "") -> None:
    try:
        room = join_room(Coins, code, name=name) if code else create_room(Coins, name=name)
    except FailoverError as error:
        sys.exit(f"Cannot enter the room: {error}")
    with room:
        print("Room code:", room.code)
        pyglet.options.dpi_scaling = "stretch"  # keeps the coordinates the same on high-DPI screens
        Window(room, name)
        pyglet.app.run(1 / 60)
        room.leave()  # closing the window frees the seat; after a crash, the player can return to it


if __name__ == "__main__":
    main(*sys.argv[1:])
