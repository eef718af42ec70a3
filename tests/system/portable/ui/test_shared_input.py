"""The terminal of `launch` reads what is typed into a real console, in any language."""

import os
import subprocess
import sys

from tests.support.waiting import DEADLINE_S

NAME = "小明 àр ก 👩‍🚀"
ARROW = "\0"
"""A key without a character."""
READER = f"""
import os, struct, sys
from failover.ui.shared_input import SharedInput

if sys.platform == "win32":
    import ctypes, msvcrt

    descriptor = os.open("CONIN$", os.O_RDWR)
    console = ctypes.c_void_p(msvcrt.get_osfhandle(descriptor))
    for unit in memoryview({NAME + ARROW + "界\b\r"!a}.encode("utf-16-le")).cast("H"):
        for is_down in (1, 0):
            record = struct.pack("HiHHHHI", 1, is_down, 1, 0 if unit else 0x25, 0, unit, 0)
            assert ctypes.windll.kernel32.WriteConsoleInputW(console, record, 1, ctypes.byref(ctypes.c_ulong()))
else:
    keyboard, descriptor = os.openpty()
    os.write(keyboard, {NAME + "\r"!a}.encode())
print(ascii(SharedInput(descriptor, "utf-8").readline()))
"""


def test_a_name_with_multibyte_characters_arrives_whole():
    options = {"creationflags": subprocess.CREATE_NO_WINDOW} if os.name == "nt" else {}  # a console of its own
    output = subprocess.check_output([sys.executable, "-c", READER], timeout=DEADLINE_S, text=True, **options)
    assert output.strip() == ascii(f"{NAME}\n")
