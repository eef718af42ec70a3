"""The reassembly and the rate control of streamed ticks, on modeled links and without members."""

import heapq
import itertools
import random
from collections import deque

import pytest

from failover.net.diagnostics.faulty_link import AccessLink
from failover.net.link_profiles import find_profile
from failover.rooms.protocol.delta import diff_aligned, patch_untrusted
from failover.rooms.stream import bases
from failover.rooms.stream.bandwidth import Bandwidth
from failover.rooms.stream.bases import Bases
from failover.rooms.stream.flow import Flow
from failover.rooms.stream.messages import (
    HEADERS_SIZE,
    KEEP,
    RATE_MAX,
    Fragment,
    parse_fragment_untrusted,
    split_delta,
)
from failover.rooms.stream.receiver import Assembler, Reporter
from tests.support.video import video_queue_s

PARTS = split_delta(0, [bytes(2700)])


class Path:
    """Streams 1.5 Mbit/s to one receiver. A hop maps a time and a size to a later time, or to None for a loss."""

    def __init__(self, down, up=(lambda now, size: now + 0.01,)):
        self.down = down
        self.up = up
        self.flow = Flow(0.0, 0.0)
        self.reporter = Reporter(Bases(), 0.0)
        self.reports = 0
        self._number = 0
        self._order = itertools.count()
        self._in_flight = []

    def run(self, seconds):
        """Return the share of the ticks that are sent."""
        sent = 0
        for _ in range(60 * seconds):
            self._number += 1
            now = self._number / 60
            self._deliver(now)
            is_ready = self.flow.is_ready(2, now)
            sent += is_ready
            if is_ready or self.flow.needs_probe(now):
                for each in self.flow.pack(self._number, PARTS * is_ready, self.flow.base_flag(now), now):
                    self._put(now, self.down, parse_fragment_untrusted(each))
        return sent / (60 * seconds)

    def _put(self, at, hops, message):
        if at is not None:
            heapq.heappush(self._in_flight, (at, next(self._order), hops, message))

    def _deliver(self, now):
        while self._in_flight and self._in_flight[0][0] <= now:
            at, _, hops, message = heapq.heappop(self._in_flight)
            if hops:
                self._put(hops[0](at, getattr(message, "wire_size", 0)), hops[1:], message)
            elif not isinstance(message, Fragment):
                self.flow.on_report(message, at)
            elif report := self.reporter.answer(message, at):
                self.reports += 1
                self._put(at, self.up, report)


class Bottleneck:
    def __init__(self, mbit, queue_s):
        self.mbit = mbit
        self.waits_s = []
        self._queue_s = queue_s
        self._free_at = 0.0

    def __call__(self, now, size):
        self.waits_s.append(self._free_at - now)
        if self._free_at - now > self._queue_s:
            return None
        self._free_at = max(now, self._free_at) + 8 * size / (self.mbit * 1e6)
        return self._free_at


def between(profile, seed):
    host, player = (AccessLink(find_profile(profile), f"{seed} {end}", 0.0) for end in range(2))
    down = [lambda now, _: host.cross("sent", now), lambda now, _: player.cross("received", now)]
    up = [lambda now, _: player.cross("sent", now), lambda now, _: host.cross("received", now)]
    return Path(down, up)


@pytest.mark.slow
@pytest.mark.parametrize("profile", ["hotspot", "crowded", "mac", "scanning", "intercontinental"])
def test_the_loss_jitter_and_stalls_of_wifi_do_not_reduce_the_rate(profile):
    path = between(profile, seed=1)
    path.run(2)
    assert path.run(120) > 0.99
    assert path.reporter.slow_at < 0


def test_a_link_that_keeps_up_reports_every_sixth_state():
    path = between("hotspot", seed=1)
    path.run(20)
    assert path.reports < 220


def test_random_loss_and_reordering_do_not_reduce_the_rate():
    rng = random.Random(1)
    path = Path([lambda now, _: None if rng.random() < 0.05 else now + rng.uniform(0, 0.1)])
    path.run(2)
    assert path.run(60) > 0.98


@pytest.mark.parametrize("mbit", [0.3, 0.6, 1.2])
def test_a_deep_buffer_stays_short_and_the_rate_recovers_with_the_link(mbit):
    router = Bottleneck(mbit, queue_s=10)
    path = Path([router])
    assert path.run(60) > 0.8 * mbit / 1.5
    assert max(router.waits_s) < 0.4
    assert max(router.waits_s[200:]) < 0.2
    assert (path.reporter.slow_at > 0) == (mbit == 0.3)
    router.mbit = 100
    path.run(5)
    assert path.run(2) == 1


