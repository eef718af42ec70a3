"""A call of the rules that never returns is canceled, and cannot act later."""

import logging
import sys
import threading
import time
from contextlib import suppress

import pytest

from failover.rooms.threads import rules_thread
from failover.rooms.threads.rules_thread import CallTimedOut, RulesThread, delegated_time
from failover.worlds import VARIABLE_LOCK
from tests.support.waiting import DEADLINE_S, wait_for


@pytest.fixture
def reports():
    return []


@pytest.fixture
def rules(monkeypatch, reports):
    monkeypatch.setattr(rules_thread, "POLL_S", 0.01)
    rules = RulesThread(0.05, lambda: None, reports.append)
    yield rules
    rules.close()


@pytest.fixture
def patient():
    rules = RulesThread(DEADLINE_S, lambda: None, lambda _: None)
    yield rules
    rules.close()


def time_out(rules, function):
    """Return the thread of a call that hangs. The limit counts only from the call's start."""
    threads = []
    rules._on_wait = lambda: wait_for(lambda: threads, "the call")

    def call():
        threads.append(threading.current_thread())
        function()

    with pytest.raises(CallTimedOut) as raised:
        rules.call(call)
    assert f"in {function.__name__}" in raised.value.__notes__[0]
    return threads[0]


def test_a_call_returns_or_raises_as_if_it_were_direct(patient):
    assert patient.call(lambda: 7) == 7
    with pytest.raises(SystemExit):
        patient.call(sys.exit)
    assert patient.call(lambda: 8) == 8


def test_an_endless_loop_is_stopped(rules, reports):
    def spin():
        while True:
            pass

    thread = time_out(rules, spin)
    wait_for(lambda: not thread.is_alive(), "the thread's end")
    assert reports[0] and not reports[-1]


def test_a_blocked_call_does_not_continue_when_it_wakes(rules):
    event = threading.Event()
    continued = []

    def block():
        event.wait()
        continued.append(True)

    thread = time_out(rules, block)
    rules._limit_s = DEADLINE_S
    assert rules.call(threading.current_thread) is not thread
    event.set()
    wait_for(lambda: not thread.is_alive(), "the thread's end")
    assert continued == []


def test_a_loop_cleans_up_and_cannot_catch_its_end(rules, monkeypatch):
    monkeypatch.setattr(rules_thread, "CLEANUP_S", DEADLINE_S)
    lock = threading.Lock()

    def spin():
        lock.acquire()
        try:
            while True:
                with suppress(BaseException):
                    time.sleep(0)
        finally:
            lock.release()

    time_out(rules, spin)
    assert not lock.locked()


def test_a_call_that_wakes_late_runs_none_of_its_handlers_but_releases_its_locks(rules):
    held = threading.Lock()
    awaited = threading.Lock()
    changes = []

    def retry():
        while True:
            try:
                with held, awaited:
                    changes.append("body")
            except BaseException:
                changes.append("except")
            finally:
                changes.append("finally")

    with awaited:
        thread = time_out(rules, retry)
    wait_for(lambda: not thread.is_alive(), "the thread's end")
    assert changes == []
    assert not held.locked() and not awaited.locked()


def test_a_call_that_is_blocked_in_the_standard_library_leaks_none_of_its_locks(rules):
    handler = logging.Handler()
    handler.emit = lambda record: None

    def log():
        handler.handle(logging.makeLogRecord({}))

    with handler.lock:
        thread = time_out(rules, log)
    wait_for(lambda: not thread.is_alive(), "the thread's end")
    assert handler.lock.acquire(blocking=False)
    handler.lock.release()


def test_a_call_can_reenter_the_lock_of_the_stored_variables(patient):
    def look_ahead():
        with VARIABLE_LOCK.held(), VARIABLE_LOCK.held_unless_busy(lambda: None) as is_held:
            return is_held

    with VARIABLE_LOCK.held():
        assert patient.call(look_ahead)


def test_the_callers_profiler_and_processor_time_include_the_call(patient):
    def compute():
        began = time.thread_time()
        while time.thread_time() - began < 0.02:
            pass

    names = set()
    before = delegated_time()
    sys.setprofile(lambda frame, *_: names.add(frame.f_code.co_name))
    try:
        patient.call(compute)
    finally:
        sys.setprofile(None)
    assert "compute" in names
    assert delegated_time() - before >= 0.02
