"""Plays sound effects. Without an audio device, the game runs silently."""

import logging

import pyglet

from demo_game.window.drawing.sound_waves import RATE, wave

log = logging.getLogger("demo_game")


class Sounds:
    """Plays sound effects, and disables itself after the first audio error."""

    def __init__(self, *, on: bool = True) -> None:
        self._on = on
        self._sources: dict[str, pyglet.media.StaticSource] = {}

    def play(self, name: str, volume: float) -> None:
        """Start playing a sound at a volume from 0 to 1, without blocking."""
        if not self._on:
            return
        try:
            if name not in self._sources:
                self._sources[name] = _source(wave(name))
            self._sources[name].play().volume = volume
        except Exception as error:  # audio drivers raise arbitrary exceptions, and sound is optional
            log.info("sound disabled: %s", error)
            self._on = False


def _source(samples: bytes) -> pyglet.media.StaticSource:
    from pyglet.media.codecs.base import AudioData, AudioFormat, Source, StaticSource  # noqa: PLC0415

    class _Samples(Source):
        """A pyglet audio source that yields the samples once."""

        def __init__(self) -> None:
            self.audio_format = AudioFormat(1, 16, RATE)  # type: ignore[assignment]
            self._duration = len(samples) / (2 * RATE)  # type: ignore[assignment]
            self._left = samples

        def get_audio_data(self, num_bytes: int, compensation_time: float = 0.0) -> AudioData | None:
            del compensation_time
            part, self._left = self._left[:num_bytes], self._left[num_bytes:]
            return AudioData(part, len(part), 0.0, len(part) / (2 * RATE), []) if part else None

    return StaticSource(_Samples())
