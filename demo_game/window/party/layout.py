"""Lays out the shared screen for the current state of a room. The result is plain data, and needs no display."""

from demo_game.party import deck
from demo_game.party.opening import PartyRoom
from demo_game.party.prompts import PROMPTS
from demo_game.party.rules import SECONDS, SillyQuestions
from demo_game.rules.palette import Colour
from demo_game.window.drawing import shapes
from demo_game.window.drawing.page import Box, Page
from demo_game.window.party.controls import Controls
from demo_game.window.party.people import draw_invitation, draw_player
from demo_game.window.party.stage import draw_results, draw_round
from demo_game.window.party.style import GREEN, NIGHT, PANEL, PINK, QUIET, RAISED, WHITE, YELLOW, centered, grid
from failover.rooms import SeatRequested

REQUEST_HEIGHT = 76


def safety(room: PartyRoom) -> tuple[str, Colour]:
    """Return a sentence on what the game would survive, and its color."""
    if room.is_paused or room.is_closed or room.phase == "connecting":
        return "The game is not running", PINK
    if lost := room.failures_survived:
        return f"The game survives losing {'any one laptop' if lost == 1 else f'any {lost} laptops'}", GREEN
    if room.survives_crash:
        return "The game survives a crash, but a power cut pauses it briefly", GREEN
    return "The game stops if this laptop does", YELLOW


def draw(page: Page, controls: Controls, age_s: float) -> Box | None:
    """Fill the page, and return the square in which the QR code belongs, if it is shown.

    Args:
        age_s: The time since the step began, or since the latest answer was revealed.
    """
    room = controls.room
    width, height = page.frame_context.width, page.frame_context.height
    if controls.seat_request is None:
        _header(page, room)
    else:
        _seat_request(page, controls.seat_request, Box(40, 6, width - 80, REQUEST_HEIGHT))
    _key_bar(page, controls.keys(), height - 50)
    centered(page, controls.notice, Box(40, height - 91, width - 80, 38), 20, YELLOW, is_english=True)

    body = Box(40, 88, width - 80, height - 180)
    if not controls.is_running:
        _interruption(page, controls, body)
        return None
    view = room.view
    if view is None or room.lobby.dismissed_match == room.match:
        return _lobby(page, controls, body)
    stage = Box(body.x, body.y, body.width - 320, body.height)
    if room.phase == "over":
        draw_results(page, room, view, stage, age_s)
    else:
        draw_round(page, room, view, stage, room.time_left(SillyQuestions.next_step) or 0.0, age_s)
    return _sidebar(page, controls, Box(body.right - 296, body.y, 296, body.height))


def _header(page: Page, room: PartyRoom) -> None:
    right = page.frame_context.width - 40
    page.write("Silly Questions", 40, 44, 32, YELLOW, room=320, bold=True)
    sentence, colour = safety(room)
    page.write(sentence, right, 32, 17, colour, room=800, anchor="right")
    if room.code and colour != PINK:
        role = "This screen is the host" if room.is_host else "This screen is a backup"
        hint = f"{role}  ·  Add a laptop: demo-game party {room.code}"
        page.write(hint, right, 57, 17, QUIET, room=860, anchor="right")


def _seat_request(page: Page, request: SeatRequested, box: Box) -> None:
    """Draw the request in place of the header, so that the round stays visible."""
    advice = "Press Y only if that player's phone shows this number. Otherwise, press D."
    if request.is_connected:
        advice = "Careful: that player's phone is still connected, so this may be someone else. Press Y or D."
    page.panel(box, PINK if request.is_connected else YELLOW, radius=14, layer=0)
    title = f"Request {request.number}: another phone asks for the seat of {request.name}"
    page.write(title, box.middle[0], box.y + 24, 26, NIGHT, room=box.width - 30, bold=True, anchor="center")
    page.write(advice, box.middle[0], box.y + 55, 20, NIGHT, room=box.width - 30, anchor="center")


