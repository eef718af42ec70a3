"""Heuristics that advise the consensus code: ranking, voter selection, successor choice and adaptive timeouts.

The code in this package may affect availability, but never safety. It cannot send a message, append an entry, or
change a term, a vote or a promise not to vote. It only returns advice, which the consensus code validates like any
outside request. Bad advice can leave the cluster with a poor host or with no host. It cannot lose an entry or
produce two hosts.

    ranking.py            orders the members by fitness to host
    voter_selection.py    decides which members should vote
    leader_policy.py      runs the ranking and the voter selection for a leader, and chooses its successor
    promise_length.py     adapts the election timeout to the network
    backoff.py            timeouts that grow after a member has failed as leader
"""
