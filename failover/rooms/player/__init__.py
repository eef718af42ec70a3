"""What runs for the player on every computer, including the host.

`Link` holds the parts together, and `Room` is their public face.

    transitions.py    the events between two states
    frame.py          what a player reads from a room
    notifier.py       queues events, and wakes waiting tasks and threads
    printer.py        prints the pauses and splits that the program does not read
    requests.py       sends one command to the host
    outbox.py         sends the player's calls in order
    pacing.py         evens out the arrival of a loop's states
    lag.py            reports a link that is too slow for a loop
    fit.py            checks that this program's rules can read each state
    drops.py          notices that a host has dropped values which this computer still stores
    publisher.py      publishes the latest state to other threads
    live.py           exchanges the players' live values
    connectivity.py   pauses, splits and host migrations
    invitation.py     the room's code, ticket and listing
    crash_warning.py  warns that the loss of one computer would pause the game
    guest_url.py      the address for phones
    seat_requests.py  the phones that are waiting for an owner's approval
    link.py           connects these parts to the current member
    figures.py        measures the tick rate and the traffic, for `failover try`
    kicking.py        removes another computer
    computers.py      lists the computers, with their fitness and ping
    handover.py       hands the host role to a named player
"""