def _interruption(page: Page, controls: Controls, body: Box) -> None:
    room = controls.room
    title = "Connecting…"
    if room.is_paused:
        title = "Paused"
    elif room.is_closed:
        title = "The room is closed"
    column = body.inset(120, 0)
    middle = body.middle[1]
    centered(page, title, Box(column.x, middle - 190, column.width, 140), 72, bold=True)
    if (prompt := room.prompt) is None:
        return
    centered(page, prompt.text, Box(column.x, middle - 50, column.width, 110), 26, YELLOW, is_english=True)
    lines = [f"{key}: {choice}" for key, choice in controls.choices().items()]
    if (pause := room.pause) and pause.why_no_countdown:
        lines.insert(0, "If the game was closed on the missing laptop, run demo-game party there again.")
    for index, line in enumerate(lines):
        centered(page, line, Box(column.x, middle + 80 + 40 * index, column.width, 36), 22, QUIET)


def _lobby(page: Page, controls: Controls, body: Box) -> Box | None:
    room = controls.room
    right = Box(body.x + 560, body.y, body.width - 560, body.height)
    title = "Phones cannot join" if room.url_problem else "Scan the code to play"
    page.write(title, right.x, right.y + 30, 42, WHITE, room=right.width, bold=True)
    page.write(_lobby_status(room), right.x, right.y + 80, 21, QUIET, room=right.width)
    page.write(_choices(room), right.x, right.bottom - 12, 19, QUIET, room=right.width)
    players = controls.roster()
    for index, box in enumerate(grid(Box(right.x, right.y + 118, right.width, right.height - 154), 2, 6)):
        if index < len(players):
            draw_player(page, room, players[index], box, controls.selected)
        else:
            page.draw(shapes.frame(box.x, box.y, box.width, box.height, 10, 2, shapes.ink(PANEL)))
    return draw_invitation(page, room, Box(body.x, body.y, 520, body.height), 28)


def _lobby_status(room: PartyRoom) -> str:
    missing = SillyQuestions.min_players - len(room.lineup)
    status = f"Waiting for {missing} more. Bots count too." if missing > 0 else "Start when everyone is here."
    if room.url_problem or room.url.startswith("https://"):
        return status
    return f"Use the same Wi-Fi. {status}"


def _choices(room: PartyRoom) -> str:
    factor = room.lobby.timer_factor
    timers = f"{SECONDS['writing'] * factor} s to write, {SECONDS['voting'] * factor} s to vote"
    prompts = deck.unpacked(room.lobby.deck)
    if prompts and set(prompts) != set(PROMPTS):
        return f"{timers}  ·  {len(prompts)} prompts of your own"
    return timers


def _sidebar(page: Page, controls: Controls, side: Box) -> Box | None:
    invitation = Box(side.x, side.y, side.width, 190)
    players = controls.roster()
    step = min(44, (side.height - 196) / max(1, len(players)))
    for index, player in enumerate(players):
        row = Box(side.x, invitation.bottom + 10 + index * step, side.width, step - 4)
        draw_player(page, controls.room, player, row, controls.selected)
    return draw_invitation(page, controls.room, invitation, 15)


def _key_bar(page: Page, labels: dict[str, str], y: float) -> None:
    x = 40.0
    for key, label in labels.items():
        cap = Box(x, y, page.frame_context.measure(key, 16, True) + 20, 30)
        if cap.right + 10 + page.frame_context.measure(label, 18, False) > page.frame_context.width:
            return
        page.panel(cap, RAISED, radius=7, layer=0)
        page.write(key, *cap.middle, 16, WHITE, room=cap.width, bold=True, anchor="center")
        end = cap.right + 10 + page.write(label, cap.right + 10, cap.middle[1], 18, QUIET, room=400)
        page.target(key, Box(x, y, end - x, cap.height))
        x = end + 24
