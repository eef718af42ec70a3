"""Checks a game's values against their annotations, and converts them to and from plain data.

Nothing here knows about rooms, players or the network. `Converter` is the entry point.

    recent_types.py    the built-in types that are new in Python 3.15
    shapes.py          parses type annotations
    layouts.py         describes a type by names alone
    labels.py          labels saved data with its layouts
    bulk.py            fast paths for conversion.py
    sharing.py         finds objects that appear twice in a value
    census.py          refuses a value that is far too large, before it is converted
    adapting.py        reads data that was stored under an earlier annotation
    mismatches.py      finds all the fields that do not match
    conversion.py      Converter, and the CBOR encoding
    layout_search.py   recovers the layout of a room that holds only its digest
"""
