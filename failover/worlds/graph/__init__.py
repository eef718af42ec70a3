"""Converts between objects and the rows of `format.py`. `write` and `read_untrusted` are the entry points.

Neither recurses, so a linked list of any length is safe. The writer is small, because it trusts its objects.
Most of the rest belongs to the reader, which must survive forged rows and edited classes.

    forms.py      checks stored names against the catalog
    sprites.py    converts what plain pygame has saved
    deadline.py   limits the time for loading
    nodes.py      the objects under construction, and limits on their nesting
    assembly.py   builds objects that depend on each other, in a workable order
    reader.py     decodes a world
    budget.py     stops the writer once a world cannot fit
    writer.py     encodes a world
"""
