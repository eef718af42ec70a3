"""The machines of a service keep one copy of the command running, and report truthfully on it.

Everything is real except the network, the clock and the command's process.
"""

import math
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Any

import cbor2
import pytest
import trio
from prometheus_client.parser import text_string_to_metric_families

import failover
from failover.http.member_api import member_handlers
from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Auth
from failover.http.member_api.log_stream import open_log
from failover.service import ServiceMachine, command_runner, reports
from failover.service.cluster_file import service_settings
from failover.service.command_runner import CommandRunner
from failover.service.coordinator import Coordinator
from tests.support.http_client import TOKEN, WITH_TOKEN, ServedMember
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import host_of

SHUTDOWN_S = 2.5
"""How long the command takes to exit after SIGTERM. This is longer than a lease."""


class FakeProcess:
    """A supervised command that exits at once if it is named `broken`, and is killed when its deadline passes."""

    start_error, has_left_processes = "", False

    def __init__(self, command: list[str], deadline: float) -> None:
        self.machine, self.deadline = command[1], deadline
        self.exit_at = -math.inf if command[0] == "broken" else math.inf
        self.status = None
        self.started = trio.Event()
        self.started.set()

    def renew(self, until: float) -> None:
        self.deadline = until

    def stop(self, within_s: float) -> None:
        self.exit_at = trio.current_time() + SHUTDOWN_S

    async def wait(self) -> None:
        await until(lambda: trio.current_time() >= min(self.exit_at, self.deadline), math.inf)
        self.status = -9 if self.deadline < self.exit_at else 1


@dataclass
class Machine:
    player: Any
    coordinator: Coordinator
    server: ServedMember

    async def get(self, path: str):
        return await self.server.connect().ask("GET", path)

    async def post(self, path: str) -> int:
        return (await self.server.connect().ask("POST", path, **WITH_TOKEN)).status

    async def service(self) -> dict:
        return (await self.get("/status")).json()["service"]


class Service:
    """Machines that each run `server`, `broken` or no command."""

    def __init__(self, world, nursery, logs) -> None:
        self._world, self._nursery, self._logs = world, nursery, logs
        self.machines: list[Machine] = []
        self.runs: list[FakeProcess] = []

    async def start(self, *commands: str | None, name: str = "") -> list[Machine]:
        for command in commands:
            await self.add(command, name=name, size=len(commands))
        await until(lambda: all(each.coordinator.is_ready for each in self.machines))
        await trio.sleep(2)  # for the reports
        return self.machines

    async def add(self, command: str | None, *, name: str = "", size: int = 3) -> Machine:
        name = name or f"m{len(self.machines)}"
        coordinator = Coordinator("office", size, CommandRunner([command, name], {}) if command else None)
        entry = {"ticket": await self.machines[0].player.member.invite()} if self.machines else {"create": True}
        player = await self._world.open(
            machine=ServiceMachine(),
            name=name,
            serve=coordinator.serve,
            fitness=coordinator.fitness,
            settings=replace(service_settings(), exit_notice=False),
            **entry,
        )
        await self._nursery.start(coordinator.run, player.member)
        app = AppState(player.member, self._logs, clock=trio.current_time, coordinator=coordinator)
        self.machines.append(Machine(player, coordinator, ServedMember(self._nursery, app, Auth("::1", TOKEN))))
        return self.machines[-1]

    def running(self) -> list[str]:
        return [run.machine for run in self.runs if run.status is None]

    def host(self) -> Machine:
        player = host_of(each.player for each in self.machines)
        return next(each for each in self.machines if each.player is player)

    def follower(self) -> Machine:
        return next(each for each in self.machines if not each.player.member.is_host)

    def unplug(self, machine: Machine) -> None:
        self._world.air.lose(machine.player.address)

    @asynccontextmanager
    async def open_command(self, command, environment, protection, deadline):
        assert not self.running(), "two copies at once"
        self.runs.append(FakeProcess(command, deadline()))
        yield self.runs[-1]


@pytest.fixture
async def service(world, nursery, monkeypatch):
    with open_log() as logs:
        service = Service(world, nursery, logs)
        monkeypatch.setattr(command_runner, "open_command", service.open_command)
        monkeypatch.setattr(command_runner.command_supervisor, "now", trio.current_time)
        yield service


