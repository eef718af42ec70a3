"""Stores the state of a game that has `Game.state_types`, as a graph of its own objects.

Stored bytes come from other players, so they only select from a `Catalog` that local code has built. Nothing here
knows about rooms or the network. `write` and `read_untrusted` are the entry points.

    declarations.py   adapter, transient, stored, static and room_clock, which authors put in `state_types`
    encoding.py       the stored format, and its limits
    classes.py        inspects Python classes
    codecs.py         takes apart and rebuilds the built-in containers
    foreign.py        codecs for the standard library's and pygame's values
    arrays.py         codecs for NumPy
    libraries.py      recognizes the objects of pygame, pyglet, pymunk and other libraries
    kinds.py          how the instances of one class are stored
    handles.py        stores loggers and locks
    modules.py        finds the game's modules, listed or not
    notices.py        warns the game's author
    clocks.py         gives a module the room's clock
    catalog.py        the classes and constants that a game has listed
    snapshots.py      copies and compares objects outside the state
    fingerprints.py   hashes the contents of constants
    tables.py         follows the entries of a list through an edit
    identities.py     records which constants a state's names stand for, and finds them again
    forms.py          checks stored names against the catalog
    constants.py      notices and undoes the rules' changes to constants
    outside.py        notices changes to globals and class attributes
    sharing.py        notices global objects and shared memory in a state
    variables.py      makes globals and class attributes a part of the state
    paths.py          finds the path to each object of a state
    problems.py       lists everything in a state that cannot be stored, with remedies
    suggestions.py    writes those remedies as source code
    audit.py          checks in tests what adapters and transients hide
    writer.py         encodes a state
    deadline.py       limits the time for loading
    graph.py          the objects under construction, and limits on their nesting
    assembly.py       builds objects that depend on each other, in a workable order
    reader.py         decodes a state
    change_watch.py   detects quickly whether any of a set of objects has changed
    static_marks.py   finds the parts that `static` marks
    static_advice.py  explains why a part is not static, or should be
    static_writer.py  encodes the static parts only when they have changed
    static_cache.py   shares the static parts among one reader's views
    clock_watch.py    notices readings of the system clock in a state
    strict.py         runs the checks that only tests make
"""
