"""Draws the map: territories, outlines, dice labels and attack odds."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from demo_game.rules.land import SEA
from demo_game.rules.palette import AMBER, BACKGROUND, GREEN, SEATS, TEXT, Colour
from demo_game.rules.rules import Battle
from demo_game.table.table import Table
from demo_game.window.drawing import glyphs, hexes, shapes
from demo_game.window.drawing.hexes import MapLayout
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink, mixed
from demo_game.window.screens.aim import Aim, attackers, odds, targets
from demo_game.window.screens.attack_animation import ShownPosition

DIM_PERCENT = 34
"""The percentage of background color that is mixed into a territory that the player cannot use."""
_INK: Colour = (18, 22, 30)


@dataclass(frozen=True, slots=True)
class MapView:
    """Everything needed to draw the map for one viewer, including selection and highlights."""

    table: Table
    shown: ShownPosition
    mine: bool
    """True if the viewer can attack now."""
    aim: Aim
    pending: tuple[int, int] | None
    """The (source, target) of an attack that is awaiting a reply, or None."""
    new_dice: Mapping[int, int]
    """The number of reinforcement dice recently added to each territory."""
    taken: Collection[int]
    """The territories recently captured from the viewer."""
    colour: int
    """The index of the viewer's seat color, or -1 if the viewer is a spectator."""
    pulse: float
    """The current intensity of the pulsing outline around the attacking and defending territories.

    The value oscillates between 0 and 1. It stays at 1 if the player has turned on the reduced motion setting.
    """
    shows_cursor: bool


def draw_map(page: Page, chart: MapLayout, view: MapView) -> None:
    position = view.shown.position
    page.draw(hexes.shadow(chart), 0)
    if chart.land.bridges:
        page.draw(hexes.bridges(chart), 1)
    usable = set(attackers(position)) if view.mine else set()
    chosen = view.aim.chosen
    attackable = set(targets(position, chosen)) if view.mine and chosen != SEA else set()
    fought = _attack_territories(view)
    for territory in range(position.size.territories):
        lit = not view.mine or territory in usable | attackable or territory in fought
        owner = view.table.seats[position.owners[territory]].colour
        ground = SEATS[owner] if lit else mixed(SEATS[owner], BACKGROUND, DIM_PERCENT)
        page.draw(hexes.ground(chart, territory, ground), 1)
        page.draw(hexes.outline(chart, territory, 2.6, ink(BACKGROUND)), 2)
        label(page, chart, territory, owner, position.dice[territory], lit=lit)
    for territory in usable - {chosen}:
        page.draw(hexes.outline(chart, territory, 1.6, ink((255, 255, 255), 150)), 3)
    for territory in attackable:
        page.draw(hexes.outline(chart, territory, 2.2, ink(AMBER, 235)), 4)
    if chosen != SEA and view.mine:
        page.draw(hexes.outline(chart, chosen, 4.0, ink((255, 255, 255))), 5)
    for territory in fought:
        alpha = int(130 + 125 * view.pulse)
        page.draw(hexes.outline(chart, territory, 4.0, ink((255, 255, 255), alpha)), 5)
    if view.colour >= 0:
        for territory in view.taken:
            page.draw(hexes.outline(chart, territory, 6.5, ink(BACKGROUND)), 3)
            page.draw(hexes.outline(chart, territory, 4.0, ink(SEATS[view.colour])), 4)
    for territory, count in view.new_dice.items():
        _new_dice_badge(page, chart, territory, count)
    _cursor_and_odds(page, chart, view, attackable)


def _attack_territories(view: MapView) -> tuple[int, ...]:
    """Return the source and target territories of the current attack, or () if there is no attack.

    The current attack is the one that is being animated, or else the one that awaits the host's reply.
    """
    battle: Battle | None = view.shown.battle
    if view.shown.running and battle is not None:
        return battle.source, battle.target
    return view.pending or ()


def label(page: Page, chart: MapLayout, territory: int, colour: int, dice: int, *, lit: bool = True) -> None:
    """Draw a label at the center of a territory, showing the owner's symbol and the number of dice."""
    x, y = chart.label_at(territory)
    unit = min(1.25, chart.step / 29.0)
    width, height = 44 * unit, 23 * unit
    ground = (255, 255, 255) if lit else (186, 192, 202)
    page.draw(shapes.rounded(x - width / 2, y - height / 2, width, height, height / 2, ink(ground, 232)), 6)
    page.draw(glyphs.glyph(colour, x - 9.5 * unit, y, 14 * unit, ink(_INK)), 7)
    page.write(str(dice), x + 9 * unit, y, 17.0 * unit, _INK, room=18 * unit, bold=True, anchor="center", layer=7)


def _new_dice_badge(page: Page, chart: MapLayout, territory: int, count: int) -> None:
    """Draw a "+N" badge above a territory's label, to show how many dice the territory just received."""
    x, y = chart.label_at(territory)
    unit = min(1.25, chart.step / 29.0)
    text, size = f"+{count}", 14.0 * unit
    width, height = page.frame_context.measure(text, size, True) + 12 * unit, 19 * unit
    spot = Box(x + 4 * unit, y - 30 * unit, width, height)
    page.panel(spot, GREEN, radius=height / 2, layer=8)
    page.write(text, *spot.middle, size, _INK, room=width, bold=True, anchor="center", layer=8)


def _cursor_and_odds(page: Page, chart: MapLayout, view: MapView, attackable: set[int]) -> None:
    """Draw the keyboard cursor and the odds of winning an attack.

    The odds are for an attack on the territory under the mouse pointer or keyboard cursor.
    """
    looked = view.aim.highlighted
    if view.shows_cursor and view.aim.cursor != SEA:
        page.draw(hexes.outline(chart, view.aim.cursor, 2.4, ink((255, 255, 255))), 8)
    if looked == SEA or not view.mine or looked not in attackable:
        return
    text = odds(view.shown.position, view.aim.chosen, looked)
    x, y = chart.label_at(looked)
    width = page.frame_context.measure(text, 16.0, True) + 22
    top = y - 46 if y - 46 > 70 else y + 18
    page.panel(Box(x - width / 2, top, width, 28), (20, 26, 38), radius=14.0, layer=9)
    page.draw(shapes.frame(x - width / 2, top, width, 28, 14.0, 1.5, ink(AMBER)), 10)
    page.write(text, x, top + 14, 16.0, TEXT, room=width - 8, bold=True, anchor="center", layer=10)
