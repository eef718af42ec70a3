"""Implements `static`, which avoids encoding and decoding a large part of a world that has not changed.

The entry is only a hint. The writer compares the static objects each time, so no change is ever lost, and a wrong
hint only costs time. Comparing is much faster than encoding, because it runs in C. A part that refers back to the
rest of the world would never save any, so that is an error in a new world and in tests, and otherwise a warning.

    change_watch.py   detects quickly whether any of a set of objects has changed
    marks.py          finds the parts that `static` marks
    advice.py         explains why a part is not static, or should be
    writer.py         encodes the static parts only when they have changed
    cache.py          shares the static parts among one reader's views
"""
