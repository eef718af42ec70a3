"""A game that saves in every frame and then loses its host, in virtual time."""

from dataclasses import dataclass
from hashlib import sha256
from random import Random

import trio

from failover import HostChanged, Settings
from tests.integration.hosting.support.programs import Arena

NAMES = ("Ada", "Ben", "Cyn", "Dev", "Eve")
FRAME_S = 1 / 60
EXIT_SECRET = bytes(range(32))


@dataclass
class Migration:
    """What the remaining players have seen."""

    servers: list[str]
    """The players whose server has started, in order."""
    reports: set[tuple[str, str]]
    """The name and the cause of each `HostChanged` event."""
    downtime_s: float


async def lose_host(fault, scores, seed, *, delay_s=0.0, profile=""):
    """Have Ada quit, crash or freeze.

    `scores` are the others' fitness. Ben's link adds `delay_s` in each direction. With an odd seed, it also loses
    Ada's last save.
    """
    async with trio.open_nursery() as nursery:
        arena = Arena(nursery)
        programs = []
        for name, score in zip(NAMES, (240, *scores), strict=False):
            ticket = programs[0].hosting.ticket if programs else None
            settings = _link(delay_s if name == "Ben" else 0.0, profile, 10 * seed + len(programs))
            programs.append(await arena.open(name, ticket, fitness=lambda score=score: score, settings=settings))
        migration = await _play(programs, fault, seed, nursery)
        for program in programs:
            await program.laptop.close()
        nursery.cancel_scope.cancel()
    return migration


def _link(delay_s, profile, seed):
    lines = ["[net.faults]", f"profile = '{profile}'", f"seed = {seed}"]
    lines += [f"sent.delay_s = {delay_s}", f"received.delay_s = {delay_s}"]
    return Settings.from_toml("\n".join(lines))


async def _play(programs, fault, seed, nursery):
    ada, *others = programs
    engine = ada.hosting._room._link.member._parts.engine
    engine.with_core(lambda core, _: core.set_exit_commitment(sha256(EXIT_SECRET).digest()))
    await trio.sleep(3)  # the members become voters
    confirmed = []
    nursery.start_soon(_save_every_frame, ada, confirmed)
    await trio.sleep(0.3 + 0.2 * Random(seed).random())
    if seed % 2:
        ada.laptop.air.blocked.add(frozenset((ada.address, others[0].address)))
        await trio.sleep(FRAME_S)
        ada.laptop.air.blocked.clear()
    assert ada.epoch
    for program in others:
        program.events.clear()

    failed_at = trio.current_time()
    if fault == "crash":
        _send_exit_notices(ada, engine)
    if fault == "quit":
        ada.laptop.closing.set()
    else:
        ada.laptop.air.cut.add(ada.address)

    started_at = {}
    while trio.current_time() < min(started_at.values(), default=failed_at + 10) + 1:
        await trio.sleep(FRAME_S if started_at else 0.001)
        for program in others:
            program.poll()
            if program.epoch:
                assert program.world >= max(confirmed)
                started_at.setdefault(program.hosting.name, trio.current_time())
    reports = {(event.name, event.cause) for program in others for event in program.seen(HostChanged)}
    return Migration(list(started_at), reports, min(started_at.values()) - failed_at)


async def _save_every_frame(program, confirmed):
    frame = 0
    while program.epoch:
        frame += 1
        program.save(frame).add_done_callback(
            lambda reply, saved=frame: reply.exception() or confirmed.append(saved)
        )
        await trio.sleep(FRAME_S)


def _send_exit_notices(program, engine):
    """Act as the watchdog, which needs a real socket."""
    members = sorted(engine.view.members - {program.hosting._room._link.id})
    for (notice, *_), address in engine.with_peers(
        lambda peers, _: peers.prepare_exit_notices(members, EXIT_SECRET)
    ):
        program.laptop.transport.send(notice, address)
