"""UI tests that run real windows under Xvfb, drive them with xdotool, and inspect their probe files and pixels."""
