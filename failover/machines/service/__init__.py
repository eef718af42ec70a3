"""`ServiceMachine`, the state machine behind the HTTP API. Applications import it from `failover.service`.

- `state` combines a dictionary and a queue into one state machine.
- `receipts` lets HTTP clients consume items from the queue.
- `idempotency_cache` deduplicates retried writes.
"""
