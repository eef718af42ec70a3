"""Finds out why nothing is being committed, and decides when to continue without the missing members.

`outage_watch` gathers the facts, including those of `stall_watch` about disks and links, and `countdown` decides.
`continuation` then lets the connected member with the newest log fork. All of this is policy: a wrong decision
splits the game, but loses no move.
"""