@pytest.mark.parametrize("commands", [(None, "server", "server"), *long((None, None, None, "server"))], ids=len)
async def test_a_machine_without_a_command_does_not_stay_the_host(service, commands):
    await service.start(*commands)
    await until(service.running, 120)
    await trio.sleep(20)
    assert len(service.runs) == 1
    assert (await service.machines[0].service())["is_up"]


async def test_the_last_machine_with_a_command_takes_over_from_a_dead_host(service):
    await service.start("server", None, "server")
    service.unplug(service.host())
    await until(lambda: service.running() == ["m2"], 5)


async def test_machines_without_any_command_keep_their_host(service):
    await service.start(None, None, None)
    host = service.host()
    await trio.sleep(20)
    assert service.host() is host
    assert (await host.get("/host")).status == 200


async def test_a_command_that_keeps_failing_moves_to_a_machine_where_it_works(service):
    await service.start("broken", "broken", "server")
    await until(lambda: service.running() == ["m2"], 30)
    await trio.sleep(30)  # longer than the cooldown on the other machines
    assert service.runs[-1].machine == "m2"
    assert [run.machine for run in service.runs].count("m2") == 1


@pytest.mark.parametrize("size", [1, *long(3)])
async def test_a_command_that_fails_everywhere_is_reported_while_the_store_keeps_working(service, size):
    machines = await service.start(*["broken"] * size)
    for _ in range(40):
        await trio.sleep(1.1)
        for machine in machines:
            assert (await machine.get("/host")).status == 503
    await until(lambda: all(each.coordinator.own_report().state == "failed" for each in machines), 120)
    await trio.sleep(0.5)  # for the reports
    health = await machines[0].service()
    assert not health["is_up"] and "exited (status 1)" in health["summary"]
    assert (await machines[0].server.connect().ask("PUT", "/kv/color", "red")).status == 204
    assert b"\nfailover_service_up 0.0" in (await machines[0].get("/metrics")).body


async def test_a_hand_over_lets_the_command_finish_before_the_lease_is_given_up(service):
    await service.start("server", "server", "server")
    assert await service.follower().post("/hand-over?to=m2") == 202
    await until(lambda: service.running() == ["m2"])
    assert [run.status for run in service.runs] == [1, None]


async def test_a_hand_over_to_a_machine_without_a_command_is_refused(service):
    await service.start("server", None, "server")
    assert await service.follower().post("/hand-over?to=m1") == 409
    await trio.sleep(10)
    assert (len(service.runs), service.running()) == (1, ["m0"])


@pytest.mark.parametrize("others", ["server", None])
async def test_removing_the_host_lets_the_command_finish(service, others):
    host, follower, _ = await service.start("server", others, others)
    assert await follower.post("/members/m0/remove") == 200
    await trio.sleep(20)
    assert [run.status for run in service.runs] == ([1, None] if others else [1])
    assert host.player.member.id not in [each.member for each in follower.player.member.status().members]


async def test_a_removal_that_outlasts_one_request_can_be_repeated(service, monkeypatch):
    monkeypatch.setattr(member_handlers, "STOP_WAIT_S", 0.7 * SHUTDOWN_S)
    _, follower, _ = await service.start("server", "server", "server")
    assert [await follower.post("/members/m0/remove") for _ in range(2)] == [503, 200]
    assert service.runs[0].status == 1


async def test_a_host_that_has_just_failed_can_be_removed(service):
    host, follower, _ = await service.start("server", "server", "server")
    service.unplug(host)
    assert await follower.post("/members/m0/remove") == 200


@pytest.mark.parametrize(("size", "name", "status"), [(3, "m2", 200), (1, "m0", 409)])
async def test_removing_a_follower_or_the_only_voter_leaves_the_command_running(service, size, name, status):
    host, *_ = await service.start(*["server"] * size)
    assert await host.post(f"/members/{name}/remove") == status
    await trio.sleep(10)
    assert [run.status for run in service.runs] == [None]


async def test_a_confirmed_status_does_not_name_a_host_that_has_just_failed(service):
    host, other, survivor = await service.start("server", "server", "server")
    began = trio.current_time()
    assert (await survivor.get("/status?confirm")).json()["service"]["is_up"]
    assert trio.current_time() - began < 0.5
    service.unplug(host)
    service.unplug(other)
    assert not (await survivor.get("/status?confirm")).json()["service"]["is_up"]


