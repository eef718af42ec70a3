"""Screenshots, which another process can request through the file system.

To request a screenshot, create `NAME.ask` in the window's screenshot folder. The window writes `NAME.png`
atomically and then deletes `NAME.ask`.
"""

import os
import struct
import zlib
from pathlib import Path

import pyglet

from demo_game.portability import replace_file


class ScreenshotRequests:
    """Serves the screenshot requests of one window.

    Args:
        folder: The folder to watch for requests. It is created if necessary.
    """

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder

    def wanted(self) -> bool:
        """Return True if a screenshot request is pending."""
        return any(name.endswith(".ask") for name in os.listdir(self._folder))

    def take(self) -> None:
        """Save the frame that was just drawn as a screenshot for each pending request.

        Call this before swapping buffers, because the swap leaves the contents of the back buffer undefined.
        """
        for question in sorted(self._folder.glob("*.ask")):
            beside = question.with_suffix(".part.png")
            save(beside)
            replace_file(beside, question.with_suffix(".png"))
            question.unlink(missing_ok=True)


def save(path: Path) -> None:
    """Save the current OpenGL context's color buffer as a PNG file."""
    drawn = pyglet.image.get_buffer_manager().get_color_buffer().get_image_data()  # type: ignore[no-untyped-call]
    path.write_bytes(png(drawn.width, drawn.height, drawn.get_bytes("RGBA", drawn.width * 4)))


def png(width: int, height: int, pixels: bytes) -> bytes:
    """Encode an image as a PNG file (ISO 15948).

    The file consists of the signature, the header, one compressed data chunk and the end chunk. pyglet's own
    encoder is not used, because it would freeze the window for seconds.

    The alpha channel is dropped. Blending leaves some pixels with an alpha value below 255. Those pixels look
    opaque on screen, but would be partly transparent in the file.

    Args:
        width: The image width in pixels.
        height: The image height in pixels.
        pixels: RGBA bytes with the bottom row first, as OpenGL returns them.
    """
    opaque = bytearray(3 * width * height)
    for channel in range(3):
        opaque[channel::3] = pixels[channel::4]
    row = 3 * width
    rows = b"".join(b"\0" + opaque[y * row : (y + 1) * row] for y in reversed(range(height)))
    header = struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)
    chunks = (("IHDR", header), ("IDAT", zlib.compress(rows, 9)), ("IEND", b""))
    return b"\x89PNG\r\n\x1a\n" + b"".join(_chunk(kind.encode(), body) for kind, body in chunks)


def _chunk(kind: bytes, body: bytes) -> bytes:
    return struct.pack(">I", len(body)) + kind + body + struct.pack(">I", zlib.crc32(kind + body))
