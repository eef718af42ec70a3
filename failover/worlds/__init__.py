"""Stores a game's world as bytes, and restores it on another computer or in a later version of the game.

This package is private, and does no I/O. Rooms and `share_hosting` use it, and replicate the bytes. It imports
neither: all that it knows about a program is a `Model`.

# The interface

    codec = new_codec(model)              a WorldCodec: capture, restore and migrate
    observer = new_observer(codec)        the checks that warn the author
    new_working_copy(codec, observer)     for a host that calls the game's code, as a room does
    LiveWorld(codec, observer)            for a server that changes its objects by itself

A game lists its modules and classes in `state_types` (`Model.entries`), together with the declarations `adapter`,
`transient`, `stored`, `static` and `room_clock`. Its `World` is its state, and the globals and class attributes
that `stored` names. The caller keeps a world's bytes in a `SavedWorld`, along with some facts about the codec that
wrote them. Whatever cannot be stored or restored raises `Mismatch`.

Other packages import only the names in `__all__`, `declarations`, `failures`, and `annotated`, which also converts
their moves and messages.

There are two codecs. Without `state_types`, `AnnotatedCodec` follows the state's type annotation, and stores a
tree of plain data. With them, even if the list is empty, `GraphCodec` stores the game's own objects, with their
identities and cycles. The rest of this comment is about the second.

# Storing

Pickle would do most of this job, but it lets the bytes name any function, and ours come from other players. So a
codec first builds a `Catalog` of the classes and constants that the game has listed, and bytes can only select
from that. Each class gets a `Kind`, which reads and sets attributes without running the class's code. Contents
that are not attributes, such as a list's items, go through a `TypeCodec`.

The writer walks the world breadth-first, and emits one row of values for each object (`format.py`). A row starts
with the code of its form, which is its class and the names of its attributes. Three things get no ordinary row:

- A constant, such as an enum member or `CARDS[3]`, is stored by name, so that `is` still works after loading.
- The value of a `transient` attribute, such as an image, is left out.
- A `static` part, such as a map, goes into a separate section, which is encoded again only after it has changed.

The writer reuses the previous encoding's codes (`Numbering`), so a small change to the world changes few bytes,
and the caller can send a delta. It stops once the world cannot fit. A slower walk explains any other problem.

# Restoring

The reader looks up each form in the catalog, creates the objects empty, and links them. It fills sets and dicts
last, because hashing a key can need complete objects. Finally, it rebuilds the transient attributes.

The reading program may differ from the writing one. A codec's shape is a digest of its classes, constants and
variable names, but not of their code. If the shapes differ, attributes are matched by name, and a `Resolver` finds
the constants. A new host first calls `migrate` for an earlier version or `restore` for another shape, and then
`capture`. A `WorkingCopy` and a `LiveWorld` thus see only bytes of their own shape.

# Invariants

1. The bytes are the world. Objects are only a cache of them, and a new host has nothing else. A `WorkingCopy`
   relies on this to undo a failed call:

                       restore the bytes              a call begins
           no objects -------------------> ready ------------------------> changing
               ^                             ^                              |    |
               |                             +--- the result is encoded ----+    |
               +------------------ the call or the encoding raises --------------+

2. What is written can be read. Otherwise, one move would end the game at the next host migration. If the writer
   cannot be sure, as with an adapter or a custom `__hash__`, the host first loads the parts that are in doubt.

3. Bytes are untrusted. Reading them imports nothing, and has limits on size, depth and time. Of the game's code,
   it runs only adapters and the keys' `__hash__` and `__eq__`. Afterward, `rebuild` functions and the setters of
   their attributes run without a time limit.

4. Released bytes keep their meaning. That covers `format.py`, the name and items of each `TypeCodec`, and the
   record of constants. If an edit makes a save ambiguous, it is refused and left unchanged.

5. One reader's changes to its objects never reach another; `static/cache.py` explains when two can share some.
   Constants belong to the whole process, so `constants/guard.py` fails a call that changes one in the world.

6. State outside the world is reported. A counter on a class works until the host changes, so nothing would fail
   while the author is watching. The checks look for such state. They never change what is stored.

# Where things are

Each part imports only those above it:

    failures.py          distinguishes a failure of the game's code from Ctrl+C and cancellation
    annotated/           converts values to plain data by their annotations
    notices.py           issues each warning once
    declarations.py      adapter, transient, stored, static and room_clock, which authors put in `state_types`
    format.py            the stored format of a graph, and its limits
    catalog/             what a game can store, and how to look inside its objects
    model.py             Model, World and SavedWorld
    constants/           keeps a stored name pointing to the same constant
    graph/               the writer and the reader
    advice/              explains why a world cannot be stored
    environment/         the game's globals and clocks; all patching of its code is here
    static/              avoids encoding and decoding the parts that have not changed
    codec.py             WorldCodec
    annotated_codec.py   its implementation without `state_types`
    graph_codec.py       its implementation with them, and new_codec
    opaque_codec.py      holds the worlds of a server script, which has its own codec in another process
    observer.py          the points at which checks attach
    trials.py            shows that what has been written can be read
    working_copy.py      WorkingCopy
    live_world.py        LiveWorld
    checks/              the observers; nothing above imports them

To store another type, add a `TypeCodec` as `catalog/__init__.py` describes. To warn of another mistake, see
`checks/__init__.py`. For another way of storing a whole world, see `codec.py`.
"""

from failover.util.lazy_imports import defer_imports as _defer_imports

if not _defer_imports(globals()):
    from failover.worlds.annotated_codec import SharingWarnings
    from failover.worlds.catalog.catalog import is_entry
    from failover.worlds.catalog.libraries import PACKED_DISTRIBUTIONS, describe_packed, is_installed
    from failover.worlds.catalog.type_codecs import value_codec
    from failover.worlds.checks.observers import new_observer
    from failover.worlds.codec import WorldCodec
    from failover.worlds.environment.clocks import show_clock, using_clock
    from failover.worlds.environment.variable_lock import VARIABLE_LOCK
    from failover.worlds.format import FORMS_MAX, STATE_MAX, Unreadable
    from failover.worlds.graph_codec import new_codec
    from failover.worlds.live_world import LiveWorld
    from failover.worlds.model import Loss, Model, OnDrop, SavedWorld, World
    from failover.worlds.observer import Observer
    from failover.worlds.opaque_codec import NO_WORLD, OpaqueCodec, seal, unseal_untrusted
    from failover.worlds.static.cache import ReaderCaches, StaticCache
    from failover.worlds.working_copy import WorkingCopy, new_working_copy

__all__ = [
    "FORMS_MAX",
    "NO_WORLD",
    "PACKED_DISTRIBUTIONS",
    "STATE_MAX",
    "VARIABLE_LOCK",
    "LiveWorld",
    "Loss",
    "Model",
    "Observer",
    "OnDrop",
    "OpaqueCodec",
    "ReaderCaches",
    "SavedWorld",
    "SharingWarnings",
    "StaticCache",
    "Unreadable",
    "WorkingCopy",
    "World",
    "WorldCodec",
    "describe_packed",
    "is_entry",
    "is_installed",
    "new_codec",
    "new_observer",
    "new_working_copy",
    "seal",
    "show_clock",
    "unseal_untrusted",
    "using_clock",
    "value_codec",
]
