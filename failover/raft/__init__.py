"""Raft consensus with leases, as a pure state machine: no clock, randomness, disk or network of its own.

Code outside this package calls `core.Core`, and may use the value types in these modules:

    core.py            the state machine: takes inputs and returns one `Effects` value
    effects.py         the actions that the core asks its caller to perform
    status.py          immutable descriptions of the core's state
    messages.py        log entries, and the messages between members
    membership.py      voters, learners and witnesses (quorum.py has the arithmetic)
    connectivity.py    which members reach each other, and how many failures the voters survive
    timing.py          configurable timeouts and limits

The remaining modules are private:

    member_state.py    the term, vote and log, which all roles share
    follower.py        appends the leader's entries, and answers heartbeats with a promise not to vote
    candidate.py       decides when to campaign; election.py counts one round of votes
    leader.py          heartbeats, membership changes and leadership transfer
    replication.py     what the leader sends next, and what is committed; progress.py tracks one follower
    lease.py           the leader's lease, which ensures that there are never two hosts at once
    survivor.py        when one of two voters may continue alone, because the other has crashed
    reads.py           linearizable reads that do not rely on clocks
    log.py             the log in memory; disk_progress.py and apply_progress.py track what is durable and applied
    estimators.py      round-trip time and decaying maximum
    policy/            advice on which members should vote and host, and on timeouts; never affects safety
"""
