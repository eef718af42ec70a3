"""A player whose game has a server script. Usage: OPTIONS, a JSON object for `share_hosting`.

It has no client, so a test connects to the address that it prints. It also prints each event and each new prompt,
and reads these commands: `status`, `kick NAME`, `hand_over NAME`, `choose NAME`, `restart`, `leave`,
`wait SECONDS`, `lag SECONDS` and `limit BYTES_PER_S`.

The option `has_lobby` gives a new game the lobby of `launch`.
"""

import json
import sys
import threading

from failover import FailoverError
from failover.hosting import share_hosting
from failover.hosting.carrier import tunnel


def report(kind, value):
    sys.stdout.write(f"{kind}: {value}\n")  # one call, because the server shares this stream
    sys.stdout.flush()


def follow(hosting):
    shown = None
    while not hosting.is_closed:
        for event in hosting.poll(timeout=0.05):
            report(type(event).__name__, event)
            if getattr(event, "cause", "") == "ended":
                report("cause", "ended")
        shown = hosting.prompt  # another thread can change it between two readings
        prompt = shown and shown.text
        if prompt != shown:
            shown = prompt
            report("prompt", prompt)


def obey(hosting):
    for line in sys.stdin:
        command, _, argument = line.strip().partition(" ")
        if command == "status":
            prompt = hosting.prompt
            status = {
                "code": hosting.ticket,
                "host": hosting.host_name,
                "id": hosting.player_id,
                "port": hosting.address[1],
                "next_host": hosting.next_host_name,
                "has_votes": hosting._room.survives_crash,
                "is_closed": hosting.is_closed,
                "prompt": prompt and prompt.text,
                "choices": [each.name for each in prompt.choices] if prompt else [],
                "survives_crash": hosting.survives_crash,
                "failures_survived": hosting.failures_survived,
            }
            report("status", json.dumps(status))
        elif command == "wait":
            from failover.hosting.player import supervisor, waits  # a released library runs this program too

            supervisor.WAIT_S = waits.WAIT_S = float(argument)
        elif command == "lag":
            from failover.hosting import ending

            ending.LAGGING_S = float(argument)
        elif command == "limit":
            tunnel.DIRECT_BYTES_PER_S = float(argument)
        elif command == "restart":
            hosting.restart_server()
        elif command == "kick":
            hosting.kick(argument).add_done_callback(lambda reply: report("kick done", reply.exception()))
        elif command == "leave":
            hosting.leave()
        elif command == "choose":
            hosting.prompt.find(argument).choose()
        else:
            getattr(hosting, command)(argument)


def main():
    options = json.loads(sys.argv[1])
    if options.pop("has_lobby", False):
        from failover.hosting.player.setup import Launch

        options["_launch"] = Launch(has_lobby=True, shares_terminal=False)
    try:
        with share_hosting("org.example.script", **options) as hosting:
            threading.Thread(target=follow, args=[hosting], daemon=True).start()
            obey(hosting)
    except FailoverError as error:
        sys.exit(f"{type(error).__name__}: {error}")


if __name__ == "__main__":
    main()
