"""Heuristics that advise the consensus code: ranking, voter selection, successor choice and adaptive timeouts.

Policy may affect availability, but never safety. It cannot send a message, append an entry, or change a term, vote
or promise. It only returns advice, which the roles check like any request from outside. Bad advice can therefore
leave the cluster with a poor host or with none, but it cannot lose an entry or produce two hosts.

    ranking.py            orders the members by fitness to host
    voter_selection.py    decides which members should vote
    leader_policy.py      applies both for one leader, and chooses its successor
    promise_length.py     adapts the election timeout to the network
    backoff.py            what a member remembers of its failures as leader
"""
