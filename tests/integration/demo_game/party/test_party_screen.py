"""The party game's screen, without its window, and phones that lock."""

import pytest
import trio

from demo_game.party.rules import SECONDS, SillyQuestions
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Page, Text
from demo_game.window.party import layout
from demo_game.window.party.controls import PRESENCE_S, Controls
from demo_game.window.party.cues import Cues
from failover.encoding.text_order import displayed
from failover.rooms import Room, saved_rooms
from tests.support.waiting import until

OWN = [f"Our question {number}?" for number in range(30)]


class Tv:
    """Does what the window does in each frame."""

    def __init__(self, laptop):
        self.laptop = laptop
        self.room = laptop.room
        self.controls = Controls(self.room, lambda: pytest.fail("the room was replaced"), trio.current_time)
        self.sounds = []
        self.has_qr_code = False
        self._cues = Cues()

    def text(self):
        self.controls.poll()
        left_s = self.room.time_left(SillyQuestions.next_step) or 0
        if sound := self._cues.update(self.room, left_s, trio.current_time()):
            self.sounds.append(sound)
        page = Page(FrameContext(1280, 720, lambda text, size, bold: len(text) * size / 2))
        self.has_qr_code = layout.draw(page, self.controls, self._cues.age_s) is not None
        return " ".join(item.text for item in page.items if isinstance(item, Text))

    async def shows(self, part):
        await until(lambda: part in self.text(), 300)

    async def runs_for(self, seconds):
        for _ in range(round(seconds * 2)):
            await trio.sleep(0.5)
            self.text()

    def press(self, *names):
        for name in names:
            self.text()
            self.controls.press(name)


async def open_tv(wifi, name="TV", code=None, **options):
    return Tv(await wifi.screen(name, code, SillyQuestions, **options))


@pytest.fixture
async def tv(wifi):
    return await open_tv(wifi)


@pytest.fixture
async def phones(wifi, tv):
    return [await wifi.guest(tv.laptop, name) for name in ("Ada", "Ben", "Cyn")]


@pytest.fixture
def short_absences(monkeypatch):
    monkeypatch.setattr(SillyQuestions, "guest_away_s", 15)


async def start(tv):
    tv.press("Enter")
    await tv.shows("Round 1 of 3")


async def answer(phones):
    for number, phone in enumerate(phones):
        assert (await phone.move("answer", number=1, text=f"Answer {number}"))["rejected"] is None


async def resume(wifi, tv, phones):
    await tv.laptop.close()
    resumed = await open_tv(wifi, code=saved_rooms(SillyQuestions)[0])
    for phone in phones:
        phone.laptop = resumed.laptop
    return resumed


async def test_a_dark_phone_is_waited_for_and_named(tv, phones):
    await start(tv)
    phones[2].is_locked = True
    await answer(phones[:2])
    await tv.runs_for(20)
    assert "Waiting for Cyn" in tv.text()
    assert "away" in tv.text()
    await answer(phones)


@pytest.mark.usefixtures("short_absences")
async def test_a_closed_tab_stops_being_waited_for_in_the_middle_of_a_step(tv, phones):
    await start(tv)
    phones[2].is_locked = True
    await answer(phones[:2])
    await tv.runs_for(SillyQuestions.guest_away_s + 12)
    assert "Vote on your phone" in tv.text()
    assert "Waiting for Ada, Ben " in tv.text()


@pytest.mark.usefixtures("short_absences")
async def test_the_lobby_lists_a_closed_tab_and_the_screen_can_remove_it(tv, phones):
    phones[0].is_locked = True
    await tv.shows("offline Ada")
    tv.press("R", "R", "R", "Enter")
    await tv.shows("Ada was removed")


async def test_each_step_and_each_revealed_answer_has_a_sound(tv, phones):
    await start(tv)
    await answer(phones)
    await tv.shows("Final round: votes count double!")
    assert tv.sounds == ["start", "turn", "hurry", "reveal", "reveal", "best", "start", "hurry", "best", "final"]


async def test_a_skipped_vote_is_explained_and_the_lobby_claims_no_own_prompts(tv, phones):
    await start(tv)
    for phone in phones:
        await phone.move("answer", number=1, text="Fig")
    await tv.shows("All answers were the same, so there is no vote.")
    tv.press("N", "N")
    await until(lambda: "Scan the code" in tv.text() and tv.room.lobby.deck)
    assert "of your own" not in tv.text()


async def test_an_arabic_winner_leads_the_title_and_stays_in_the_results_after_leaving(wifi, tv, phones):
    winner = await wifi.guest(tv.laptop, "نور")
    await start(tv)
    await answer([winner, *phones])
    await phones[0].move("vote_in_round", number=1, text="Answer 0")
    await phones[2].call("leave")
    await tv.shows("wins!")
    await winner.call("leave")
    await tv.runs_for(10)
    title, _, table = tv.text().partition("wins!")
    assert table.startswith(" 1. نور 1 2. Ben 0 2. Ada 0 ")
    assert "Cyn" not in table
    assert displayed(f"{title.split()[-1]} wins!", is_english=False).endswith(" wins!")


