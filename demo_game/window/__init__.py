"""Hexhold's graphical user interface, built on pyglet.

    start.py     opens the window from the command-line options
    main.py      forwards pyglet's events to the game and draws each frame
    attention.py alerts the player when the window is in the background
    game.py      selects the current screen and dispatches input
    screens/     menu, lobby, board, results and replays
    drawing/     shapes, text and widgets, and the painter that renders them
    data/        settings, saved and listed games, results and labels
    showcase/    the graphical version of the automatic failover demonstration
    party/       the shared screen of the party game
    probe.py     records the contents of each frame for tests

For each frame, the current screen builds a `Page`: a plain list of shapes, text and clickable areas, called
targets. The painter compares that page with the previous one and rebuilds only the items that changed. Because a
page is plain data, screens can be tested without a display.
"""
