"""Bumpers after the port. Every player runs `python window.py`, which replaces socket_client.py."""

from contextlib import suppress

import drawing
import pygame
from model import World
from rules import Bumpers

from failover.rooms import Room
from failover.ui.pygame import Overlay, start_screen


def play(room: Room[World]) -> None:
    screen = drawing.open_window(room.player.name)
    overlay = Overlay(room)
    clock = pygame.time.Clock()
    while (keys := drawing.pressed_keys(overlay.filter)) is not None:
        room.publish(drawing.held_direction())
        if room.phase == "playing" and pygame.K_SPACE in keys:
            room.send(Bumpers.dash)
        if room.phase == "playing" and pygame.K_p in keys:
            room.send(Bumpers.pause, not room.is_clock_stopped)
        room.poll()
        drawing.draw_game(screen, room.view, room.seat, banner=banner(room), keys="P: pause")
        overlay.draw()
        pygame.display.flip()
        clock.tick(60)


def banner(room: Room[World]) -> str:
    if room.phase == "playing" and room.is_clock_stopped:
        return "Paused. Press P to continue."
    return f"{room.result} wins!" if room.phase == "over" else ""


if __name__ == "__main__":
    with suppress(KeyboardInterrupt), start_screen(Bumpers) as room:
        play(room)
