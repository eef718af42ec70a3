"""The shared screen of Silly Questions. Only `window.py` needs a display.

controls.py     the keys, the notices, and the calls that they cause
cues.py         decides when a sound plays and an animation starts
style.py        colors, and helpers that place text and boxes
people.py       draws the players and the invitation
stage.py        draws a round and the results
layout.py       puts a whole frame together
window.py       shows the frames, and plays the sounds
"""
