"""Checks that a live game's code or ticket gets a player in, with their seat, or gives the true reason."""

from failover import NotAdmitted
from failover.rooms import RoomClosed, Split

ENTER_S = 45.0
QUESTION_S = 15.0
CHOICES_MAX = 4


def latest_split(friend):
    """Return the split that the friend can end with `rejoin`, if any."""
    if friend.room is None or not friend.room.is_split:
        return None
    split = next((each for each in reversed(friend.events) if isinstance(each, Split)), None)
    return split if split is not None and split.can_rejoin else None


def rejoin(promises, friend):
    promises.evening.world.happened["rejoin"] += 1
    choice = friend.room.prompt.find("rejoin")
    promises.give_up(friend, choice and choice.loss)
    promises.memories[friend].reply = None
    friend.call(friend.room.rejoin)


def type_invitation(promises, friend, inviter, kind, text=None):
    """Start the friend's program with the "code" or the "ticket" on the inviter's screen, or with `text`."""
    for kick in promises.kicks:
        kick.is_invited_again |= kick.target is friend
    promises.evening.world.happened[f"typed a {kind}"] += 1
    friend.open(text or getattr(inviter.room, kind), f"types {inviter}'s {kind}")


def enter(promises, friend, inviter, kind, text=None):
    """Type an invitation, answer any split with `rejoin`, and check the outcome. No faults occur meanwhile."""
    saved_id = friend.member if friend.saved_rooms() else None
    may_be_refused = any(kick.player_id == saved_id for kick in promises.kicks)
    code = inviter.room.code
    type_invitation(promises, friend, inviter, kind, text)
    partner = _await_outcome(promises, friend, inviter)
    is_refused = isinstance(friend.refusal, NotAdmitted | RoomClosed)
    # The friend's arrival can give another copy its quorum. The inviter may then move there, and get its code.
    if is_refused and inviter.is_playing and (may_be_refused or inviter.room.code != code):
        type_invitation(promises, friend, inviter, kind, text)
        partner = _await_outcome(promises, friend, inviter)
    if partner is None:
        if inviter.is_playing:
            promises.fail(f"the live game's invitation is a dead end: {friend} typed {inviter}'s {kind}")
        return
    has_seat = any(each.id == saved_id for each in partner.people())
    if has_seat and friend.room.player.id != saved_id:
        promises.fail(f"a returning player did not get their seat back: {friend}")
    promises.evening.world.happened["entered in the old seat" if has_seat else "entered as a newcomer"] += 1


def _await_outcome(promises, friend, inviter):
    """Return a player of the game that the friend has entered, or None."""
    evening = promises.evening
    others = [each for each in evening.friends if each is not friend]
    # The copies of a game can share an invitation, which then leads to any of them.
    partners = [each for each in others if each.is_playing and each.room.code == inviter.room.code]

    def partner():
        return next(filter(friend.is_with, partners), None)

    for _ in range(CHOICES_MAX):
        evening.wait(ENTER_S, lambda: partner() or friend.process is None or latest_split(friend))
        if partner():  # this may be the friend's own side, and the question is then about to appear
            evening.wait(QUESTION_S, lambda: friend.is_with(inviter) or latest_split(friend))
        split = latest_split(friend)
        if friend.is_with(inviter) or split is None:
            break
        partners += [each for each in others if each.name in split.others]
        rejoin(promises, friend)
        evening.wait(2, lambda: friend.is_with(inviter))
    return partner()
