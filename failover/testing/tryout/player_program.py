"""The program of each player of `run_script`. Its argument is a file with the arguments of `share_hosting`.

It publishes its `Status` in the shared folder, and reads one call per line, such as "choose again" or "kick Ben".
"""

import json
import pickle
import sys
import threading
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

from failover import FailoverError, HostChanged, hosting
from failover.hosting.player.handle import ScriptHosting
from failover.net.sockets import network_cut
from failover.rooms.tryout_folder import own_tryout

POLL_S = 0.02


@dataclass(frozen=True)
class Status:
    """What a player sees. Most fields are the properties of `Hosting`, and the defaults mean "not yet"."""

    player_id: str = field(default="", repr=False)
    port: int = field(default=0, repr=False)
    prompt: str = ""
    choices: list[str] = field(default_factory=list)
    connected: list[str] = field(default_factory=list)
    host: str = ""
    """The host's name, if its server can be reached, or if the player is between two matches and needs none."""
    survives_crash: bool = False
    failures_survived: int = 0
    is_cut_off: bool = False
    is_closed: bool = False
    errors: list[str] = field(default_factory=list, repr=False)
    """Why each finished call was rejected, or "" for one that succeeded."""


def _run_calls(game: ScriptHosting, errors: list[str]) -> None:
    for line in sys.stdin:
        method, argument = line.split()
        try:
            if method == "kick":
                game.kick(argument).result()
            elif (prompt := game.prompt) and (choice := prompt.find(argument)):
                choice.choose().result()
            else:
                raise FailoverError("the choice is no longer offered")
        except FailoverError as error:
            errors.append(str(error))
        else:
            errors.append("")


def _publish(game: ScriptHosting, errors: list[str]) -> None:
    me = own_tryout()
    reached = ""
    while True:
        finished = errors.copy()  # first, so that the rest of the status is newer than these calls
        for event in game.poll():
            print(event)  # noqa: T201
            if isinstance(event, HostChanged):
                reached = event.name
        if game.intermission:
            reached = ""
        prompt = game.prompt
        has_server = reached == game.host_name and not (prompt and prompt.is_urgent)
        status = Status(
            player_id=game.player_id,
            port=game.address[1],
            prompt=prompt.text if prompt else "",
            choices=[each.name for each in prompt.choices] if prompt else [],
            connected=[each.name for each in game.computers if each.is_connected],
            host=game.host_name if has_server or game.intermission else "",
            survives_crash=game.survives_crash,
            failures_survived=game.failures_survived,
            is_cut_off=network_cut.is_set(),
            is_closed=game.is_closed,
            errors=finished,
        )
        if (text := json.dumps(asdict(status))) != me.read("status"):
            me.write("status", text)
        time.sleep(POLL_S)


def main() -> None:
    """Stay in the game until this process is killed."""
    options = pickle.loads(Path(sys.argv[1]).read_bytes())  # noqa: S301 - the test has written the file
    with hosting.share_hosting("failover.testing", **options) as game:
        assert isinstance(game, ScriptHosting)
        errors: list[str] = []
        threading.Thread(target=_run_calls, args=[game, errors], daemon=True).start()
        _publish(game, errors)


if __name__ == "__main__":
    main()
