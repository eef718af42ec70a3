"""Keeps a stored name pointing to the same constant.

A world holds only the name of a constant, and each computer supplies its own object. That goes wrong in two ways.
The rules may change the object, which the next host would not see; `guard.py` fails such a call. Or the reader's
name may mean something else, as `CARDS[3]` does after a card was inserted; the other modules deal with that.

    fingerprints.py   hashes the contents of a constant
    tables.py         follows the entries of a list through an edit
    identities.py     records which constants a world's names stand for, and finds them again
    guard.py          notices and undoes the rules' changes to constants
"""
