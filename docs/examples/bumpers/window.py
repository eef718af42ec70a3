"""Bumpers after the port. Every player runs this program, which replaces socket_client.py.

python window.py Ada          creates a room
python window.py Ben CODE     joins a room, or returns to it
"""

import sys

import drawing
import pygame
from model import World
from rules import Bumpers

from failover import FailoverError
from failover.rooms import Paused, Room, Split, StateChanged, create_room, join_room

CHOICE_KEYS = {"wait": "W", "alone": "C", "keep": "K", "rejoin": "J"}


def play(room: Room[World], screen: pygame.Surface) -> None:
    clock = pygame.time.Clock()
    notice = ""
    while True:
        # Unlike a plain get(), wait() lets the room run while the window is dragged on Windows.
        for event in [pygame.event.wait(1), *pygame.event.get(pump=False)]:
            if event.type == pygame.QUIT:
                return
            if event.type == pygame.KEYDOWN:
                on_key(room, event.key)
        room.publish(drawing.held_direction())
        for room_event in room.poll():
            if not isinstance(room_event, StateChanged | Paused | Split):
                notice = str(room_event)
        if room.prompt and not room.prompt.is_urgent:
            notice = prompt_text(room)
        status = f"Room {room.code}    Host: {room.host_name[:12] or 'none'}"
        drawing.draw(screen, room.view, room.seat, status=status, banner=banner(room), notice=notice)
        clock.tick(60)


def on_key(room: Room[World], key: int) -> None:
    if room.prompt:
        for choice in room.prompt.choices:
            if key == pygame.key.key_code(CHOICE_KEYS[choice.name]):
                choice.choose()
    if key == pygame.K_RETURN and room.phase != "playing":
        room.ready()
    elif key == pygame.K_SPACE and room.phase == "playing":
        room.send(Bumpers.dash)
    elif key == pygame.K_p and room.phase == "playing":
        room.send(Bumpers.pause, not room.is_clock_stopped)


def prompt_text(room: Room[World]) -> str:
    if room.prompt is None:
        return ""
    choices = [f"{CHOICE_KEYS[choice.name]}: {choice}" for choice in room.prompt.choices]
    return "\n".join([room.prompt.text, *choices])


def banner(room: Room[World]) -> str:
    if room.prompt and room.prompt.is_urgent:
        return prompt_text(room)
    if room.phase == "connecting":
        return "Connecting..."
    if room.phase == "playing":
        return "Paused. Press P to continue." if room.is_clock_stopped else ""
    ready = [player.is_ready for player in room.lineup]
    advice = f"Press Enter when ready ({sum(ready)} of {len(ready)}). P pauses the match."
    return f"{room.result} wins! {advice}" if room.result else advice


def main(name: str, code: str = "") -> None:
    room = join_room(Bumpers, code, name=name) if code else create_room(Bumpers, name=name)
    with room:
        print("Room code:", room.code)
        play(room, drawing.open_window(name))


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit("Usage: python window.py NAME [CODE]")
    try:
        main(*sys.argv[1:])
    except (FailoverError, KeyboardInterrupt) as error:  # such as a mistyped code
        sys.exit(str(error) or "Stopped.")
