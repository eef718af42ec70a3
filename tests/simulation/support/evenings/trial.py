"""The script of one random evening, at the end of which every friend must get into one game."""

import itertools
import random
import zlib

import failover
from failover.rooms import Game, action, move
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.trial import TrialResult
from tests.simulation.support.evenings import splits, together, way_in
from tests.simulation.support.evenings.evening import Evening
from tests.simulation.support.evenings.people import NAMES, Guest
from tests.simulation.support.evenings.promises import Kick, Promises

FAULT_PHASE_S = 40.0
WEIGHTS = {
    "move": 6,
    "join": 6,
    "join in a hurry": 1,
    "come and go": 0.3,
    "resume": 2,
    "type the old code": 1,
    "close": 2,
    "leave": 2,
    "crash": 2,
    "kick": 2,
    "lose wifi": 5,
    "regain wifi": 3,
    "fill disk": 1,
    "free disk": 3,
    "continue alone": 3,
    "choose the other game": 3,
    "meet again": 2,
    "split up": 2,
}
"""Each kind of step is a method of `EveningTrial`."""
HURRY_PROBABILITY = 0.25
"""The probability that the next step comes before the rooms have reacted to this one."""
SILENCE_S = 4.5
"""A room takes this long to notice that a computer is gone, and to stop counting on its vote."""
APART_S = 35.0
"""Which handshake comes first after an outage depends on its length, until the backoffs stop growing."""
VISITS = 5
"""This many departures rotate the secrets more often than a member remembers."""


def friend_count(seed):
    return random.Random(f"friends {seed}").choice((3, 3, 3, 4, 4, 5))


class Notes(Game[list[str]]):
    """Every move adds a unique note, so a screen shows which moves its copy has."""

    id = "org.example.notes"
    guests = True
    min_players = 1
    max_players = 28
    join_in_progress = True
    continue_after_s = 3

    def setup(self, ctx):
        return []

    def actions(self, notes, player):
        return [action(Notes.tap, range(10**9))]

    @move
    def write(self, notes, ctx, note: str):
        notes.append(note)

    @move
    def tap(self, notes, ctx, number: int):
        notes.append(f"tap {number}")


class PatientNotes(Notes):
    continue_after_s = None


