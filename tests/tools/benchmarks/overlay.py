"""Measures what an unchanged overlay adds to a frame in pygame: its `filter`, its listener and its `draw`.

The room is real, and has four players in this process. The window is SDL's dummy one, because the overlay only
writes to its surface. Frames come at 60 Hz, so the result includes the model's periodic refresh. The floor is the
time for copying opaque images of the panels' sizes.
"""

import os
import statistics
import time
from contextlib import ExitStack
from unittest import mock

from failover.rooms import Room, create_room, join_room
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most
from tests.unit.rooms.support.games import Diary

SIZES = ((640, 480), (1920, 1080))
FRAMES_PER_SAMPLE = 18
"""A sample is the mean of this many frames, which includes at least one refresh."""


def overlay(bench: Bench) -> list[Row]:
    with ExitStack() as stack:
        folder = stack.enter_context(bench.storages("sqlite"))
        stack.enter_context(mock.patch.dict(os.environ, SDL_VIDEODRIVER="dummy", FAILOVER_ROOMS=str(folder)))
        room = stack.enter_context(create_room(Diary, name="Ada", bind="127.0.0.1"))
        for name in ("Ben", "Cyn", "Dev"):
            stack.enter_context(join_room(Diary, room.ticket, name=name, bind="127.0.0.1"))
        seconds = bench.sizes.scale_s / 2
        rows = [_measure("lobby", room, size, seconds) for size in SIZES]
        room.start().result()
        return rows + [_measure("during play", room, size, seconds) for size in SIZES]


def _measure(what: str, room: Room, size: tuple[int, int], seconds: float) -> Row:
    import pygame

    from failover.ui.pygame import Overlay

    pygame.display.init()
    window = pygame.display.set_mode(size)
    room.poll()  # earlier events would become notices
    shown = Overlay(room)
    samples = []
    for _ in range(round(60 * seconds / FRAMES_PER_SAMPLE)):
        spent = 0.0
        for _ in range(FRAMES_PER_SAMPLE):
            events = pygame.event.get()
            window.fill("white")
            began = time.perf_counter()
            shown.filter(events)
            shown._model._on_events([])
            shown.draw()
            spent += time.perf_counter() - began
            time.sleep(1 / 60)
        samples.append(1000 * spent / FRAMES_PER_SAMPLE)
    panels = [image.convert() for image, _ in shown._toolkit._blits]
    floors = []
    for _ in range(FRAMES_PER_SAMPLE):
        window.fill("white")
        began = time.perf_counter()
        window.blits([(each, (0, 0)) for each in panels])
        floors.append(1000 * (time.perf_counter() - began))
        time.sleep(1 / 60)
    pygame.display.quit()
    name = f"overlay per frame, {what}, {size[0]}×{size[1]}"
    return Row(
        name=name, value=statistics.median(samples), unit="ms", goal=at_most(0.3), floor=statistics.median(floors)
    )
