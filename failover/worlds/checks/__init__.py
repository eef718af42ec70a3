"""Observers that report state which the next host would lack, each with the entry that fixes it.

The checks cost more than a running game can spare, so there are three sets of them, all in `observers.py`:

    BasicChecks     in ordinary play             the first three below; they log warnings
    SampledChecks   under `failover try`         all checks, on some of the calls or saves; they log warnings
    StrictChecks    in LocalRoom and simulate    all checks, on every call; a certain loss is an error

    skipped.py         the variables that `stored(module)` leaves out
    pickling.py        a `__getstate__` that would change what is stored
    shared_memory.py   objects that share their storage
    game_code.py       finds out which of the game's functions have run, and which variables they use
    globals_watch.py   changes to globals and class attributes
    clock_watch.py     readings of the system's clock
    audit.py           what adapters and transients hide
    differences.py     uppercase globals that differ between the players of `failover try`
    observers.py       decides when each check runs

A new check gets a module here, and reports through `Notices`. If it only inspects the encoded objects, call it
from `_WorldChecks.inspect`, which both of the larger sets use. It must change nothing, and may raise only for a
certain mistake in a test. `Written.all_objects` lacks numbers, strings and unchanged static parts;
`values_in_untrusted` returns all stored values. A game without `state_types` gets the checks of globals and
clocks, in the larger sets.
"""