class EveningTrial:
    """One seeded run."""

    def __init__(self, seed, *, seconds=FAULT_PHASE_S, members=None, without=(), trace=None):
        self.rng = rng = random.Random(f"evening {seed}")
        timing = rng.choice((failover.Timing(), failover.Timing(snapshot_entries=12, kept_entries=4)))
        lossy = Link(delay_s=(0.002, 0.02), loss=0.02, duplication=0.02, reordering=0.02)
        self.evening = Evening(
            rng.choice((Notes, Notes, Notes, PatientNotes)),
            seed,
            friends=min(members or friend_count(seed), len(NAMES)),
            phones=rng.choice((0, 0, 0, 1, 2)),
            settings=failover.Settings(timing=timing),
            link=rng.choice((Link(), Link(), lossy)),
            trace=trace,
        )
        self.simulation = self.evening.world
        self.friends = self.evening.friends
        self.promises = Promises(self.evening)
        self.seconds = seconds
        # Each evening lacks some kinds of steps, because one kind can hide the faults of another.
        kinds = [kind for kind in WEIGHTS if rng.random() < 0.8 or kind == "join"]
        self.weights = {kind: WEIGHTS[kind] for kind in kinds if kind not in without}
        self.numbers = itertools.count()

    def run(self):
        evening = self.evening
        with evening.running():
            self.gather()
            while evening.now < self.seconds:
                self.take_a_step()
            healed_at = evening.now
            notes = self.reunite()
            self.promises.check_moves(notes)
        happened = self.simulation.happened
        digest = zlib.crc32(repr((notes, evening.now, self.simulation.network.carried)).encode())
        agreed_s = evening.now - healed_at
        return TrialResult(digest, evening.now, happened["BecomeHost"], len(notes), agreed_s, agreed_s, happened)

    def gather(self):
        evening = self.evening
        first, *others = self.friends
        if self.rng.random() < 0.3:
            screen = self.rng.choice(self.friends)
            screen.plays = False
            self.simulation.trace(f"{screen} is a screen")
            self.simulation.happened["screen"] += 1
        first.open(None, "creates the room")
        evening.expect(lambda: first.is_playing, 30, "the room did not open")
        for friend in others[: self.rng.choice((1, 1, 2))]:
            way_in.enter(self.promises, friend, first, self.code_or_ticket())
        for number in range(evening.party.scenario.guests):
            evening.phones.append(Guest(evening.party, number))
            evening.phones[-1].start()
        if self.rng.random() < 0.85:
            first.call(first.room.start)
        evening.wait(1.5)

    def take_a_step(self):
        able = {kind: [each for each in self.friends if self.is_able(each, kind)] for kind in self.weights}
        kinds = [kind for kind in able if able[kind]]
        if not kinds:
            self.evening.wait(self.seconds - self.evening.now)
            return
        [kind] = self.rng.choices(kinds, [self.weights[each] for each in kinds])
        self.simulation.happened[kind] += 1
        if kind != "move":
            self.promises.doubts.clear()
        getattr(self, kind.replace(" ", "_"))(self.rng.choice(able[kind]))
        if self.rng.random() < HURRY_PROBABILITY:
            self.evening.wait(self.rng.choice((0.002, 0.02, 0.2, 1.0)))
        else:
            self.settle(SILENCE_S if kind in ("lose wifi", "crash") else 1.25)

    def settle(self, seconds):
        """Wait until every screen is right. `Promises` raises if one stays wrong."""
        self.evening.wait(seconds)
        self.evening.expect(lambda: not self.promises.doubts, 120, "the screens did not settle")

    def is_able(self, friend, kind):  # noqa: PLR0912  # one case for each kind of step
        room = friend.room
        is_closed = friend.process is None
        is_invited = any(each is not friend for each in self.inviters())
        is_stuck = room is not None and (room.is_paused or room.is_split)
        match kind:
            case "move" | "close":
                return room is not None
            case "leave":  # the evening would be over if the last saved room were deleted
                return room is not None and is_invited
            case "join":
                return (is_closed or is_stuck) and is_invited and friend.is_healthy
            case "join in a hurry":
                return is_closed and is_invited
            case "come and go":
                return not friend.lives and is_invited
            case "resume":
                return is_closed and bool(friend.saved_rooms())
            case "type the old code":
                return is_closed and isinstance(friend.target, str)
            case "crash":
                return not is_closed
            case "kick":
                return friend.is_playing and room.is_owner and bool(self.kickable(friend))
            case "lose wifi" | "fill disk":
                return not is_closed and friend.is_healthy
            case "regain wifi":
                return not friend.is_online
            case "free disk":
                return friend.disk.is_full
            case "continue alone":
                return room is not None and room.is_paused
            case "meet again" | "split up":
                return friend.is_playing and room.phase == "playing" and not self.is_split()
        return way_in.latest_split(friend) is not None

    def is_split(self):
        return any(each.room is not None and each.room.is_split for each in self.friends)

    def inviters(self):
        return [each for each in self.friends if each.is_playing and each.is_healthy and each.room.ticket]

    def live_inviters(self):
        """Return the friends whose game can admit a player, once the rooms have noticed the latest faults."""

        def is_live(friend):
            shown = {each.name for each in friend.people() if each.is_connected}
            return all(each.is_healthy and each.is_with(friend) for each in self.friends if each.name in shown)

        self.evening.wait(SILENCE_S, lambda: all(map(is_live, self.inviters())))
        self.settle(1.0)
        return list(filter(is_live, self.inviters()))

    def kickable(self, owner):
        return [each for each in owner.people() if each.name in NAMES and each.name != owner.name]

    def code_or_ticket(self):
        return self.rng.choice(("code", "ticket"))

    # --- the steps ---

    def move(self, friend):
        memory = self.promises.memories[friend]
        room = friend.room
        if room.phase == "lobby" and room.is_owner:
            friend.call(room.start)
        elif room.phase == "playing" and room.seat is not None and not memory.is_waiting:
            memory.note = f"move {next(self.numbers)}"
            memory.reply = friend.call(room.send, Notes.write, memory.note)
        for phone in self.evening.phones:
            if self.rng.random() < 0.5:
                phone.tap()

    def join(self, friend, preferred=None):
        if friend.room is not None:
            self.close(friend)
        self.await_exit(friend)
        if inviters := self.live_inviters():
            inviter = preferred if preferred in inviters else self.rng.choice(inviters)
            self.simulation.happened["joined after a fork"] += bool(self.simulation.happened["GenerationBegan"])
            way_in.enter(self.promises, friend, inviter, self.code_or_ticket())

    def join_in_a_hurry(self, friend):
        way_in.type_invitation(self.promises, friend, self.rng.choice(self.inviters()), self.code_or_ticket())

    def come_and_go(self, friend):
        for inviter in self.live_inviters()[:1]:
            ticket = inviter.room.ticket
            for _ in range(VISITS):
                if inviter.is_playing and friend.process is None:
                    way_in.enter(self.promises, friend, inviter, "shared ticket", ticket)
                if friend.room is not None:
                    self.leave(friend)
                    self.await_exit(friend)

    def resume(self, friend):
        newest = max(friend.saved_rooms(), key=lambda each: each.path == friend.file)
        friend.open(newest, "resumes the saved room")

    def type_the_old_code(self, friend):
        friend.open(friend.target, "types the same invitation as before")

    def close(self, friend):
        self.simulation.trace(f"{friend} closes the room")
        if friend.is_playing and (friend.room.phase == "lobby" or friend.room.seat is None):
            self.promises.give_up(friend)  # `Room.close` documents that this is a departure
        friend.call(friend.room.close)

    def leave(self, friend):
        self.simulation.trace(f"{friend} leaves")
        self.promises.give_up(friend)
        friend.call(friend.room.leave)

    def await_exit(self, friend):
        self.evening.expect(lambda: friend.process is None, 90, f"a program did not exit: {friend}'s")

    def crash(self, friend):
        friend.crash(silently=self.rng.random() < 0.5)

    def kick(self, owner):
        player = self.rng.choice(self.kickable(owner))
        target = self.friends[NAMES.index(player.name)]
        self.simulation.trace(f"{owner} kicks {target}")
        self.simulation.happened["kicked while away"] += not player.is_connected
        self.simulation.happened["kicked after a fork"] += bool(self.simulation.happened["GenerationBegan"])
        reply = owner.call(owner.room.kick, player)
        is_old_seat = player.id != target.member
        self.promises.kicks.append(
            Kick(owner, target, player.id, reply, owner.member, is_invited_again=is_old_seat)
        )

    def lose_wifi(self, friend):
        self.evening.set_wifi(friend, is_on=False)

    def regain_wifi(self, friend):
        self.evening.set_wifi(friend, is_on=True)

    def fill_disk(self, friend):
        self.simulation.trace(f"{friend}'s disk fills up")
        friend.disk.is_full = True
        if movers := [each for each in self.friends if each.is_playing]:
            self.move(self.rng.choice(movers))

    def free_disk(self, friend):
        self.simulation.trace(f"{friend} frees disk space")
        friend.disk.is_full = False

    def continue_alone(self, friend):
        together.choose(self.promises, friend, self.rng)

    def meet_again(self, friend):
        """The players of one game quit one by one, while the rest play on. Some of them then resume the game."""
        newcomers = [each for each in self.friends if not each.lives]
        for each in newcomers[:2]:
            self.join(each, friend)
        if friend not in self.live_inviters():
            return
        company = [each for each in self.friends if each.is_with(friend) and each.room.seat is not None]
        for each in self.friends:  # any other copy would give the players something else to choose
            if each not in company and each.process is not None:
                each.crash(silently=False)
        self.rng.shuffle(company)
        for each in company:
            self.play_and_quit(each, company)
        if self.rng.random() < 0.7:  # the game needs no choice if the player who quit last returns
            company = company[:-1]
        company = [each for each in company if each.saved_rooms()]
        company = self.rng.sample(company, min(len(company), self.rng.choice((1, 2, 2, 2, 3, 4))))
        for each in company:
            self.resume(each)
            self.evening.wait(self.rng.choice((0.002, 0.5, 3.0)))
        self.await_openings()
        self.settle(self.rng.choice((2.0, SILENCE_S)))
        if company and all(each.room is not None for each in company):
            self.continue_together(company)

    def continue_together(self, company):
        choosers = self.rng.sample(company, min(len(company), self.rng.choice((1, 1, 2))))
        together.continue_and_check(self.promises, company, choosers, self.rng)

    def play_and_quit(self, friend, company):
        """Make a move, after continuing alone if the others have left too abruptly, and then close or crash."""
        present = [each for each in company if each.room is not None]
        if friend not in present:
            return
        if friend.room.is_paused:
            self.continue_together(present)
        self.move(friend)
        self.settle(0.5)
        if self.rng.random() < 0.7:
            self.close(friend)
            self.await_exit(friend)
        else:
            self.promises.doubts.clear()
            self.crash(friend)
            self.settle(SILENCE_S)

    def split_up(self, friend):
        """A friend loses the Wi-Fi, and both sides play on. They meet again, perhaps more than once."""
        company = [each for each in self.friends if each.is_with(friend)]
        self.lose_wifi(friend)
        self.settle(SILENCE_S)
        for each in company:
            if each.room is not None and each.room.is_paused:
                self.continue_alone(each)
                self.settle(1.0)
        for each in company:
            if each.is_playing:
                self.move(each)
        for outage in range(self.rng.choice((1, 1, 2))):
            if outage:
                self.lose_wifi(friend)
            self.settle(self.rng.uniform(0, APART_S))
            self.regain_wifi(friend)
            self.promises.doubts.clear()
            self.evening.wait(APART_S, lambda: splits.can_keep(friend))
            for each in filter(splits.can_keep, company):
                self.simulation.happened["kept a game"] += 1
                self.keep_this_game(each)
            self.settle(2 * splits.STEADY_S)

    def keep_this_game(self, friend):
        self.promises.splits.keep(friend)

    def choose_the_other_game(self, friend):
        way_in.rejoin(self.promises, friend)

    # --- the end of the evening ---

    def reunite(self):
        """End the faults, let everyone who has taken part join the largest game, and return its notes."""
        self.simulation.trace("the faults end")
        self.promises.doubts.clear()
        self.simulation.network.offline.clear()
        friends = [each for each in self.friends if each.lives]
        for friend in friends:
            friend.disk.is_full = False
        self.evening.wait(SILENCE_S, lambda: all(map(friends[0].is_with, friends)))
        for _ in range(4 * len(friends)):
            self.await_openings()
            inviters = self.live_inviters()
            if not inviters:
                if not any(each.saved_rooms() for each in friends):
                    return []
                self.revive()
                continue
            center = max(inviters, key=lambda each: sum(map(each.is_with, friends)))
            outsiders = [each for each in friends if not each.is_with(center)]
            if not outsiders:
                return self.play_a_last_round(center, friends)
            self.join(self.rng.choice(outsiders), center)
        return self.promises.fail("no choice leads to one game")

    def await_openings(self):
        def are_done():
            return all(each.process is None or each.room is not None for each in self.friends)

        self.evening.expect(are_done, 90, "a room neither opened nor failed")

    def revive(self):
        """Get a game running: resume the saved rooms, or else continue alone."""
        closed = [each for each in self.friends if self.is_able(each, "resume")]
        paused = [each for each in self.friends if self.is_able(each, "continue alone")]
        for friend in closed:
            self.resume(friend)
        if paused:
            self.continue_alone(self.rng.choice(paused))
        self.evening.wait(10, self.inviters)

    def play_a_last_round(self, center, friends):
        for friend in friends:
            self.move(friend)
        self.settle(0.5)

        def is_agreed():
            is_waiting = any(each.is_waiting for each in self.promises.memories.values())
            is_same = all(each.is_with(center) and each.room.view == center.room.view for each in friends)
            return is_same and not is_waiting

        self.evening.expect(is_agreed, 30, "the last moves did not reach everyone")
        return center.room.view or []
