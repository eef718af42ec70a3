"""The rules of Silly Questions: everyone answers a question in secret, and then votes for the best answer.

A saved game refers to its timers by name, so renaming one, such as `next_step`, would break it.
"""

from dataclasses import replace

from demo_game.party import deck
from demo_game.party.answers import merged, normalized
from demo_game.party.prompts import BOT_ANSWERS, PROMPTS
from demo_game.party.state import ROUNDS, Match, Options
from demo_game.party.view import View, public_view
from failover.rooms import Action, Game, GameContext, InvalidMove, Player, action, lobby_move, move, timer

ANSWER_MAX = 60
SECONDS = {"writing": 60, "voting": 30, "reveal": 9}
"""The length of each step. That of the reveal counts from the moment that the best answer appears."""
BEAT_SHARE = 1 / 3
"""Each earlier answer has the stage for this share of the reveal's seconds."""
TIMER_FACTOR_MAX = 10
"""WCAG 2.2.1 asks for time limits that can be extended tenfold."""
FINAL_POINTS = 2
PRESENCE_CHECK_S = 2

Context = GameContext[Options]


class SillyQuestions(Game[Match]):
    """Each vote earns the answer's author a point. Players who give the same answer all get its points."""

    id = "org.failover.silly-questions"
    min_players = 3  # two players could only vote for each other
    max_players = 12
    lobby_type = Options
    join_in_progress = True
    continue_after_s = 5
    stop_clock_on_resume = True
    guests = True
    guest_page = "page"
    guest_away_s = 180

    def setup(self, ctx: Context) -> Match:
        match = Match([], final_points=FINAL_POINTS)
        prompts = deck.unpacked(ctx.lobby.deck) or ctx.random.sample(PROMPTS, len(PROMPTS))
        match.prompts = prompts[:ROUNDS]
        match.deck = deck.packed(prompts[ROUNDS:] + prompts[:ROUNDS])
        ctx.lobby.deck = ""
        self._start_step(match, ctx)
        return match

    # --- the players' moves ---

    @move
    def answer(self, match: Match, ctx: Context, number: int, text: str) -> None:
        """Answer in round `number`. A phone that was offline must not answer the next question by mistake."""
        _require_writing(match, number)
        if not 1 <= len(text := normalized(text)) <= ANSWER_MAX:
            raise InvalidMove(f"Write an answer of 1 to {ANSWER_MAX} characters.")
        match.answers[ctx.player.id] = text
        match.drafts.pop(ctx.player.id, None)
        match.names[ctx.player.id] = ctx.player.name
        self._continue_if_done(match, ctx)

    @move
    def save_draft(self, match: Match, ctx: Context, number: int, text: str) -> None:
        """Record what the player is typing in round `number`, which counts unless they have sent an answer."""
        _require_writing(match, number)
        match.drafts.pop(ctx.player.id, None)
        if text := normalized(normalized(text)[:ANSWER_MAX]):
            match.drafts[ctx.player.id] = text
            match.names[ctx.player.id] = ctx.player.name
        self._continue_if_done(match, ctx)

    @move
    def vote_in_round(self, match: Match, ctx: Context, number: int, text: str) -> None:
        """Vote in round `number`. A later ballot can hold the same answer, and must not get a delayed vote."""
        if number != match.round:
            raise InvalidMove("The time for that vote is up.")
        if match.step != "voting" or text not in match.ballot:  # one message, or it would confirm a guess
            raise InvalidMove("You cannot vote for that now.")
        if text == match.answers.get(ctx.player.id):
            raise InvalidMove("You cannot vote for your own answer.")
        match.votes[ctx.player.id] = text
        match.names[ctx.player.id] = ctx.player.name
        self._continue_if_done(match, ctx)

    # --- the screen's moves ---

    @lobby_move(during_match=True)
    def set_timers(self, options: Options, ctx: Context, factor: int) -> None:
        """Multiply the time for writing and voting, from the next step on."""
        _require_screen(ctx)
        if not 1 <= factor <= TIMER_FACTOR_MAX:
            raise InvalidMove(f"The timers can be 1 to {TIMER_FACTOR_MAX} times as long, got {factor}.")
        options.timer_factor = factor

    @lobby_move(during_match=True)
    def set_prompts(self, options: Options, ctx: Context, prompts: list[str]) -> None:
        """Ask these questions from the next match on. None is repeated until all have been asked."""
        _require_screen(ctx)
        prompts = [normalized(each) for each in prompts]
        if problem := deck.problem_with(prompts):
            raise InvalidMove(f"Cannot use these prompts: {problem}.")
        ctx.random.shuffle(prompts)
        options.deck = deck.packed(prompts)

    @lobby_move(during_match=True)
    def continue_match(self, options: Options, ctx: Context) -> None:
        """Start the clock of a resumed match."""
        _require_screen(ctx)
        ctx.start_clock()

    @lobby_move(during_match=True)
    def new_game(self, options: Options, ctx: Context) -> None:
        """Return to the lobby with the same players."""
        _require_screen(ctx)
        options.dismissed_match = ctx.match
        ctx.reset_ready()
        if ctx.time_left(self.next_step) is not None:
            ctx.start_clock()
            ctx.start_timer(self._abandon, 0)  # unlike a lobby move, a timer can reach the match's deck

    # --- the steps ---

    @timer
    def next_step(self, match: Match, ctx: Context) -> None:
        """Go from writing to voting, through the reveal, and then to the next round or the end."""
        if match.step == "writing":
            _close_writing(match)
        elif match.step == "voting":
            _start_reveal(match)
        elif match.unrevealed:
            match.unrevealed -= 1
        elif match.round < ROUNDS:
            _start_next_round(match)
        else:
            _end(match, ctx, _winners(match, ctx))
            return
        self._start_step(match, ctx)

    @timer
    def _abandon(self, match: Match, ctx: Context) -> None:
        _end(match, ctx, [])

    def _start_step(self, match: Match, ctx: Context) -> None:
        match.seconds = float(SECONDS[match.step])
        if match.step != "reveal":
            match.seconds *= ctx.lobby.timer_factor
        elif match.unrevealed:
            match.seconds *= BEAT_SHARE
        ctx.start_timer(self.next_step, match.seconds)
        self._update_awaited(match, ctx)

    # --- waiting for players ---

    def _update_awaited(self, match: Match, ctx: Context) -> None:
        awaited = [each for each in _expected(match, ctx) if each.id not in match.done]
        match.awaited = [each.id for each in awaited]
        if any(ctx.is_away(each) for each in awaited):  # no hook reports that a guest is no longer away
            ctx.start_timer(self._check_presence, PRESENCE_CHECK_S)

    def _continue_if_done(self, match: Match, ctx: Context) -> None:
        """End the step early once every expected player has moved, unless all of those are bots."""
        self._update_awaited(match, ctx)
        has_people = any(not each.is_bot for each in _expected(match, ctx))
        if has_people and not match.awaited:
            self.next_step(match, ctx)

    @timer
    def _check_presence(self, match: Match, ctx: Context) -> None:
        self._continue_if_done(match, ctx)

    def on_join(self, match: Match, ctx: Context) -> None:
        self._update_awaited(match, ctx)

    def on_reconnect(self, match: Match, ctx: Context) -> None:
        self._update_awaited(match, ctx)

    def on_disconnect(self, match: Match, ctx: Context) -> None:
        self._continue_if_done(match, ctx)

    def on_leave(self, match: Match, ctx: Context) -> None:
        if match.step == "writing":  # a player may have been removed for writing something rude
            match.answers.pop(ctx.player.id, None)
            match.drafts.pop(ctx.player.id, None)
        self._continue_if_done(match, ctx)

    # --- views ---

    def spectator_view(self, match: Match) -> View:
        return public_view(match, match.seconds or SECONDS[match.step])

    def view(self, match: Match, player: Player) -> View:
        return replace(
            self.spectator_view(match),
            answer=match.answers.get(player.id),
            draft=match.drafts.get(player.id),
            vote=match.votes.get(player.id),
        )

    def actions(self, match: Match, player: Player) -> list[Action]:
        """List the moves from which bots and `simulate` choose. The game's own page does not need them."""
        if match.step == "reveal" or player.id in match.done:
            return []
        if match.step == "voting":
            others = [text for text in match.ballot if text != match.answers.get(player.id)]
            return [action(SillyQuestions.vote_in_round, match.round, text, label=text) for text in others]
        if player.is_bot:
            unused = [text for text in BOT_ANSWERS if text not in match.ballot]
            return [action(SillyQuestions.answer, number=match.round, text=text) for text in unused]
        return [action(SillyQuestions.answer, number=match.round, label="Answer")]


