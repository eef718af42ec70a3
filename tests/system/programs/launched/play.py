"""Launches the tkinter client. Each argument names a toolkit to treat as not installed."""

import sys

from failover.ui import launch

sys.modules.update(dict.fromkeys(sys.argv[1:]))
launch("org.example.clicks", server="server.py", client=["board.py", "{host}", "{port}", "{name}"])
