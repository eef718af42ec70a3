"""The world of Bumpers, in which two teams knock balls into each other's goals. It knows nothing of networks."""

import itertools
import random

from pygame import Vector2

WIDTH = 900
HEIGHT = 500
GOAL_HEIGHT = 150
TEAMS = ("Blue", "Orange")
WINNING_SCORE = 10
ACCELERATION = 1500  # all distances are in pixels, and all times in seconds
DASH_SPEED = 800
DASH_COOLDOWN = 1.5
BALL_SPEEDS = (110, 900)


class Disc:
    radius: float
    mass: float
    drag: float

    def __init__(self, position: Vector2) -> None:
        self.position = position
        self.velocity = Vector2()

    def update(self, dt: float) -> None:
        self.velocity *= 1 - self.drag * dt
        self.position += self.velocity * dt
        for axis, size in enumerate((WIDTH, HEIGHT)):
            inside = min(max(self.position[axis], self.radius), size - self.radius)
            if (self.position[axis] - inside) * self.velocity[axis] > 0:
                self.velocity[axis] *= -1
            self.position[axis] = inside

    def collide(self, other: Disc) -> None:
        offset = other.position - self.position
        overlap = self.radius + other.radius - offset.length()
        if overlap <= 0 or offset.length() == 0:
            return
        normal = offset.normalize()
        closing_speed = max(0, (self.velocity - other.velocity).dot(normal))
        share = other.mass / (self.mass + other.mass)
        self.position -= normal * overlap * share
        self.velocity -= normal * 2 * closing_speed * share
        other.position += normal * overlap * (1 - share)
        other.velocity += normal * 2 * closing_speed * (1 - share)


class Ball(Disc):
    radius = 11
    mass = 1
    drag = 0.5

    def __init__(self) -> None:
        super().__init__(Vector2(WIDTH / 2, random.uniform(50, HEIGHT - 50)))
        self.velocity = Vector2(0, random.choice((-250, 250))).rotate(random.uniform(-35, 35))

    def update(self, dt: float) -> None:
        if self.velocity.length() > 0:
            self.velocity.clamp_magnitude_ip(*BALL_SPEEDS)
        super().update(dt)

    def is_in_goal(self) -> bool:
        is_at_end = not self.radius < self.position.x < WIDTH - self.radius
        return is_at_end and abs(self.position.y - HEIGHT / 2) < GOAL_HEIGHT / 2


class Car(Disc):
    radius = 24
    mass = 4
    drag = 4

    def __init__(self, number: int, name: str) -> None:
        row, self.team = divmod(number, 2)
        super().__init__(Vector2((160, WIDTH - 160)[self.team], HEIGHT / 2 + (0, -130, 130)[row % 3]))
        self.name = name
        self.steering = Vector2()
        self.cooldown = 0.0

    def steer(self, x: int, y: int) -> None:
        self.steering = Vector2(x, y).normalize() if x or y else Vector2()

    def dash(self) -> None:
        if self.cooldown == 0 and self.steering.length() > 0:
            self.velocity = self.steering * DASH_SPEED
            self.cooldown = DASH_COOLDOWN

    def update(self, dt: float) -> None:
        self.velocity += self.steering * ACCELERATION * dt
        self.cooldown = max(0.0, self.cooldown - dt)
        super().update(dt)


class World:
    def __init__(self, names: list[str]) -> None:
        self.cars = {number: Car(number, name) for number, name in enumerate(names)}
        self.balls = [Ball() for _ in range(3)]
        self.scores = [0, 0]
        self.flashes = [0.0, 0.0]  # for how much longer each team's goal lights up
        self.winner = ""

    def add_car(self, number: int, name: str) -> None:
        self.cars[number] = Car(number, name)

    def update(self, dt: float) -> None:
        discs = [*self.cars.values(), *self.balls]
        for first, second in itertools.combinations(discs, 2):
            first.collide(second)
        for disc in discs:
            disc.update(dt)
        self.flashes = [max(0.0, each - dt) for each in self.flashes]
        for number, ball in enumerate(self.balls):
            if ball.is_in_goal():
                self.score(0 if ball.position.x > WIDTH / 2 else 1)
                self.balls[number] = Ball()

    def score(self, team: int) -> None:
        self.scores[team] += 1
        self.flashes[1 - team] = 0.6
        if self.scores[team] >= WINNING_SCORE:
            self.winner = TEAMS[team]
