"""Renders each frame's `Page` with OpenGL, rebuilding only the items that changed since the last frame."""

from typing import Any

import pyglet
from pyglet import gl
from pyglet.graphics import Batch, Group
from pyglet.graphics.shader import Shader, ShaderProgram
from pyglet.text.document import FormattedDocument, UnformattedDocument

from demo_game.window.drawing import fonts
from demo_game.window.drawing.page import Page, Shape, Text

_VERTEX = """#version 150 core
    in vec2 position;
    in vec4 colors;
    out vec4 shade;
    uniform vec2 page;
    void main() {
        gl_Position = vec4(position.x * 2.0 / page.x - 1.0, 1.0 - position.y * 2.0 / page.y, 0.0, 1.0);
        shade = colors;
    }
"""
_FRAGMENT = """#version 150 core
    in vec4 shade;
    out vec4 final_color;
    void main() { final_color = shade; }
"""
_BASELINE = 0.36
"""Distance from the middle of a lowercase letter down to the baseline, as a fraction of the font size."""


class _Meshes(Group):
    """A pyglet group that sets up the shader and alpha blending for drawing meshes."""

    def __init__(self, program: ShaderProgram, order: int) -> None:
        super().__init__(order=order)
        self.program = program

    def set_state(self) -> None:
        self.program.use()
        gl.glEnable(gl.GL_BLEND)
        gl.glBlendFunc(gl.GL_SRC_ALPHA, gl.GL_ONE_MINUS_SRC_ALPHA)

    def unset_state(self) -> None:
        gl.glDisable(gl.GL_BLEND)
        self.program.stop()

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Meshes) and other.order == self.order

    def __hash__(self) -> int:
        return hash(("meshes", self.order))


class Painter:
    """Draws the frames of one window, and keeps pyglet's vertex lists and labels between frames.

    The window's OpenGL context must be current whenever the painter is used.
    """

    def __init__(self) -> None:
        self._batch = Batch()
        self._program = ShaderProgram(Shader(_VERTEX, "vertex"), Shader(_FRAGMENT, "fragment"))
        self._shown: dict[Shape | Text, Any] = {}
        self._groups: dict[tuple[str, int], Group] = {}
        self._size = (0.0, 0.0, 0.0)
        self.scale = 1.0

    def measure(self, text: str, size: float, bold: bool) -> float:
        """Return the width of a line of text in page units, which are the pixels of a 1280x720 window."""
        return fonts.width_px(text, size * self.scale, bold) / self.scale

    def resize(self, width: float, height: float, scale: float) -> None:
        """Set the size of the page in page units, and the number of pixels per page unit (`scale`).

        If the size or the scale has changed, all text labels are discarded. The next frame rebuilds them.
        """
        if (width, height, scale) != self._size:
            self._size, self.scale = (width, height, scale), scale
            for item in [item for item in self._shown if isinstance(item, Text)]:
                self._shown.pop(item).delete()
            self._program["page"] = (width, height)

    def show(self, page: Page) -> None:
        """Update pyglet's drawing batch to contain exactly the items of `page`, and draw the batch."""
        wanted = dict.fromkeys(page.items)
        for item in [item for item in self._shown if item not in wanted]:
            self._shown.pop(item).delete()
        self._shown = {
            item: self._shown[item] if item in self._shown else self._create_drawable(item) for item in wanted
        }
        self._batch.draw()

    def widths(self) -> list[tuple[Text, float]]:
        """Return each text item in page order with its rendered width, so that tests can check that it fits."""
        return [
            (item, shown.content_width / self.scale)
            for item, shown in self._shown.items()
            if isinstance(item, Text)
        ]

    def _create_drawable(self, item: Shape | Text) -> Any:
        if isinstance(item, Shape):
            mesh = item.mesh
            return self._program.vertex_list(
                len(mesh.points) // 2,
                gl.GL_TRIANGLES,
                batch=self._batch,
                group=self._group("mesh", item.layer),
                position=("f", mesh.points),
                colors=("Bn", mesh.inks),
            )
        return self._create_label(item)

    def _create_label(self, item: Text) -> Any:
        _, height, scale = self._size
        text, colored = fonts.prepared(item.text, item.size * scale, item.bold)
        document = FormattedDocument(text) if colored else UnformattedDocument(text)
        style = {
            "font_name": fonts.family(),
            "font_size": item.size * scale * fonts.POINTS_PER_PIXEL,
            "weight": "bold" if item.bold else "normal",
            "color": item.ink,
        }
        document.set_style(0, len(text), style)
        for index in colored:  # pyglet multiplies each glyph by the color of the text
            document.set_style(index, index + 1, {"color": (255, 255, 255, item.ink[3])})
        return pyglet.text.DocumentLabel(
            document,
            x=round(item.x * scale),
            y=round((height - item.y - item.size * _BASELINE) * scale),
            anchor_x=item.anchor,  # type: ignore[arg-type]
            anchor_y="baseline",
            batch=self._batch,
            group=self._group("text", item.layer),
        )

    def _group(self, kind: str, layer: int) -> Group:
        key = (kind, layer)
        if key not in self._groups:
            order = 2 * layer + (kind == "text")
            self._groups[key] = _Meshes(self._program, order) if kind == "mesh" else Group(order=order)
        return self._groups[key]
