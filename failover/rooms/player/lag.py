"""Reports to a player that their connection cannot keep up with the game's changes."""

import math
from typing import NoReturn

import trio

from failover import Member
from failover.node.member_internals import POLL_S, MemberInternals
from failover.rooms.events import EventsMissed
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView
from failover.rooms.stream.receiver import SLOW_S, StateReceiver

SILENT_S = 0.6
OUTAGE_S = 2.0
"""A longer silence from the host is an outage, which `RECOVERY_S` follows."""
RECOVERY_S = 3.0
"""After an outage, a computer can receive before it can send. ARP tries once a second, and fails after three."""
STEADY_S = 2.0
"""A snapshot that arrives sooner than this after an outage or a failing disk is no sign of a slow link."""
BEHIND_S = 2.0
"""A large snapshot takes a while, so a member that lacks committed entries for this long is reported before it."""
REPEAT_AFTER_S = 30.0
IDLE_S = 2.0
"""After this long with a complete log and no change, polling stops until the next change."""


async def report_lag(member: Member[RoomView], notifier: Notifier, stream: StateReceiver) -> NoReturn:
    """Emit an event whenever this member begins to skip states, although it is in contact with the host."""
    internals = MemberInternals(member)
    snapshots = internals.snapshots_received
    polled_at = disturbed_at = complete_at = trio.current_time()
    lagged_at = -math.inf
    outage_at = -math.inf
    disk_stalled_at = -math.inf
    changes = internals.changed.count
    busy_at = polled_at
    while True:
        if polled_at - busy_at >= IDLE_S and changes == internals.changed.count:
            await internals.changed.wait()  # the gap then counts as a disturbance
        await internals.polled.wait()
        now = trio.current_time()
        log = internals.log_status()
        was_frozen = now - polled_at > POLL_S + SILENT_S
        silent_s = internals.host_silent_s()
        if silent_s > OUTAGE_S:
            outage_at = now
        if was_frozen or silent_s > SILENT_S or now - outage_at < RECOVERY_S or internals.is_disk_stalled:
            disturbed_at = complete_at = now
        if log.last_index >= log.leader_commit_index:
            complete_at = now
        has_skipped = internals.snapshots_received > snapshots and now - disturbed_at >= STEADY_S
        if internals.is_disk_stalled:
            disk_stalled_at = now
        # The host also withholds the stream from a member whose log is behind because of its disk.
        is_stream_slow = stream.slow_at >= max(polled_at, disk_stalled_at + SLOW_S)
        if has_skipped or now - complete_at >= BEHIND_S or is_stream_slow:
            if now - lagged_at >= REPEAT_AFTER_S:
                notifier.notify(EventsMissed(is_link_slow=True))
            lagged_at = now
        if complete_at < now or is_stream_slow or changes != internals.changed.count:
            busy_at = now
        changes = internals.changed.count
        snapshots = internals.snapshots_received
        polled_at = now