def _require_writing(match: Match, number: int) -> None:
    if (match.round, match.step) != (number, "writing"):
        raise InvalidMove("The time for answers is up.")


def _require_screen(ctx: Context) -> None:
    if ctx.player.is_guest or not ctx.player.is_owner:
        raise InvalidMove("Only the shared screen can do that.")


def _expected(match: Match, ctx: Context) -> list[Player]:
    """Return the players for whom this step waits. A quick writer's phone can be dark for the whole of it."""
    if match.step == "reveal":
        return []
    authors = match.answers if match.step == "voting" else {}
    seated = [each for each in ctx.players if not each.has_left]
    return [each for each in seated if each.is_connected or ctx.is_away(each) or each.id in authors]


def _close_writing(match: Match) -> None:
    # Merging any earlier would change a player's own answer, and so confirm a guess at another's.
    match.answers = merged(match.drafts | match.answers)
    match.drafts = {}
    if len(match.ballot) > 1:
        match.step = "voting"
    else:
        _start_reveal(match)


def _start_reveal(match: Match) -> None:
    match.step = "reveal"
    match.unrevealed = max(0, len(match.ballot) - 1)
    for author, text in match.answers.items():
        match.scores[author] = match.scores.get(author, 0) + match.points_for(text)


def _start_next_round(match: Match) -> None:
    match.round += 1
    match.step = "writing"
    match.answers = {}
    match.votes = {}


def _winners(match: Match, ctx: Context) -> list[str]:
    seated = [each for each in ctx.players if not each.has_left]
    best = max((match.scores.get(each.id, 0) for each in seated), default=0)
    return [each.name for each in seated if 0 < match.scores.get(each.id, 0) == best]


def _end(match: Match, ctx: Context, winners: list[str]) -> None:
    ctx.lobby.deck = ctx.lobby.deck or match.deck  # a deck that was set during the match replaces the old one
    # The results list everyone who has a score, so that they stay the same if a player leaves afterward.
    match.scores = {each.id: match.scores.get(each.id, 0) for each in ctx.players if not each.has_left}
    match.unrevealed = 0
    ctx.end(winners)
