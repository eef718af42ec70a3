"""The promises that hold all evening, judged from what the players' programs and phones are shown.

- A countdown ends in play, or I learn why not.
- If moves cannot be confirmed for several seconds, every player and phone is told why.
- No move is repeated, and a move that I have seen stays in my game unless I give it up.
- If I have kicked a player, they return only through a new invitation, or a choice of mine that warns of it.
- If I am kicked, I am told, I keep my saved game or an archive, and only a new invitation gets me back in.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path

from failover.rooms import Paused, Reply, Resumed
from failover.rooms.player.connectivity import REJOINING
from failover.testing.checkers import Violation
from tests.simulation.support.evenings.people import Friend
from tests.simulation.support.evenings.splits import Splits

NOTICE_S = 8.0
"""How long a screen may be wrong. This is the "several seconds" of the promise."""
PHONE_NOTICE_S = 12.0
"""A phone may first have to wait for a request to time out."""
KICK_NOTICE_S = 45.0


@dataclass
class Memory:
    """What one friend remembers."""

    notes: set[str] = field(default_factory=set)
    """The moves that the friend has seen, and has not given up."""
    unsaved: set[str] = field(default_factory=set)
    """Those of `notes` that the friend first saw while the disk was full."""
    given_up: object = None
    """The state machine of the copy that the friend has given up, which may be on the screen for a while."""
    file: Path | None = None
    """The saved room that holds `notes`."""
    archives: set[Path] = field(default_factory=set)
    """The archives that existed when `notes` last grew."""
    met: set[bytes] = field(default_factory=set)
    countdown_s: float | None = None
    """The delay that the current pause has promised, until it gives a reason instead."""
    note: str = ""
    reply: Reply | None = None
    """The reply to the friend's latest move, `note`."""

    @property
    def saved_notes(self):
        return self.notes - self.unsaved

    @property
    def is_waiting(self):
        return self.reply is not None and not self.reply.done()


@dataclass
class Kick:
    owner: Friend
    target: Friend
    player_id: bytes
    reply: Reply
    owner_id: bytes
    """An owner who has since become a new player has left the copy in which the kick happened."""
    is_invited_again: bool = False
    is_given_up: bool = False
    """Whether the owner has since given up the copy in which the kick happened, knowing that this undoes it."""

    @property
    def is_binding(self):
        if self.is_given_up or self.owner.member != self.owner_id:
            return False
        return self.reply.done() and self.reply.exception() is None