async def test_a_taken_name_is_explained_and_a_bot_keeps_its_own(wifi, tv, phones):
    tv.text()
    error = (await wifi.phone(tv.laptop).join("Ada"))["error"]
    assert error.startswith("Another player has that name. Choose a different one.")
    assert error.endswith("at the shared screen.")
    tv.press("D")
    await tv.shows("Add a bot")
    tv.press("B")
    await tv.shows("Beep")
    response = await wifi.phone(tv.laptop).join("beep")
    assert response["error"] == "Another player has that name."


async def test_a_new_game_keeps_the_phones_and_a_notice_does_not_cancel_it(wifi, tv, phones):
    await start(tv)
    tv.press("N")
    await wifi.guest(tv.laptop, "Dev")
    assert "Press N again" in tv.text()
    tv.press("N")
    await tv.shows("Scan the code to play")
    await start(tv)
    state = await phones[0].look()
    assert (state["match"], len(state["players"])) == (2, 4)


async def test_a_phone_cannot_make_the_screens_moves(tv, phones):
    await start(tv)
    assert "Only the shared screen" in (await phones[0].move("new_game"))["rejected"]


@pytest.mark.parametrize("ending", ["return", "key"])
async def test_a_resumed_clock_waits_for_the_phones_or_a_key(wifi, tv, phones, ending):
    await start(tv)
    phones[2].is_locked = True
    tv = await resume(wifi, tv, phones)
    await tv.runs_for(SECONDS["writing"] + PRESENCE_S)
    assert "The clock is stopped until the phones are back: Cyn" in tv.text()
    assert tv.room.time_left(SillyQuestions.next_step) > SECONDS["writing"] - 5
    if ending == "key":
        tv.press("Enter")
    else:
        phones[2].is_locked = False
    await tv.runs_for(3)
    assert not tv.room.is_clock_stopped


async def test_own_prompts_survive_a_migration_and_a_resume_and_stay_off_the_phones(wifi, tv, phones):
    await tv.room.send(SillyQuestions.set_prompts, OWN)
    second = await open_tv(wifi, "Second", tv.room.ticket)
    await trio.sleep(3)
    await start(tv)
    assert (await phones[0].look())["lobby"]["deck"] == ""
    assert sum(each.encode() in phones[0].received for each in OWN) == 1
    tv.room.leave()
    await second.shows("This screen is the host")
    await tv.laptop.close()
    await second.laptop.close()
    tv = await open_tv(wifi, "Second", next(each for each in saved_rooms(SillyQuestions) if each.name == "Second"))
    await tv.shows("Our question")
    tv.press("N", "N")
    await tv.shows("30 prompts of your own")


@pytest.mark.parametrize(("key", "notice"), [("Y", "Ada's seat has moved"), ("D", "Silly Questions")])
async def test_the_screen_asks_before_a_seat_moves_to_another_phone(wifi, tv, phones, key, notice):
    await wifi.phone(tv.laptop).join("Ada")
    await tv.shows("another phone asks for the seat of Ada")
    assert "still connected" in tv.text()
    assert f"Request {tv.room.seat_requests[0].number}" in tv.text()
    assert "To answer, open" not in tv.text()
    tv.press(key)
    await tv.shows(notice)
    assert tv.room.seat_requests == ()


async def test_an_address_that_cannot_work_is_replaced_by_the_reason(tv, monkeypatch):
    monkeypatch.setattr(Room, "url_problem", "There is no network.")
    assert "There is no network." in tv.text()
    assert "Scan" not in tv.text()
    assert not tv.has_qr_code


async def test_a_public_address_needs_no_common_wifi(wifi):
    tv = await open_tv(wifi, guest_url="https://party.example.org")
    await tv.shows("https://party.example.org/")
    assert "Wi-Fi" not in tv.text()


async def test_the_keys_answer_a_pause_and_a_split(wifi, tv):
    other = await open_tv(wifi, "Other", tv.room.code)
    await trio.sleep(3)
    other.laptop.turn_wifi_off()
    await tv.shows("Play continues within 3 s")
    tv.press("W")
    await tv.shows("chose to wait")
    for each in (tv, other):
        each.press("C")
        await each.shows("Add a bot")
        each.press("B")
        await each.shows("Beep")
    other.laptop.turn_wifi_on()
    await tv.shows("J: You give up all moves")
    tv.press("K")
    await tv.shows("Add a bot")
    tv.press("J")
    await until(lambda: "Join the other game" not in tv.text() + other.text(), 30)
