"""Keeps a room's own thread running, whatever the program does.

A room that runs in the program's trio loop uses only the first two modules.

    stopping.py       ends the game's code in another thread
    rules_thread.py   runs each call of the rules in another thread, with a time limit
    output.py         writes the library's log records and messages in another thread
    catch_up.py       lets the room's thread run during `poll`, if the game has kept the GIL
"""
