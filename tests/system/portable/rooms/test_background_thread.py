"""Rooms in a background thread, used from a plain loop and from asyncio, over real sockets."""

import asyncio
import threading

import pytest

from failover import BadTicket, Closed, UsageError
from failover.rooms import InvalidMove, MoveRejected, create_room, join_room, open_room, resume_room, saved_rooms
from tests.support.waiting import DEADLINE_S, wait_for
from tests.unit.rooms.support.games import Diary

pytestmark = pytest.mark.usefixtures("rooms_folder")

LOCAL = {"bind": "127.0.0.1"}


def room_threads():
    return [thread for thread in threading.enumerate() if thread.name == "failover room"]


def test_a_plain_loop_plays_saves_and_resumes(rooms_folder):
    with create_room(Diary, name="Ada", **LOCAL) as room:
        room.add_bot()
        room.start()
        room.send(Diary.write, "invalid")
        wait_for(lambda: MoveRejected("write", "That is not allowed.") in room.poll(timeout=1), "the rejection")
        room.send(Diary.write, "hello")
    with pytest.raises(Closed):
        room.send(Diary.write, "late").result(DEADLINE_S)
    (saved,) = saved_rooms(Diary)
    with resume_room(Diary, saved, **LOCAL) as room:
        assert room.view.lines == ["Ada: hello"]
        room.leave()
    assert room_threads() == list(rooms_folder.glob("*/*")) == []


@pytest.mark.parametrize(
    ("code", "name", "error"),
    [("utter-nonsense-text", "Ada", BadTicket), ("", "Ada", BadTicket), (None, "Ada", UsageError)],
)
def test_a_failed_join_raises_the_error_itself_and_leaves_nothing_behind(code, name, error, rooms_folder):
    with pytest.raises(error):
        join_room(Diary, code, name=name, **LOCAL)
    assert room_threads() == list(rooms_folder.glob("*/*")) == []


def test_asyncio_awaits_moves_and_events():
    async def main():
        async with open_room(Diary, name="Ada", **LOCAL) as ada:
            async with open_room(Diary, ada.ticket, name="Ben", **LOCAL) as ben:
                await ada.start()
                with pytest.raises(InvalidMove):
                    await ben.send(Diary.write, "invalid")
                assert await ben.send(Diary.write, "hello") == 1
            async for _ in ada.events():
                if ada.view.lines == ["Ben: hello", "disconnect Ben"]:
                    return

    asyncio.run(asyncio.wait_for(main(), DEADLINE_S))


def test_canceling_a_join_under_asyncio_stops_its_thread(rooms_folder):
    async def join():
        async with open_room(Diary, "K7QF-3MDA", name="Ben", **LOCAL):
            raise AssertionError("no room has this code")

    async def main():
        task = asyncio.create_task(join())
        await asyncio.sleep(0)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    asyncio.run(main())
    wait_for(lambda: not room_threads(), "the thread to end")
    assert list(rooms_folder.glob("*/*")) == []
