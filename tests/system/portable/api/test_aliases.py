"""The released keywords and methods work on a running member."""

import pytest

import failover
from failover import machines


@pytest.mark.parametrize("keyword", ["create", "found"])
async def test_either_keyword_creates_a_cluster(keyword):
    async with machines.open_dictionary(bind="127.0.0.1", **{keyword: True}) as board:
        await board.set("score", 1)
        assert board.picture == board.view == {"score": 1}
        assert isinstance(board.picture, machines.Picture)
        assert board.member.status().storage_error == board.member.status().trouble == ""


@pytest.mark.parametrize("keyword", ["create", "found"])
def test_either_keyword_creates_a_cluster_in_a_thread(keyword):
    with failover.start_member(machines.QueueMachine(), bind="127.0.0.1", **{keyword: True}) as member:
        assert isinstance(member.state, machines.QueuePicture)


@pytest.mark.parametrize("method", ["nack", "give_back"])
async def test_either_method_requeues_an_item(method):
    async with machines.open_queue(create=True, bind="127.0.0.1") as queue:
        await queue.put("jobs", "first")
        await getattr(await queue.get("jobs"), method)()
        assert queue.picture.ready_count == queue.view.ready_count == 1
