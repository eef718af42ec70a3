"""A tkinter client without the library: `board.py HOST PORT NAME`. Space is a click.

The key `e` ends the game, and `r` only the match. The window's title has the name, the count and the process ID,
and says when the connection has closed.
"""

import os
import queue
import socket
import sys
import threading
import tkinter as tk
from contextlib import suppress

host, port, name = sys.argv[1:]
connection = socket.create_connection((host, int(port)))
counts = queue.SimpleQueue()


def receive():
    with suppress(OSError):
        for line in connection.makefile():
            counts.put(line.strip())


def show():
    while not counts.empty():
        label["text"] = counts.get()
        root.title(f"Board of {name}: {label['text']} clicks ({os.getpid()})")
    if not receiver.is_alive() and not root.title().endswith("disconnected"):
        root.title(f"{root.title()} disconnected")
    root.after(20, show)


root = tk.Tk()
root.geometry("640x560+20+20")
label = tk.Label(root, font=("", 48))
label.pack(expand=True)
root.bind("<space>", lambda event: connection.sendall(b"click\n"))
root.bind("r", lambda event: connection.sendall(b"rematch\n"))
root.bind("e", lambda event: connection.sendall(b"end\n"))
receiver = threading.Thread(target=receive, daemon=True)
receiver.start()
show()
root.mainloop()