async def test_a_restart_without_a_command_is_refused(service):
    await service.start(None, None, None)
    assert await service.follower().post("/restart") == 409


async def test_a_restart_keeps_the_host_and_happens_once_despite_retransmissions(service, world):
    await service.start("server", "server", "server")
    world.air.doubled = 1.0
    assert await service.follower().post("/restart") == 202
    await trio.sleep(20)
    assert [(run.machine, run.status) for run in service.runs] == [("m0", 1), ("m0", None)]


async def test_a_paused_service_is_not_failed_over_until_it_is_resumed(service):
    first, second, _ = await service.start("server", "server", "server")
    assert await second.post("/resume") == 200  # has no effect
    assert await second.post("/pause") == 200
    await trio.sleep(10)
    assert service.running() == ["m0"]

    service.unplug(first)
    await trio.sleep(30)
    health = await second.service()
    assert (service.running(), health["is_up"], health["is_paused"]) == ([], False, True)
    assert await second.post("/resume") == 200
    await until(service.running)


async def test_every_machine_shows_a_dead_machine_as_down(service):
    *alive, dead = await service.start("server", "server", "server")
    assert not (await alive[1].service())["warnings"]
    service.unplug(dead)
    await trio.sleep(12)
    for machine in alive:
        status = (await machine.get("/status")).json()
        (row,) = [each for each in status["members"] if each["name"] == "m2"]
        assert row["command"] is None and 6 < row["down_s"] < 12
        assert status["service"]["is_up"] and "m2 is down" in status["service"]["warnings"]


async def test_a_new_machine_is_ready_only_when_another_may_be_stopped(service):
    first, _, third = await service.start("server", "server", "server")
    service.unplug(third)
    await first.player.member.remove(third.player.member.id)
    replacement = await service.add("server")
    assert (await replacement.get("/ready")).status == 503
    while (await replacement.get("/ready")).status != 200:  # noqa: ASYNC110 - a probe polls
        await trio.sleep(0.01)
    service.unplug(first)
    await until(lambda: service.running() not in ([], ["m0"]))


async def test_machines_with_the_same_name_have_distinct_metrics(service):
    first, *_ = await service.start(None, None, None, name="localhost")
    families = text_string_to_metric_families((await first.get("/metrics")).body.decode())
    series = [(each.name, str(each.labels)) for family in families for each in family.samples]
    assert len(series) == len(set(series))
    assert [name for name, _ in series].count("failover_round_trip_seconds") == 2


async def test_the_largest_report_fits_in_one_message(service):
    (machine,) = await service.start(None)
    text = reports.shorten("\N{SNOWMAN}\n" * 500)
    report = reports.Report("restarting", text, 0.1, 2**40, text, 0.1, text, "PID namespace and watchdog")
    machine.player.member.send_unreliable(reports.encode(report), "all")
    assert reports.decode(reports.encode(report)) == report and "\n" not in text


async def test_a_report_from_a_later_release_is_understood_and_a_malformed_one_is_ignored():
    assert reports.decode(cbor2.dumps(["Report", {"state": "running", "new": 1}])) == reports.Report("running")
    for message in (["Report", {"state": 7}], ["Other", {}], ["Order", {}], [[], []], ["Report", 7], 7):
        assert reports.decode(cbor2.dumps(message)) is None
    assert reports.decode(b"") is None


async def test_a_member_that_stops_during_the_readiness_check_ends_the_coordinator_quietly(world, monkeypatch):
    """An exception group would keep a superseded machine from rejoining, because it hides the `Superseded`."""
    member = (await world.open(machine=ServiceMachine(), name="m0", create=True)).member

    async def read_barrier(_):
        scope.cancel()  # as the machine does when it receives `Stopped`
        raise failover.Closed("this member has stopped")

    monkeypatch.setattr(failover.Member, "read_barrier", read_barrier)
    coordinator = Coordinator("office", 1, None)
    with trio.fail_after(10), trio.CancelScope() as scope:
        await coordinator.run(member)
    assert scope.cancel_called and not coordinator.is_ready
