"""Shapes, text, widgets and sounds, and the painter that renders each frame with OpenGL."""