class Promises:
    """Checks every frame. A *doubt* is a wrong screen, which becomes a violation if it lasts."""

    def __init__(self, evening):
        self.evening = evening
        self.memories = defaultdict(Memory)
        self.kicks = []
        self.splits = Splits(evening, self.was_kicked)
        self.doubts = {}
        """When each current doubt arose. The script clears this when it injects a fault."""
        evening.on_frame = self.check
        evening.on_event = self.on_event

    def fail(self, problem):
        raise Violation(self.evening.with_screens(problem))

    def give_up(self, friend, stated_loss=None):
        """Record a friend's consent to lose the copy that is open. A stated loss covers only the kicks in it."""
        self.memories[friend].given_up = friend.process.machine
        self._forget(friend, stated_loss)

    def go_alone(self, friend):
        """Record consent to lose what only the missing players have. Moves that are shown again count again."""
        memory = self.memories[friend]
        memory.notes -= memory.unsaved

    def _forget(self, friend, stated_loss=None):
        self.memories[friend].notes.clear()
        for kick in self.kicks:
            is_stated = stated_loss is None or kick.target.name in stated_loss or "Any kicks" in stated_loss
            kick.is_given_up |= kick.owner is friend and (is_stated or not kick.reply.done())

    def was_kicked(self, friend):
        return any(kick.target is friend for kick in self.kicks)

    def on_event(self, friend, event):
        self.splits.on_event(friend, event)
        memory = self.memories[friend]
        if isinstance(event, Paused) and event.continue_after_s is not None:
            memory.countdown_s = event.continue_after_s
            self.evening.world.happened["countdown"] += 1
        elif isinstance(event, Resumed) or (isinstance(event, Paused) and gives_a_reason(event)):
            memory.countdown_s = None

    def check(self):
        for friend in self.evening.friends:
            self._check_saved_game(friend)
            self._read_screen(friend)
        for kick in self.kicks:
            self._check_readmission(kick)
        now = self.evening.now
        limits = dict(self._find_doubts())
        self.doubts = {problem: self.doubts.get(problem, now) for problem in limits}
        for problem, since in self.doubts.items():
            if now - since > limits[problem]:
                self.fail(f"{problem} for {limits[problem]:g} s")

    def check_moves(self, remaining):
        """Check the moves of the game in which everyone has ended up."""
        for friend, memory in self.memories.items():
            if lost := memory.notes - set(remaining):
                self.fail(f"confirmed moves were lost without {friend}'s consent: {sorted(lost)}")
        ledger = self.evening.party.ledger
        if lost := ledger.confirmed.difference(*ledger.generations.values()):
            self.fail(f"confirmed moves were never applied: {sorted(lost)}")

    def _read_screen(self, friend):
        memory = self.memories[friend]
        if friend.room is None:
            memory.countdown_s = None
            memory.reply = None
            return
        if friend.room.is_split:
            memory.countdown_s = None
        memory.met.update(each.id for each in friend.people())
        notes = friend.room.view or []
        if len(set(notes)) != len(notes):
            self.fail(f"a move was repeated in {friend}'s game: {notes}")
        if not self._is_current(friend):
            return
        shown = set(notes)
        if memory.reply is not None and memory.reply.done():
            if memory.reply.exception() is None:
                shown.add(memory.note)
            memory.reply = None
        if not shown <= memory.notes:
            if friend.disk.is_full:
                memory.unsaved |= shown - memory.notes
            memory.notes |= shown
            memory.file = friend.file
            memory.archives = friend.archives()

    def _is_current(self, friend):
        """Return False while a room still shows the copy that its player has given up."""
        machine = friend.process.machine
        return machine is not self.memories[friend].given_up and friend.room._frame.room is machine.room

    def _check_saved_game(self, friend):
        memory = self.memories[friend]
        if not memory.notes or (memory.file == friend.file and memory.file.exists()):
            return
        if not memory.file.exists() and friend.archives() <= memory.archives:
            self.fail(f"a saved game was destroyed: {friend} has neither the file nor an archive")
        if self.was_kicked(friend):
            self.evening.world.happened["archived after a kick"] += 1
            self._forget(friend)

    def _check_readmission(self, kick):
        if not kick.is_binding or not kick.owner.is_with(kick.target):
            return
        if kick.target.room.player.id == kick.player_id:
            self.fail(f"a kicked player is back in the same seat: {kick.target}")
        if not kick.is_invited_again:
            self.fail(f"a kicked player is back without a new invitation: {kick.target}")

    def _find_doubts(self):
        """Yield what is wrong now, each with the time for which it may last."""
        for friend in self.evening.friends:
            if friend.room is not None:
                yield from self._doubts_of(friend)
        yield from self.splits.find_doubts()
        for phone in self.evening.phones:
            if phone.call is not None and phone.looks_fine:
                yield f"moves stall without a reason: {phone.call['id']} has waited", PHONE_NOTICE_S
        for kick in self.kicks:
            if self._is_untold(kick):
                yield f"a kicked player is not told: {kick.target} has waited", KICK_NOTICE_S

    def _doubts_of(self, friend):
        memory = self.memories[friend]
        pause = friend.room.pause
        if pause is not None:
            if memory.countdown_s is not None:
                problem = f"a countdown ended in neither play nor a reason: {friend} has waited"
                yield problem, memory.countdown_s + NOTICE_S
            has_other_reason = friend.disk.is_full or (
                pause.problem == REJOINING and friend.process.member is None
            )
            if pause.is_offline == friend.is_online and not has_other_reason:
                yield f"a pause is wrong about the Wi-Fi: {friend} has seen it", NOTICE_S
            return
        if memory.is_waiting:
            yield f"moves stall without a reason: {friend} has waited on {memory.note!r}", NOTICE_S
        for other in self.evening.friends:
            if other is not friend and self._is_held_up(friend, other):
                yield f"moves stall without a reason: {friend} has not been told of {other}'s stall", NOTICE_S

    def _is_held_up(self, friend, mover):
        """Return whether an idle friend's game is not getting the move of a player who seems connected."""
        memory = self.memories[mover]
        if not memory.is_waiting or not friend.sees(mover) or mover.disk.is_full:
            return False
        return memory.note not in (friend.room.view or ())

    def _is_untold(self, kick):
        owner = kick.owner
        target = kick.target
        if not (kick.is_binding and owner.is_playing and owner.is_healthy and target.is_healthy):
            return False
        if target.room is None or target.room.player.id != kick.player_id:
            return False
        knows_owner = owner.room.player.id in self.memories[target].met
        is_told = target.room.is_split or "you were removed" in str(target.room.pause).lower()
        return knows_owner and target.room.is_paused and not is_told


def gives_a_reason(pause):
    """Return whether a pause says more about its cause than which players are missing."""
    return str(pause) != str(Paused(pause.missing, advice=pause.advice))
