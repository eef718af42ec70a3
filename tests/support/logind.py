"""A mock of systemd-logind on a private D-Bus daemon."""

import os
import select
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from tempfile import TemporaryDirectory

from jeepney import DBusAddress, HeaderFields, message_bus, new_error, new_method_return, new_signal
from jeepney.io.threading import DBusConnection, ReceiveStopped, open_dbus_connection

from tests.support.waiting import DEADLINE_S

MANAGER = DBusAddress("/org/freedesktop/login1", "org.freedesktop.login1", "org.freedesktop.login1.Manager")
CONFIG = """<busconfig><listen>unix:path={folder}/bus</listen><auth>EXTERNAL</auth>
<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>
</busconfig>"""


@contextmanager
def private_bus() -> Iterator[tuple[str, subprocess.Popen[str]]]:
    """Run a D-Bus daemon, and yield its address and its process."""
    with TemporaryDirectory() as folder:  # pytest's tmp_path can be too long for a socket address
        with open(f"{folder}/config", "w", encoding="utf-8") as file:
            file.write(CONFIG.format(folder=folder))
        command = ["dbus-daemon", "--nofork", "--print-address", f"--config-file={folder}/config"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as daemon:
            try:
                yield daemon.stdout.readline().strip(), daemon
            finally:
                daemon.kill()


def prepare_for_sleep(connection: DBusConnection, will_sleep: bool, destination: str | None = None) -> None:
    """Emit logind's signal from any connection, as a broadcast or to one client."""
    signal = new_signal(MANAGER, "PrepareForSleep", "b", (will_sleep,))
    if destination is not None:
        signal.header.fields[HeaderFields.destination] = destination
    connection.send(signal)


class MockLogind:
    """Owns logind's name and hands out inhibitors, which are pipes as in the real one. A context manager."""

    def __init__(self, address: str, *, denies: bool = False) -> None:
        self.calls: list[tuple[str, tuple[str, ...]]] = []
        """The sender and the arguments of each Inhibit call."""
        self._denies = denies
        self._pipes: list[int] = []
        self._connection = open_dbus_connection(address, enable_fds=True)
        self._thread = threading.Thread(target=self._serve)

    def __enter__(self) -> MockLogind:
        self._connection.send(message_bus.RequestName(MANAGER.bus_name))
        while self._connection.receive(timeout=DEADLINE_S).body != (MANAGER.bus_name,):  # NameAcquired
            pass
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._connection.interrupt()
        self._thread.join()
        self._connection.close()
        for pipe in self._pipes:
            os.close(pipe)

    def announce(self, will_sleep: bool) -> None:
        prepare_for_sleep(self._connection, will_sleep)

    def inhibitors(self) -> int:
        """Return how many inhibitors are still open in some process."""
        pipes = list(self._pipes)
        return len(pipes) - len(select.select(pipes, [], [], 0)[0])

    def _serve(self) -> None:
        while True:
            try:
                call = self._connection.receive()
            except ReceiveStopped, ConnectionError:
                return
            if call.header.fields.get(HeaderFields.member) != "Inhibit":
                continue
            if self._denies:
                self._connection.send(new_error(call, "org.freedesktop.DBus.Error.AccessDenied"))
            else:
                ours, theirs = os.pipe()
                self._connection.send(new_method_return(call, "h", (theirs,)))
                os.close(theirs)
                self._pipes.append(ours)
            self.calls.append((call.header.fields[HeaderFields.sender], call.body))
