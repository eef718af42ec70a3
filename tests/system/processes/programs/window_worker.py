"""A worker for `host_stability` that runs its member in a thread while the main thread draws at 60 fps."""

from __future__ import annotations

import json
import sys
import threading
from typing import Any

import trio

from tests.system.processes.programs.worker import Worker
from tests.system.support.parentage import die_with_parent

FRAMES_PER_S = 60
SHAPES = 200


class WindowedWorker(Worker):
    """A worker that also reports the number of frames drawn."""

    frames = 0

    async def do_frames(self) -> dict[str, Any]:
        """Return the number of frames drawn so far."""
        return {"frames": self.frames}


def draw_for_ever(worker: WindowedWorker) -> None:
    """Draw about as many shapes as a game board has, changing them slightly in every frame."""
    import pyglet  # importing pyglet opens the display

    window = pyglet.window.Window(640, 480, "calm", vsync=False)
    batch = pyglet.graphics.Batch()
    shapes = [
        pyglet.shapes.Circle(20 + 30 * (n % 20), 20 + 40 * (n // 20), 14, batch=batch) for n in range(SHAPES)
    ]

    @window.event
    def on_draw() -> None:
        window.clear()
        for number, shape in enumerate(shapes):
            shape.opacity = 100 + (worker.frames + number) % 150
        batch.draw()
        worker.frames += 1

    pyglet.app.run(1 / FRAMES_PER_S)


def main() -> None:
    """Start the member before the window, which takes half a second to open."""
    die_with_parent()
    worker = WindowedWorker(json.loads(sys.argv[1]))
    threading.Thread(target=trio.run, args=(worker.run,), daemon=True).start()
    draw_for_ever(worker)


if __name__ == "__main__":
    main()
