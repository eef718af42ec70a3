"""What the game's code uses besides its state: globals, class attributes and clocks.

No other folder assigns to the game's modules, classes or functions, and this one does so only where `state_types`
asks for it. The changes affect the whole process, so each module explains how rooms and threads share them.

    clocks.py           implements `room_clock`, by replacing what a module has imported
    variable_lock.py    keeps two threads from swapping variables at once
    variables.py        implements `stored`, by swapping the variables' values around each call
    global_objects.py   finds the objects that are both in a world and in a global
"""
