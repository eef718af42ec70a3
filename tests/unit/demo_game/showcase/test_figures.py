from typing import Any

from demo_game.showcase.figures import Departure, Failover, RunningFigures, gap_at, settled
from demo_game.table.commands import Accepted, Back, Chat, Command, Order, Refused, encode_order, encode_reply

YES, NO = encode_reply(Accepted()).hex(), encode_reply(Refused("no")).hex()
ADA = {"kind": "player", "time": 0.0, "member": "aa", "name": "Ada"}


def order(command: Command, serial: int = 1) -> str:
    return encode_order(Order(command, 0, serial)).hex()


def answer(command: Command, time: float = 1.0, reply: str = YES) -> dict[str, Any]:
    return {"kind": "answer", "time": time, "serial": 1, "order": order(command), "reply": reply}


def entry(index: int, command: Command) -> dict[str, Any]:
    return {
        "kind": "applied", "time": 1.0, "index": index, "term": 1, "sender": "aa", "at": 1.0,
        "order": order(command), "reply": YES, "digest": "",
    }  # fmt: skip


def test_the_median_and_the_longest_gap() -> None:
    failovers = [Failover(Departure.CRASH, "Ada", "Björn", gap) for gap in (300.0, 84.24, 120.0)]
    failovers.append(Failover(Departure.FREEZE, "Ada", "Björn", 800.0))
    assert [gap_at(failovers, Departure.CRASH, part) for part in (0.5, 1.0)] == [120.0, 300.0]
    assert gap_at(failovers, Departure.QUIT, 0.5) is None


def test_move_count_includes_each_accepted_move_once_and_excludes_heartbeats() -> None:
    running, records = (
        RunningFigures(),
        {"Ada": [ADA, answer(Chat("hello")), answer(Back(b"")), answer(Chat("x"), 1.0, NO)]},
    )
    running.update(records, 0.5)
    running.update(records, 1.0)
    assert running.moves == 1
    records["Ada"].append(answer(Chat("again")))
    running.update(records, 1.5)
    assert running.moves == 2


def test_reply_read_before_its_log_entry_is_not_counted_as_lost() -> None:
    early = {"Ada": [ADA, entry(1, Chat("a")), answer(Chat("a"), 1.0), answer(Chat("b"), 2.0)]}
    assert len(settled(early, 1.5)["Ada"]) == 3
    running = RunningFigures()
    running.update(early, 1.5)
    assert running.verdict is not None and running.verdict.lost == 0
    running.update(early, 4.0)
    assert running.verdict.lost == 1


def test_verdict_is_recomputed_only_periodically() -> None:
    running = RunningFigures()
    running.update({"Ada": [ADA]}, 1.0)
    first = running.verdict
    running.update({"Ada": [ADA, entry(1, Chat("a"))]}, 2.9)
    assert running.verdict is first
    running.update({"Ada": [ADA, entry(1, Chat("a"))]}, 3.0)
    assert running.verdict is not None and running.verdict.commands == 1
