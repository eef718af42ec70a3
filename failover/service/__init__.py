"""A service on a few machines: the state that its programs share, over HTTP on every member.

General layout:

- `cluster_file` is what all machines have in common. `machine` runs one of them: its member, HTTP, and with
  `command_runner` a command, on the one that hosts. `command_guard` is a process that ends the command in time,
  whatever happens to the rest; `checks` tell whether it is well.
- `state` is one state machine with a dictionary and a queue, made of `failover.machines`; `lending` gives items of
  the queue to clients that are no members, and `answered_keys` has writes that are sent again happen once.
- `http/` shows a member over HTTP (`serve_http`), and all members on one page (`serve_monitor`). `page/` has what
  a browser gets, and `log_stream` what it is told of the library's log.

Needs the extra `service`: `pip install 'failover[service]'`. docs/reference/http.md has all that can be asked.
"""

from __future__ import annotations

from failover.service.http.monitor import serve_monitor
from failover.service.http.server import serve_http
from failover.service.state import ServiceMachine, ServicePicture, dictionary_of, queue_of

__all__ = ["ServiceMachine", "ServicePicture", "dictionary_of", "queue_of", "serve_http", "serve_monitor"]
