"""A game of pygame sprites in groups, which knows nothing about rooms: sheep take turns to run for clover."""

import random

import pygame


class Entity(pygame.sprite.Sprite):
    color = "green"

    def __init__(self, meadow, *groups):
        super().__init__(meadow.everything, *groups)
        self.meadow = meadow
        self.image = self.paint()
        self.rect = self.image.get_rect(center=(meadow.random.randrange(200), meadow.random.randrange(200)))

    def paint(self):
        image = pygame.Surface((20, 20), pygame.SRCALPHA)
        pygame.draw.circle(image, self.color, (10, 10), 10)
        return image


class Sheep(Entity):
    color = "white"
    target = None
    eaten = 0

    def run(self, distance):
        if self.target is None or not self.target.alive():
            self.target = self.meadow.random.choice(self.meadow.clover.sprites())
        self.rect.center = pygame.Vector2(self.rect.center).move_towards(self.target.rect.center, distance)
        self.eaten += len(pygame.sprite.spritecollide(self, self.meadow.clover, True, pygame.sprite.collide_mask))


class Meadow:
    def __init__(self, players):
        self.random = random.Random(3)
        self.everything = pygame.sprite.LayeredUpdates()
        self.clover = pygame.sprite.Group()
        self.flock = [Sheep(self) for _ in range(players)]
        for at, sheep in enumerate(self.flock):
            self.flock[at - 1].next = sheep
        self.current = self.flock[0]
        for _ in range(15):
            Entity(self, self.clover)
