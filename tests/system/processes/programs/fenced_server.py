"""Runs the manual's recipe for a dictionary. Each line is `load` or a move, and optionally where to freeze."""

import runpy
import signal
import sys

from failover import NotHost, OutcomeUnknown
from failover.machines import start_dictionary


class Freezing:
    """A dictionary that stops the process just before one call, such as `get:world` or `transact`."""

    def __init__(self, shared, point):
        self.member = shared.member
        self._shared = shared
        self._point = point

    def __getattr__(self, name):
        def call(key, *arguments):
            if self._point in (name, f"{name}:{key}"):
                self._point = ""
                signal.raise_signal(signal.SIGSTOP)
            return getattr(self._shared, name)(key, *arguments)

        return call


def main(recipe_path, storage, ticket=None):
    recipe = runpy.run_path(recipe_path)
    with start_dictionary(storage=storage, ticket=ticket, create=not ticket, bind="127.0.0.1") as shared:
        if not ticket:
            print("Ticket:", shared.member.invite(uses=2).result())
        for line in sys.stdin:
            command, _, point = line.strip().partition(" ")
            try:
                if command == "load":
                    token, world = recipe["load"](Freezing(shared, point))
                else:
                    world = [*(world or []), command]
                    recipe["save"](Freezing(shared, point), token, world)
                print("Result:", *(world or ["empty"]))
            except NotHost, OutcomeUnknown:
                print("Result: failed")


main(*sys.argv[1:])
