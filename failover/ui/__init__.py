"""Ready-made screens for joining a game and for waiting in it. Import the front end for your toolkit:

    from failover.ui.pygame import Overlay, start_screen  # or failover.ui.pyglet, or failover.ui.terminal

This module has `launch`, which shows them beside a client in any toolkit, the `Theme`, and the models from which
you can draw screens of your own. Each module imports only those listed above it:

    launcher.py         opens games in the background, and remembers the player's name
    start_model.py      what a start screen shows
    overlay_model.py    what an overlay shows
    redaction.py        removes secrets and public addresses from a report
    network_check.py    runs the network check, and writes its report
    screen_launcher.py  adds the switch for port mapping and that check to the launcher
    transcript.py       which lines a terminal prints
    shared_input.py     reads the standard input only while no child process needs it
    keyboard.py         reads the typed lines in a thread, and shares them with `input`
    console.py          prints the transcript, and runs the commands
    terminal.py         the front end for a terminal
    theme.py            colors and fonts
    layout.py           arranges boxes, text and buttons on cards
    screen.py           the mouse and keyboard handling that both screens share
    network_view.py     lays out the switch and the check in a window
    start_view.py       lays out a start screen in a window, and edits its fields
    overlay_view.py     lays out an overlay in a window, and decides which input it takes
    pygame.py           draws the cards and translates the input for pygame
    pyglet_keyboard.py  names pyglet's keys, and repairs its text input
    pyglet.py           draws the cards and translates the input for pyglet and arcade
    launch_terminal.py  the screens of `launch` in a terminal
    launch_window.py    the screens of `launch` in a window of either toolkit
    launching.py        `launch`
"""

from failover.ui.launcher import Launcher
from failover.ui.launching import launch
from failover.ui.network_check import NetworkCheck
from failover.ui.overlay_model import LobbyAction, OverlayModel, OverlayState, PlayerRow
from failover.ui.start_model import StartModel
from failover.ui.theme import Theme

__all__ = [
    "Launcher",
    "LobbyAction",
    "NetworkCheck",
    "OverlayModel",
    "OverlayState",
    "PlayerRow",
    "StartModel",
    "Theme",
    "launch",
]
