"""Records the porting guide's animation: `python -m tests.tools.animation FILE.gif`.

Three real Bumpers windows play on a virtual display, and the host is killed. The frames are captured in real time,
so run this on an idle computer.
"""

import os
import sys
import tempfile
import time
from contextlib import closing
from itertools import pairwise
from pathlib import Path

from PIL import Image, ImageDraw, ImageFont, ImageGrab

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals
from tests.system.ui.support.screen import Display

Box = tuple[int, int, int, int]

SIZE = (960, 615)
FRAME_S = 0.06
WARM_UP_S = 4.0
BEFORE_S = 3.0
AFTER_S = 4.0
TILES = {"Ada": (644, 0, 317, 203), "Ben": (644, 207, 317, 203), "Cyn": (0, 0, 640, 410)}
"""The position and size of each player's window in the animation. Ada is the first host."""
CANVAS = (961, 410)
FONT = "DejaVuSans-Bold.ttf"

AUTOPILOT = f"""
import sys
sys.path.insert(0, {str(ROOT / "docs" / "examples" / "bumpers")!r})
import drawing, window
from failover.ui import Launcher

def chase_nearest_ball(room):
    if room.view is None or room.seat not in room.view.cars:
        return 0, 0
    offsets = [ball.position - room.view.cars[room.seat].position for ball in room.view.balls]
    x, y = min(offsets, key=lambda offset: offset.length())
    return round(x), round(y)

name, code = [*sys.argv[1:], None][:2]
with Launcher(window.Bumpers).open(name, code) as room:
    print("Room code:", room.code)
    drawing.held_direction = lambda: chase_nearest_ball(room)
    if room.phase == "lobby":
        room.ready()
    window.play(room)
"""


def find_window(display: Display, pid: int) -> Box:
    """Wait for a player's window, and return its place on the display."""
    search = ("xdotool", "search", "--onlyvisible", "--pid", str(pid))
    window = wait_for(lambda: display.run(*search).strip(), "a window")
    fields = display.run("xwininfo", "-id", window).splitlines()
    x, y = (int(line.split()[-1]) for line in fields if "Absolute upper-left" in line)
    return x, y, x + SIZE[0], y + SIZE[1]


def start_players(game: Terminals, display: Display) -> dict[str, Box]:
    """Open the windows side by side, and return their places."""
    places = {}
    code = []
    for number, (name, position) in enumerate(zip(TILES, ("10,50", "1000,50", "10,750"), strict=True)):
        os.environ["SDL_VIDEO_WINDOW_POS"] = position
        game.start(name, *code)
        code = [game.expect(number, r"Room code: (\S+)")[1]]
        places[name] = find_window(display, game.running[number].pid)
    return places


def capture(display: Display, places: dict[str, Box], seconds: float) -> dict[float, dict[str, Image.Image]]:
    """Return screenshots of the players' windows, by capture time."""
    screenshots = {}
    end = time.monotonic() + seconds
    while (now := time.monotonic()) < end:
        desktop = ImageGrab.grab(xdisplay=display.name)
        screenshots[now] = {name: desktop.crop(place) for name, place in places.items()}
        time.sleep(max(0.0, now + FRAME_S - time.monotonic()))  # paces the frames
    return screenshots


def compose(windows: dict[str, Image.Image]) -> Image.Image:
    """Return one frame. A player without a window is drawn as a dark tile."""
    frame = Image.new("RGB", CANVAS, "white")
    for name, (x, y, width, height) in TILES.items():
        size = (width, height)
        tile = windows[name].resize(size) if name in windows else _killed(name, size)
        frame.paste(tile, (x, y))
    return frame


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
    palette = strip.quantize(255, Image.Quantize.MAXCOVERAGE, kmeans=3)
    first, *rest = (image.quantize(palette=palette, dither=Image.Dither.NONE) for image in images)
    durations = [1000 * (later - earlier) for earlier, later in pairwise(times)] + [1000 * FRAME_S]
    first.save(path, save_all=True, append_images=rest, duration=durations, loop=0, optimize=True)


def main(path: Path) -> None:
    with tempfile.TemporaryDirectory() as folder, closing(Display()) as display:
        os.environ.update(
            DISPLAY=display.name, FAILOVER_ROOMS=folder, PYTHONUNBUFFERED="1", SDL_FRAMEBUFFER_ACCELERATION="0"
        )
        script = Path(folder) / "autopilot.py"
        script.write_text(AUTOPILOT, encoding="utf-8")
        with closing(Terminals(script)) as game:
            places = start_players(game, display)
            capture(display, places, WARM_UP_S)
            screenshots = capture(display, places, BEFORE_S)
            game.running[0].kill()
            del places["Ada"]
            screenshots |= capture(display, places, AFTER_S)
    save([(at, compose(windows)) for at, windows in screenshots.items()], path)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("expected the file to write: python -m tests.tools.animation FILE.gif")
    main(Path(sys.argv[1]))
