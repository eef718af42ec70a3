"""Starts a member by creating a cluster, joining one, resuming from storage or rejoining.

Bootstrap runs before the Raft core and the main loop exist. Its inputs are the arguments of `open_member` and the
contents of the storage. Its result is a `StartupState`, which holds the member's identity, the cluster's secrets
and the addresses of the other members.

The storage takes precedence over the arguments, so a program can pass the same arguments on every start:

    storage has     arguments    what happens                                          module
    a cluster       any          resume, without waiting for the network               startup
    a cluster       new ticket   fetch the current secrets, then resume                join_client
    a rejoin plan   any          join the other generation, then discard the old log   rejoin
    "fall back"     any          continue alone from the log before the last rejoin    fallback
    no cluster      ticket       ask the ticket's contacts for admission               join_client
    no cluster      create=True  create a cluster with this member as its only voter   startup
    no cluster      group        create a cluster together, or obtain a ticket         group_contact
    no cluster      none         raise `StorageMissing`                                startup

A *rejoin plan* is a stored decision to move this member to another branch of the cluster's history. Such a
branch is called a *generation*.

In the table, the storage "has a cluster" if it holds the metadata record `NOTE_CLUSTER`. A member that creates or
joins a cluster stores its identity first, and `NOTE_CLUSTER` afterward. If the member crashes between the two
writes, its next attempt reuses the stored member id. The host admits each id only once, so the retry does not add
a second member. A member of a `Group` cannot retry in this way. After an interrupted attempt, it must start again
with empty storage.

When a joiner is admitted, it receives only the cluster's secrets and the members' addresses. The log or a snapshot
arrives later through ordinary Raft replication. `Node` waits for that data before it lets the application run.

A `Group` is a static list of computers with a shared secret. The computers first find each other (`group`,
`group_contact`). They then choose one computer to define the new cluster (`group_start`), and all write the same
first log entries (`static_bootstrap`).

Two checks apply in every case. `argument_checks` rejects invalid arguments before anything is changed, and
`storage_copies` rejects storage that was copied or restored from a backup.
"""
