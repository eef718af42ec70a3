"""Opens a member: creates or joins a cluster, resumes from storage, or rejoins after a history fork.

Bootstrap runs before the Raft core and the main loop exist. It turns the arguments of `open_member` and the
contents of the storage into a `StartupState`, which holds an identity, the cluster's secrets and the addresses of
the other members. The storage decides which path is taken, so a program can pass the same arguments on every
start:

    storage has     arguments    what happens                                          module
    a cluster       any          resume, without waiting for the network               startup
    a cluster       new ticket   fetch the current secrets, then resume                join_client
    a rejoin plan   any          join the other generation, then discard the old log   rejoin
    no cluster      ticket       ask the ticket's contacts for admission               join_client
    no cluster      create=True  write a first log entry with this member as voter     startup
    no cluster      group        create a cluster together, or obtain a ticket         group_contact
    no cluster      none         raise `StorageMissing`                                startup

The storage has a cluster once it holds the metadata record `NOTE_CLUSTER`. Creating and joining both write the
identity first and that record afterward. An attempt that crashes in between can therefore be repeated with the
same member id, and the host admits an id only once. A `Group` is the exception: an interrupted attempt needs a new
storage.

Admission gives a joiner only the secrets and addresses. The log or a snapshot arrives later through ordinary Raft
replication, and `Node` waits for it before the application runs.

A `Group` is a static list of computers with a shared secret. Its computers find each other (`group`,
`group_contact`), pick one of them to draft the cluster (`group_start`), and all write the same first log entries
(`static_bootstrap`).

Two checks guard all paths: `argument_checks` rejects invalid arguments before anything is changed, and
`storage_copies` rejects any storage that was copied or restored from a backup.
"""
