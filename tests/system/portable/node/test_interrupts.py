"""Tests that Ctrl+C is raised only in the game's own code or at a checkpoint, never in the middle of library code.

Without this protection, about one interrupt in forty hits a busy host inside `propose`, after the entry is
appended but before it is queued for the disk. The member then fails an assertion and does not hand over.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType

import pytest
import trio

import failover
import failover.machines
from failover.util.trio_tools import ki_protected
from tests.support.waiting import DEADLINE_S, until
from tests.system.processes.programs.worker import Ledger

LIBRARY = str(Path(failover.__file__).parent)


@contextmanager
def watched() -> Iterator[set[str]]:
    """Collect the library functions that are called without trio's `KeyboardInterrupt` protection."""
    broken: set[str] = set()

    def look(frame: FrameType, event: str, _: object) -> None:
        code = frame.f_code
        if event == "call" and code.co_filename.startswith(LIBRARY) and not trio.lowlevel.currently_ki_protected():
            broken.add(f"{Path(code.co_filename).relative_to(LIBRARY)}: {code.co_qualname}")

    sys.setprofile(look)
    try:
        yield broken
    finally:
        sys.setprofile(None)


async def serve(host: failover.Host) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(use, host)
        async for request in host.requests():
            if request.body == b"no":
                request.refuse("no")
            else:
                await request.propose()


async def use(host: failover.Host) -> None:
    host.propose(b"proposed")
    host.send_unreliable(b"here")
    host.poll_unreliable()
    assert host.is_running() and host.time >= 0 and host.epoch and host.state is not None
    await host.commit(b"committed")


async def play(member: failover.Member) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(hear, member)
        await member.request(b"one")
        with pytest.raises(failover.Refused):
            await member.request(b"no")
        await member.read_barrier()
        member.send_unreliable(b"there")
        member.poll_unreliable()
        member.status()
        assert member.id and member.state is not None and member.is_host in (True, False)


async def hear(member: failover.Member) -> None:
    async for event in member.events():
        if isinstance(event, failover.HostChanged):
            return


async def test_all_library_code_is_protected_from_keyboard_interrupts(tmp_path, relaxed_timing):
    for name in failover.__all__:  # otherwise, this test's first use of a name would run its import
        getattr(failover, name)

    def member(name, **options):
        return failover.open_member(Ledger(), storage=tmp_path / name, bind="127.0.0.1", serve=serve, **options)

    with watched() as broken:
        async with member("1", create=True) as one:
            await play(one)
            ticket = await one.invite(uses=2)
            async with member("2", ticket=ticket) as two, member("3", ticket=ticket) as three:
                await play(two)
                await until(lambda: sum(info.kind == "voter" for info in one.status().members) == 3)
                with suppress(failover.NotHost):  # profiling is slow, so the host may have changed
                    await one.hand_over(two.id)
                await play(three)
                await three.leave()
                await one.short_code(listed="Ada")
                one.relist("Ada, alone")
                await failover.listed_games(within_s=0.1)
                one.close_short_code()
        async with member("1") as one:
            await play(one)
    assert broken == set()


def test_ki_protected_covers_every_kind_of_method_but_not_the_callers_code():
    def bare() -> bool:
        return trio.lowlevel.currently_ki_protected()

    @ki_protected
    class Marked:
        def method(self) -> bool:
            return bare()

        @property
        def value(self) -> bool:
            return bare()

        @staticmethod
        def static() -> bool:
            return bare()

        @classmethod
        def of_class(cls) -> bool:
            return bare()

        @contextmanager
        def block(self) -> Iterator[bool]:
            yield bare()

    async def main() -> None:
        marked = Marked()
        with marked.block() as inside:
            assert [marked.method(), marked.value, marked.static(), marked.of_class(), inside] == [True] * 5
            assert not bare(), "the body of the with block must stay interruptible"

    trio.run(main)


PROGRAM = """
import trio, failover
from tests.support.tally import Tally

async def main():
    async with failover.open_member(Tally(), create=True, bind="127.0.0.1") as member{nursery}:
        try:
            await member.request(b"a")
            print("open", flush=True)
            await trio.sleep_forever()
        finally:
            assert member.is_host
    print("not reached")

try:
    trio.run(main)
except* KeyboardInterrupt:
    print("ended")
"""


@pytest.mark.skipif(sys.platform == "win32", reason="there Ctrl+C cannot be sent to one process")
@pytest.mark.parametrize("nursery", ["", ", trio.open_nursery() as nursery"])
def test_a_program_can_catch_ctrl_c_as_documented(nursery):
    program = PROGRAM.format(nursery=nursery)
    folders = os.pathsep.join(sys.path)
    with subprocess.Popen(
        [sys.executable, "-c", program],
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | {"PYTHONPATH": folders},
    ) as node:
        assert node.stdout is not None
        assert node.stdout.readline() == "open\n"
        node.send_signal(signal.SIGINT)
        try:
            assert node.communicate(timeout=DEADLINE_S)[0] == "ended\n"
        finally:
            node.kill()
    assert node.returncode == 0
    assert "except* KeyboardInterrupt" in str(failover.open_member.__doc__)


async def test_an_interrupt_in_a_task_of_the_server_function_still_hands_over(relaxed_timing):
    async def interrupted(host: failover.Host) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(interrupt)
            await trio.sleep_forever()

    async def interrupt() -> None:
        await has_two.wait()
        raise KeyboardInterrupt

    has_two, changed = trio.Event(), []
    async with trio.open_nursery() as nursery:

        async def first(task_status: trio.TaskStatus[str]) -> None:
            with pytest.raises(BaseExceptionGroup) as raised:
                async with failover.open_member(Ledger(), create=True, bind="127.0.0.1", serve=interrupted) as one:
                    task_status.started(await one.invite())
                    await trio.sleep_forever()
            assert raised.group_contains(KeyboardInterrupt)

        ticket = await nursery.start(first)
        async with failover.open_member(Ledger(), ticket=ticket, bind="127.0.0.1") as two:
            with trio.fail_after(DEADLINE_S):
                await until(lambda: sum(info.votes for info in two.status().members) == 2)
                has_two.set()
                async for event in two.events():
                    if isinstance(event, failover.HostChanged):
                        changed.append(event.reason)
                    if isinstance(event, failover.BecomeHost):
                        break
        assert changed[-1:] != ["silent"]
