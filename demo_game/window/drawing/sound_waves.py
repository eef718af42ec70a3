"""Synthesizes the sound effects from sine waves and noise, without any I/O."""

import array
import math
import random
from functools import lru_cache

RATE = 22_050
LOUDNESS = 0.22

# Each note is (frequency in Hz, start time in seconds, duration in seconds). A frequency of 0 means noise.
_NOTES: dict[str, tuple[tuple[float, float, float], ...]] = {
    "press": ((880.0, 0.0, 0.03),),
    "choose": ((587.0, 0.0, 0.06),),
    "refused": ((196.0, 0.0, 0.10), (174.6, 0.07, 0.12)),
    "won": ((0.0, 0.0, 0.08), (523.3, 0.04, 0.10), (784.0, 0.11, 0.16)),
    "lost": ((0.0, 0.0, 0.08), (329.6, 0.04, 0.12), (261.6, 0.13, 0.18)),
    "turn": ((659.3, 0.0, 0.10), (880.0, 0.09, 0.18)),
    "chat": ((1046.5, 0.0, 0.05),),
    "moved": ((440.0, 0.0, 0.10), (554.4, 0.09, 0.10), (659.3, 0.18, 0.22)),
    "start": ((392.0, 0.0, 0.10), (523.3, 0.09, 0.10), (659.3, 0.18, 0.10), (784.0, 0.27, 0.25)),
    "over": ((523.3, 0.0, 0.15), (659.3, 0.12, 0.15), (784.0, 0.24, 0.15), (1046.5, 0.36, 0.45)),
    "beaten": ((392.0, 0.0, 0.25), (349.2, 0.2, 0.25), (329.6, 0.4, 0.45)),
    # Only the party game plays the sounds below.
    "hurry": ((880.0, 0.0, 0.08), (880.0, 0.16, 0.08), (880.0, 0.32, 0.08)),
    "reveal": ((0.0, 0.0, 0.15), (440.0, 0.10, 0.10), (587.3, 0.17, 0.20)),
    "best": ((0.0, 0.0, 0.20), (523.3, 0.15, 0.12), (659.3, 0.25, 0.12), (784.0, 0.35, 0.6), (1046.5, 0.35, 0.6)),
    "final": (
        (392.0, 0.0, 0.12),
        (392.0, 0.15, 0.12),
        (392.0, 0.30, 0.12),
        (523.3, 0.45, 0.5),
        (784.0, 0.45, 0.5),
    ),
}
NAMES = tuple(_NOTES)


@lru_cache(maxsize=len(_NOTES))
def wave(name: str) -> bytes:
    """Return a sound effect as 16-bit mono samples at 22,050 Hz. The output is deterministic."""
    notes = _NOTES[name]
    samples = [0.0] * int(RATE * max(start + length for _, start, length in notes))
    hiss = random.Random(7)
    for frequency, start, length in notes:
        count = int(RATE * length)
        for k in range(count):
            fade = (1 - k / count) ** 2 * min(1.0, k / 60)
            tone = math.sin(math.tau * frequency * k / RATE) if frequency else hiss.uniform(-1, 1) * 0.5
            samples[int(RATE * start) + k - 1] += tone * fade
    loudest = max(1.0, *map(abs, samples))
    return array.array("h", (int(32_767 * LOUDNESS * s / loudest) for s in samples)).tobytes()
