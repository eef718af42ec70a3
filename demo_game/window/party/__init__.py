"""The shared screen of Silly Questions: `layout.py` describes each frame, and `window.py` shows it."""
