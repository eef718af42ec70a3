"""The torture test: injects random faults into five real members, each with its own network namespace and disk.

The modules are in `support/`, except for `programs/worker.py`:

- `runner` drives one run.
- `fault_schedule` generates the fault schedule from a seed.
- `testbed` provides the namespaces and disks, and `seats` manages the member processes.
- `worker` runs one member, whose `clients` operate on the state machine in `registers`.
- `clocks` gives each worker a drifting clock, and `records` writes its records to disk.
- `histories` merges those records, and `checks` verifies them.
- `planted` contains injected bugs that the checks must detect.

The test does not cover power loss, because SIGKILL leaves the kernel's page cache intact. Nor does it cover bugs
that appear only after a long uptime.
"""
