"""The supervisor kills a command and all its descendants, on request or when the lease expires."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from failover.service import command_supervisor
from failover.service.protection import supervisor_command
from tests.support.waiting import DEADLINE_S, wait_for

pytestmark = pytest.mark.skipif(not command_supervisor.HAS_PROC, reason="the supervisor finds daemons in /proc")

LEAVES_A_DAEMON = """
import os, signal, sys, time
if os.fork() == 0:
    os.setsid()
    if os.fork() == 0:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        open(sys.argv[1], "w").write(str(os.getpid()))
        time.sleep(600)
    os._exit(0)
while not (os.path.exists(sys.argv[1]) and os.path.getsize(sys.argv[1])):
    time.sleep(0.01)
time.sleep(float(sys.argv[2]))
"""


class Guarded:
    """A supervisor process whose command spawns a daemon that ignores SIGTERM."""

    def __init__(self, folder: Path, lives_s: float = 600) -> None:
        ours, its = socket.socketpair()
        self.file, self.line = folder / "daemon", ours.makefile("rw")
        self._socket = ours
        command = [sys.executable, "-c", LEAVES_A_DAEMON, str(self.file), str(lives_s)]
        with its:
            guard = supervisor_command(its.fileno(), command_supervisor.now() + 600, has_namespace=False)
            self.process = subprocess.Popen([*guard, *command], pass_fds=[its.fileno()])
        self.daemon = int(wait_for(lambda: self.file.exists() and self.file.read_text(), "the daemon to start"))

    def say(self, words: str) -> None:
        self.line.write(words + "\n")
        self.line.flush()

    def has_left_nothing(self) -> bool:
        self.process.wait(DEADLINE_S)
        try:
            os.kill(self.daemon, 0)
        except ProcessLookupError:
            return True
        return False

    def close(self) -> None:
        self.line.close()
        self._socket.close()


@pytest.fixture
def guarded(tmp_path):
    guarded = Guarded(tmp_path)
    yield guarded
    guarded.close()
    guarded.process.wait(DEADLINE_S)


def test_a_stop_request_kills_the_command_and_its_daemon(guarded):
    guarded.say("stop 0.5")
    assert guarded.has_left_nothing()
    assert guarded.line.readlines()[-1] == f"ended {-signal.SIGTERM}\n"


def test_an_expired_lease_kills_the_command_and_its_daemon(guarded):
    until = command_supervisor.now() + 0.6
    guarded.say(f"until {until}")
    assert guarded.has_left_nothing()


ON_A_SIMULATED_CLOCK = """
import os, select, signal, socket, sys
sys.path.append(sys.argv[1])
import command_supervisor

clock, first_sent, kill = [0.0], {}, os.kill

def wait(readers, writers, errors, timeout):
    clock[0] += timeout
    return [], [], []

def record(group, number):
    first_sent.setdefault(number, clock[0])
    if number == signal.SIGKILL:  # as if the command ignored SIGTERM
        kill(group, number)

command_supervisor.now, select.select, os.kill = lambda: clock[0], wait, record
command_supervisor.KernelTimer.set = lambda timer, at: None  # it runs on the real clock
ours, theirs = socket.socketpair()
command_supervisor.Supervisor(ours, 5.0, has_namespace=False, watchdog=-1).run(["sleep", "600"])
print(first_sent[signal.SIGTERM], first_sent[signal.SIGKILL])
"""


def test_sigterm_and_then_sigkill_are_sent_just_before_the_lease_expires():
    folder = Path(command_supervisor.__file__).parent
    printed = subprocess.check_output([sys.executable, "-c", ON_A_SIMULATED_CLOCK, folder], timeout=DEADLINE_S)
    asked_at, killed_at = map(float, printed.split())
    assert 4.8 < asked_at < killed_at < 5.0


def test_losing_the_parent_process_kills_the_command_and_its_daemon(guarded):
    guarded.close()
    assert guarded.has_left_nothing()


def test_the_daemon_is_killed_when_the_command_exits_by_itself(tmp_path):
    guarded = Guarded(tmp_path, lives_s=0)
    assert guarded.has_left_nothing()
    assert guarded.line.readlines()[-1] == "ended 0\n"
    guarded.close()


def test_a_server_behind_a_shell_script_gets_the_whole_grace_period(tmp_path):
    server = f"""
import os, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
parent = os.getppid()
print(flush=True)
signal.sigwait([signal.SIGTERM])
while os.getppid() == parent:  # outlive the script
    time.sleep(0.01)
time.sleep(0.2)  # several of the supervisor's polls
open({str(tmp_path / "saved")!r}, "w").close()
"""
    ours, theirs = socket.socketpair()
    prefix = supervisor_command(theirs.fileno(), command_supervisor.now() + 600, has_namespace=False)
    command = [*prefix, "sh", "-c", '"$0" -c "$1"; true', sys.executable, server]
    with ours, theirs, subprocess.Popen(command, pass_fds=[theirs.fileno()], stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        ours.sendall(b"stop 600\n")
        process.wait(DEADLINE_S)
    assert (tmp_path / "saved").exists()
