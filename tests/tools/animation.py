"""Records the README's animation: `python -m tests.tools.animation FILE.gif`.

Three real Hexhold windows play on a virtual display, and the host is killed. The frames are captured in real time,
so run this on an idle computer.
"""

from __future__ import annotations

import sys
import tempfile
import time
from itertools import pairwise
from pathlib import Path

from PIL import Image, ImageDraw, ImageFont, ImageGrab

from tests.support.waiting import wait_for
from tests.system.ui.support.screen import Screen, Window, screen

SIZE = (960, 540)
FRAME_S = 0.2
BEFORE_S, AFTER_S = 3.0, 5.0
PLAY = ("--auto", "--anim", "fast", "--pace", "0.9", "--bind", "127.0.0.1", "--relay=")
TILES = {"Chloé": (0, 0, 720, 405), "Ada": (724, 0, 356, 200), "Björn": (724, 205, 356, 200)}
"""The position and size of each player's window in the animation. Ada is the first host."""
CANVAS = (1080, 405)
FONT = "DejaVuSans-Bold.ttf"


def start_game(shown: Screen) -> dict[str, Window]:
    """Open the three windows, and wait until the game is in progress."""
    ada = shown.open("Ada", "host", "--players", "3", "--map", "small", *PLAY)
    ticket = wait_for(
        lambda: next((r["ticket"] for r in ada.journal() if r["kind"] == "ticket"), None), "a ticket"
    )
    windows = {"Ada": ada} | {name: shown.open(name, "join", ticket, *PLAY) for name in ("Björn", "Chloé")}
    # Start right after Ada's turn. If she were killed before it, the others would wait for her to reconnect.
    ada.sees_words("Your turn")
    ada.sees_words("Not your turn")
    return windows


def capture(windows: dict[str, Window], seconds: float) -> list[tuple[float, Image.Image]]:
    """Return frames with their capture times. A window that has closed is drawn as a dark tile."""
    places = {name: _place(window) for name, window in windows.items() if window.process.poll() is None}
    frames, end = [], time.monotonic() + seconds
    while (now := time.monotonic()) < end:
        desktop = ImageGrab.grab(xdisplay=windows["Ada"].display.name)
        frame = Image.new("RGB", CANVAS, "white")
        for name, (x, y, width, height) in TILES.items():
            tile = desktop.crop(places[name]).resize((width, height)) if name in places else None
            frame.paste(tile or _killed(name, (width, height)), (x, y))
        frames.append((now, frame))
        time.sleep(max(0.0, now + FRAME_S - time.monotonic()))  # paces the frames
    return frames


def _place(window: Window) -> tuple[int, int, int, int]:
    fields = window.display.run("xwininfo", "-id", window.id).splitlines()
    x, y = (int(line.split()[-1]) for line in fields if "Absolute upper-left" in line)
    return x, y, x + SIZE[0], y + SIZE[1]


def _killed(name: str, size: tuple[int, int]) -> Image.Image:
    tile = Image.new("RGB", size, "#3a1114")
    options = {"fill": "white", "font": ImageFont.truetype(FONT, 24), "anchor": "mm", "align": "center"}
    ImageDraw.Draw(tile).text((size[0] / 2, size[1] / 2), f"{name} was the host.\nkill -9", **options)
    return tile


def save(frames: list[tuple[float, Image.Image]], path: Path) -> None:
    """Write a GIF. With one palette and no dithering, only the pixels that change take up space."""
    times, images = zip(*frames, strict=True)
    samples = images[:: len(images) // 6]
    strip = Image.new("RGB", (CANVAS[0], CANVAS[1] * len(samples)))
    for number, image in enumerate(samples):
        strip.paste(image, (0, CANVAS[1] * number))
    palette = strip.quantize(127, Image.Quantize.MAXCOVERAGE, kmeans=3)
    first, *rest = (image.quantize(palette=palette, dither=Image.Dither.NONE) for image in images)
    durations = [1000 * (later - earlier) for earlier, later in pairwise(times)] + [1000]
    first.save(path, save_all=True, append_images=rest, duration=durations, loop=0, optimize=True)


def main(path: Path) -> None:
    with tempfile.TemporaryDirectory() as folder, screen(Path(folder)) as shown:
        windows = start_game(shown)
        frames = capture(windows, BEFORE_S)
        windows["Ada"].kill()
        frames += capture(windows, AFTER_S)
    save(frames, path)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("expected the file to write: python -m tests.tools.animation FILE.gif")
    main(Path(sys.argv[1]))
