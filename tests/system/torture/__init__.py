"""The torture test: injects random faults into real processes, each with its own network namespace.

The processes run the modules in `programs/`, and the others are in `support/`. These test the low-level API:

- `runner` drives one run.
- `fault_schedule` generates the fault schedule from a seed.
- `testbed` provides the namespaces and disks, and `seats` manages the member processes.
- `worker` runs one member, whose `clients` operate on the state machine in `registers`.
- `clocks` gives each worker a drifting clock, and `records` writes its records to disk.
- `histories` merges those records, and `checks` verifies them.
- `planted` contains injected bugs that the checks must detect.

These test rooms, `share_hosting` and server scripts:

- `evening` drives one run, and `people` manages the processes.
- `player` and `phone.js` play the game in `mine`, through `room_game`, `hosted_game`, `script_game` or
  `launched_game`.
- `evening_checks` verifies their records, and `evening_bugs` contains the bugs that it must detect.
- `rematch_evening` adds lobbies and rematches to the run of a script. `intermissions` makes the players' choices
  between two matches, and `match_checks` verifies the matches.
- `questions` compares the prompts with the faults.

The test cannot lose unsynchronized writes, because SIGKILL leaves the kernel's page cache intact. Nor does it
cover bugs that appear only after a long uptime.
"""
