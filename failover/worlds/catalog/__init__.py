"""What a game can store, and how to look inside its objects without running their code.

    classes.py       inspects Python classes
    type_codecs.py   TypeCodec, and those of the built-in containers
    foreign.py       type codecs for the standard library and pygame
    arrays.py        type codecs for NumPy
    libraries.py     recognizes the objects of pygame, pyglet, pymunk and other libraries
    kinds.py         how the instances of one class are stored
    keys.py          which keys of dicts and sets are safe to hash
    handles.py       stores loggers and locks
    modules.py       finds the game's modules, listed or not
    catalog.py       the classes and constants that a game has listed
    snapshots.py     copies and compares objects outside the world
    namespaces.py    lists the variables of a module or a class

A codec for another library's type goes in `foreign.py`, and usually takes one call of `value_codec`. Add it to
`_OPTIONAL`, so that the library is never imported for its sake. Its `make` receives untrusted values, and its name
and items become part of the stored format. Earlier releases refuse a world that holds the new type.

Such a codec also renames its type, so a save that holds the type through a game's own adapter would no longer
load. If released games may have such an adapter, add the codec to `handles.py` instead, where it is a fallback.
A type that only some supported Pythons have must not change the digest either; see `Catalog.unhashed`.
"""
