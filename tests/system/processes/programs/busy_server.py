"""Usage: busy_server.py NAME FITNESS [TICKET]. Saves in every frame, and hands over to each name on its input."""

import sys
import threading
import time

from failover import BecomeHost, StopHost
from failover.hosting import share_hosting


def read_names(hosting):
    for line in sys.stdin:
        hosting.hand_over(line)


def describe(hosting):
    scores = [f"{each.name}={each.fitness}" for each in hosting.computers if each.ping_ms is not None]
    return f"host {hosting.host_name}, next {hosting.next_host_name}, {' '.join(scores)}"


def main(name, score, ticket=None):
    with share_hosting("org.example.busy", name=name, code=ticket, fitness=lambda: int(score)) as hosting:
        print("ticket", hosting.ticket, flush=True)
        threading.Thread(target=read_names, args=[hosting], daemon=True).start()
        epoch = shown = None
        while True:
            for event in hosting.poll():
                print(event, flush=True)
                if isinstance(event, BecomeHost):
                    epoch = event.epoch
                    hosting.load()
                elif isinstance(event, StopHost):
                    epoch = None
            if epoch:
                hosting.save(time.time(), epoch).done()  # checking the reply sends the save at once
            if (status := describe(hosting)) != shown:
                shown = status
                print(status, flush=True)
            time.sleep(1 / 60)


if __name__ == "__main__":
    main(*sys.argv[1:])