def test_a_short_buffer_drops_little():
    router = Bottleneck(0.7, queue_s=0.035)
    assert Path([router]).run(60) > 0.3
    assert sum(each > 0.035 for each in router.waits_s) < 0.15 * len(router.waits_s)


def test_a_longer_path_is_not_mistaken_for_a_queue_for_long():
    path = Path([lambda now, _: now + (0.01 if now < 2 else 0.2)])
    path.run(4)
    assert path.run(5) == 1


def test_a_stream_keeps_its_share_beside_a_video():
    path = Path([lambda now, _: now + 0.01 + video_queue_s(now)])
    assert path.run(20) > 0.75
    assert path.reporter.slow_at < 0


def test_a_stream_that_has_played_beside_a_video_still_drains_its_own_queue():
    router = Bottleneck(20, queue_s=10)
    path = Path([router, lambda now, _: now + video_queue_s(min(now, 6))])
    path.run(6)
    router.mbit = 1
    path.run(2)
    router.waits_s.clear()
    assert path.run(10) > 0.5
    assert max(router.waits_s) < 0.12


def test_the_commits_on_a_slow_link_do_not_make_the_streams_own_queue_look_foreign():
    router = Bottleneck(100, queue_s=10)
    commits_at = deque(number / 3 for number in range(60))

    def add_commits(now, size):
        while commits_at and commits_at[0] <= now:
            router(commits_at.popleft(), 3000)
        return now

    path = Path([add_commits, router])
    path.run(2)
    router.mbit = 0.3
    path.run(3)
    router.waits_s.clear()
    assert path.run(15) > 0.08
    assert max(router.waits_s) < 0.25


def test_a_stream_below_the_minimum_rate_is_not_limited_by_a_longer_path():
    bandwidth = Bandwidth(0.0)
    for number in range(40):
        fragment = Fragment(100_000 * number, 200 * number, 0, number, 0, 1, bytes(200 - HEADERS_SIZE))
        bandwidth.on_fragment(fragment, number / 10 + (0.01 if number < 20 else 0.2))
    assert bandwidth.rate == RATE_MAX


def test_a_silent_receiver_gets_only_probes_until_it_answers():
    path = Path([lambda now, _: None if 2 < now < 10 else now + 0.01])
    path.run(3)
    assert path.run(7) == 0
    path.run(1)
    assert path.run(4) > 0.95
    assert path.reporter.slow_at < 0


def test_an_aligned_delta_is_exact_wherever_the_data_has_moved():
    rng = random.Random(1)
    for _ in range(2000):
        old = b"".join(rng.choices([bytes(20), b"a", rng.randbytes(20)], k=rng.randrange(6)))
        new = old[: rng.randrange(80)] + bytes(rng.randrange(40)) + old[rng.randrange(80) :]
        assert patch_untrusted(old, diff_aligned(old, new), 1000) == new


def fragments(number, base, delta):
    parts = split_delta(base, delta)
    return [Fragment(0, 0, KEEP, number, position, len(parts), data) for position, data in enumerate(parts)]


def test_a_lost_fragment_blocks_nothing_and_no_state_arrives_late_or_twice():
    kept = Bases()
    kept.add(0, b"map")
    delivered = []
    assembler = Assembler(kept, delivered.append)
    late, *first = fragments(1, 0, [bytes(2000)])
    second = fragments(2, 0, [(0, 3), b"2" * 2000])
    for each in (*first, *reversed(second), late, *second, *fragments(3, 2, [(0, 4)])):
        assembler.add(each)
    assert delivered == [b"map" + b"2" * 2000, b"map2"]


def test_a_state_waits_for_the_commit_of_its_base():
    kept = Bases()
    delivered = []
    assembler = Assembler(kept, delivered.append)
    assembler.add(*fragments(1, -7, [(0, 2)]))
    kept.add(-7, b"map")
    assembler.flush()
    assembler.flush()
    assert delivered == [b"ma"]


@pytest.mark.parametrize(("size", "count"), [(1, bases.COUNT_MAX), (10_000_000, 3)])
def test_only_the_newest_bases_are_kept(size, count):
    kept = Bases()
    state = bytes(size)
    for number in range(100):
        kept.add(number, state)
    assert list(kept.states) == list(range(100 - count, 100))
