"""Checks that paused players who share one history stay together, whichever of them chooses to continue."""

TOGETHER_S = 25.0
CHOICE_GAPS_S = (0.0, 0.002, 0.02, 0.2, 1.0)


def can_choose(friend):
    """Return whether the friend's screen offers to continue."""
    prompt = friend.room.prompt if friend.room is not None else None
    return prompt is not None and prompt.find("alone") is not None


def choose(promises, friend, rng):
    """Press the button, or call the method that a program without a prompt would."""
    promises.go_alone(friend)
    if can_choose(friend) and rng.random() < 0.5:
        promises.evening.world.trace(f"{friend} chooses: {friend.room.prompt.find('alone')}")
        friend.call(friend.room.prompt.find("alone").choose)
    else:
        friend.call(friend.room.continue_alone)


def continue_and_check(promises, company, choosers, rng):
    """Let some of the paused friends choose to continue. No faults occur, and no split is answered."""
    evening = promises.evening
    evening.world.happened["continued in company"] += len(company) > 1
    known = {note for each in company for note in promises.memories[each].saved_notes}
    evening.world.happened["chose on an older copy"] += any(
        not known <= promises.memories[each].notes for each in company
    )
    for friend in choosers:
        if friend.room is not None and friend.room.is_paused:
            choose(promises, friend, rng)
            evening.wait(rng.choice(CHOICE_GAPS_S))

    def are_together():
        _check_no_split(promises, company)
        return all(each.is_with(company[0]) for each in company)

    names = ", ".join(map(str, company))
    evening.expect(are_together, TOGETHER_S, f"players who chose to continue did not get into one game: {names}")
    evening.expect(
        lambda: all(known <= set(each.room.view or ()) for each in company),
        TOGETHER_S,
        f"the moves of the players who are present did not reach their game: {sorted(known)}",
    )


def _check_no_split(promises, company):
    names = {each.name for each in company}
    for friend in company:
        split = friend.room._link.connectivity.split if friend.room is not None else ()
        if others := names.intersection(each.name for each in split):
            promises.fail(f"connected players who shared one history have split: {friend} and {min(others)}")
