"""The window and the keyboard of Bumpers. Like the model, they know nothing of networks."""

import functools
import math
from collections.abc import Callable

import pygame
from model import DASH_COOLDOWN, GOAL_HEIGHT, HEIGHT, WIDTH, Car, Disc, World
from pygame import Color, Rect, Surface, Vector2

RGB = tuple[int, int, int]
Events = list[pygame.event.Event]

FIELD = Rect(30, 70, WIDTH, HEIGHT)
SIZE = (WIDTH + 60, HEIGHT + 115)
NIGHT = (9, 12, 24)
FLOOR = (17, 24, 45)
GRID = (23, 32, 58)
LINES = (54, 72, 118)
WHITE = (240, 244, 255)
GRAY = (150, 163, 196)
TEAM_COLORS = ((64, 196, 255), (255, 150, 64))


def open_window(name: str) -> Surface:
    pygame.display.init()
    pygame.font.init()
    pygame.display.set_caption(f"Bumpers: {name}")
    return pygame.display.set_mode(SIZE)


def pressed_keys(get_events: Callable[[], Events] = pygame.event.get) -> list[int] | None:
    """Return the keys that were pressed since the last call, or None if the window was closed."""
    events = get_events()
    if any(event.type == pygame.QUIT for event in events):
        return None
    return [event.key for event in events if event.type == pygame.KEYDOWN]


def held_direction() -> tuple[int, int]:
    keys = pygame.key.get_pressed()
    return keys[pygame.K_RIGHT] - keys[pygame.K_LEFT], keys[pygame.K_DOWN] - keys[pygame.K_UP]


def draw(screen: Surface, world: World | None, me: int | None, *, status: str, banner: str) -> None:
    draw_game(screen, world, me, banner=banner)
    write(screen, status, 22, GRAY, midright=(FIELD.right, 38))
    pygame.display.flip()


def draw_game(screen: Surface, world: World | None, me: int | None, *, banner: str = "", keys: str = "") -> None:
    screen.blit(background(), (0, 0))
    if world is not None:
        draw_world(screen, world, me)
    write(screen, f"Arrows: steer    Space: dash    {keys}", 22, GRAY, midleft=(FIELD.left, FIELD.bottom + 24))
    if banner:
        height = rendered(banner, 32, WHITE).get_height() + 56
        screen.fill((70, 70, 90), FIELD.inflate(0, height - HEIGHT), pygame.BLEND_RGB_MULT)
        write(screen, banner, 32, WHITE, center=FIELD.center)


def draw_world(screen: Surface, world: World, me: int | None) -> None:
    for team, color in enumerate(TEAM_COLORS):
        write(screen, str(world.scores[team]), 60, color, center=(FIELD.left + 30 + 80 * team, 38))
        if flash := world.flashes[team]:
            shine(screen, Vector2(goal(team).center), color, 20 * math.ceil(16 * flash))
    for ball in world.balls:
        draw_disc(screen, ball, WHITE)
    for number, car in world.cars.items():
        draw_car(screen, car, is_mine=number == me)


def draw_disc(screen: Surface, disc: Disc, color: RGB) -> None:
    center = disc.position + FIELD.topleft
    screen.set_clip(FIELD)
    for step in range(10, 0, -1):  # a tail, which grows with the speed
        shade = Color(FLOOR).lerp(color, 0.4 - 0.035 * step)
        pygame.draw.circle(screen, shade, center - disc.velocity * 0.016 * step, disc.radius * (1 - 0.06 * step))
    screen.set_clip(None)
    shine(screen, center, color, round(3 * disc.radius))
    pygame.draw.aacircle(screen, color, center, disc.radius)


def draw_car(screen: Surface, car: Car, *, is_mine: bool) -> None:
    color = TEAM_COLORS[car.team]
    center = car.position + FIELD.topleft
    charge = 1 - car.cooldown / DASH_COOLDOWN
    draw_disc(screen, car, color)
    pygame.draw.aacircle(screen, NIGHT, center, car.radius - 5)
    pygame.draw.aacircle(screen, WHITE if is_mine else color, center + car.steering * 6, 3 + 8 * charge)
    write(screen, car.name[:12], 22, WHITE if is_mine else color, center=(center.x, center.y - car.radius - 14))


def goal(team: int) -> Rect:
    return Rect((FIELD.left - 8, FIELD.right - 2)[team], FIELD.centery - GOAL_HEIGHT // 2, 10, GOAL_HEIGHT)


@functools.cache
def background() -> Surface:
    image = Surface(SIZE)
    image.fill(NIGHT)
    image.fill(FLOOR, FIELD)
    for x in range(FIELD.left, FIELD.right, 50):
        pygame.draw.line(image, GRID, (x, FIELD.top), (x, FIELD.bottom))
    for y in range(FIELD.top, FIELD.bottom, 50):
        pygame.draw.line(image, GRID, (FIELD.left, y), (FIELD.right, y))
    pygame.draw.rect(image, LINES, FIELD.inflate(6, 6), 3, border_radius=8)
    pygame.draw.line(image, LINES, FIELD.midtop, FIELD.midbottom, 2)
    pygame.draw.aacircle(image, LINES, FIELD.center, 75, 2)
    for team, color in enumerate(TEAM_COLORS):
        shine(image, Vector2(goal(team).center), color, 150)
        pygame.draw.rect(image, color, goal(team), border_radius=5)
    return image


def shine(screen: Surface, center: Vector2, color: RGB, radius: int) -> None:
    screen.blit(glow(color, radius), center - (radius, radius), special_flags=pygame.BLEND_RGB_ADD)


@functools.cache
def glow(color: RGB, radius: int) -> Surface:
    image = Surface((2 * radius, 2 * radius))
    for ring in range(radius, 0, -2):
        pygame.draw.circle(
            image, Color("black").lerp(color, 0.45 * (1 - ring / radius) ** 2), (radius, radius), ring
        )
    return image


def write(screen: Surface, text: str, size: int, color: RGB, **anchor: tuple[float, float]) -> None:
    image = rendered(text, size, color)
    screen.blit(image, image.get_rect(**anchor))


@functools.lru_cache(64)
def rendered(text: str, size: int, color: RGB) -> Surface:
    return pygame.font.Font(None, size).render(text, True, color, wraplength=WIDTH - 40)
