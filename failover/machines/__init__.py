"""Built-in state machines: a replicated dictionary, a message queue and a base class for small states.

An application uses the dictionary or the queue through a handle. A handle is a thin wrapper around a member, whose
replicated state holds all the shared data. Trio programs get a handle from `open_dictionary` or `open_queue`.
Programs with their own main loop use the synchronous context managers `start_dictionary` and `start_queue`.

Layout:

- `dictionary`, `queue`, `dictionary_thread` and `queue_thread` define the handles.
- `dictionary_machine` and `queue_machine` (with `queue_state` and `queue_snapshot`) are the state machines. They
  store keys and values as byte strings of limited size. Every member validates every command in `apply`, so
  validation does not depend on which member is the host.
- `rules` is for a state that is a small dictionary. A subclass implements only a move handler.
- `service/` combines the dictionary and the queue into the state machine of the service and the sidecar.
- `tree` is the immutable sorted map that both state machines are built on.
- `coding` has the codecs and the command parser, and `chunks` splits snapshots into chunks.
- `changes` notifies the handles when the state changes.

These modules use the library through its public API, like any application. See
docs/low-level/built-in-state-machines.md for examples.
"""

from failover.machines.changes import Full, NotHeld
from failover.machines.coding import PLAIN, RAW, TEXT, Codec
from failover.machines.dictionary import Dictionary, Draft, Watch, open_dictionary
from failover.machines.dictionary_machine import ABSENT, Absent, Change, DictionaryMachine, DictionaryView
from failover.machines.dictionary_thread import DictionaryThread, start_dictionary
from failover.machines.queue import Item, Queue, open_queue, use_queue
from failover.machines.queue_machine import QueueMachine
from failover.machines.queue_state import QueueView
from failover.machines.queue_thread import QueueThread, start_queue
from failover.machines.rules import Rules

__all__ = [
    "ABSENT",
    "PLAIN",
    "RAW",
    "TEXT",
    "Absent",
    "Change",
    "Codec",
    "Dictionary",
    "DictionaryMachine",
    "DictionaryThread",
    "DictionaryView",
    "Draft",
    "Full",
    "Item",
    "NotHeld",
    "Queue",
    "QueueMachine",
    "QueueThread",
    "QueueView",
    "Rules",
    "Watch",
    "open_dictionary",
    "open_queue",
    "start_dictionary",
    "start_queue",
    "use_queue",
]
