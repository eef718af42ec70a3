"""Drives a player whose program evaluates each line of its input, and prints the result after "= "."""

from tests.support.waiting import wait_for


class Player:
    def __init__(self, terminals, *arguments):
        self._program = terminals.start(*arguments)
        self.greeting = self._read()

    def ask(self, expression):
        self._program.type(expression)
        return self._read()

    def until(self, expression):
        wait_for(lambda: self.ask(f"bool({expression})") == "True", expression)

    def ticket(self):
        self.until("room.ticket")
        return self.ask("room.ticket")

    def close(self):
        assert self._program.finish() == 0

    def _read(self):
        return self._program.next_line("^= (.*)")[1]
