"""Converts the sprites and groups that plain pygame has saved to the attributes that pygame-ce gives them.

Plain pygame has no build for a supported Python, so every game that used it has had to change. Its sprites keep
`rect` and `image` as ordinary attributes, and their groups in a set. Its `OrderedUpdates` has a second list of its
sprites. All other classes of `pygame.sprite` are alike in both editions.
"""

import sys
from typing import Any

from failover.worlds.catalog import classes
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.libraries import SPRITE_GROUPS
from failover.worlds.format import FormName

PRIVATE_NAMES = {"rect": "_Sprite__rect", "image": "_Sprite__image"}
"""The attribute behind each property of pygame-ce's `Sprite`."""
_ORDER = "_spritelist"


def is_plain_sprite(kind: Kind, stored: FormName) -> bool:
    """Return whether plain pygame has stored a sprite that this program loads with pygame-ce."""
    sprite = _pygame_class("Sprite")
    if sprite is None or not issubclass(kind.cls, sprite) or "rect" not in vars(sprite):
        return False
    names = {*stored.attributes, *stored.absent}
    return SPRITE_GROUPS in names and names.isdisjoint(PRIVATE_NAMES.values())


def is_plain_ordered_group(kind: Kind, stored: FormName) -> bool:
    """Likewise, for an `OrderedUpdates`."""
    group = _pygame_class("OrderedUpdates")
    if group is None or not issubclass(kind.cls, group):
        return False
    return _ORDER in stored.attributes and _ORDER not in kind.declared


def renamed(kind: Kind, stored: FormName) -> FormName:
    """Return a plain sprite's form with pygame-ce's names, except where a subclass overrides the property."""
    properties = vars(_pygame_class("Sprite"))
    new_names = {
        name: private
        for name, private in PRIVATE_NAMES.items()
        if classes.class_attribute(kind.cls, name) is properties[name]
    }
    return stored._replace(attributes=tuple(new_names.get(name, name) for name in stored.attributes))


def convert_groups(attributes: dict[str, Any]) -> None:
    """Turn the set of a loaded sprite's groups into a dict."""
    if type(groups := attributes.get(SPRITE_GROUPS)) is set:
        attributes[SPRITE_GROUPS] = dict.fromkeys(groups, 0)


def convert_order(attributes: dict[str, Any]) -> None:
    """Move a loaded group's order to its dict. Nothing would remove killed sprites from the list any more."""
    order = attributes.pop(_ORDER, None)
    sprites = attributes.get("spritedict")
    if type(order) is list and type(sprites) is dict:
        positions = {id(sprite): at for at, sprite in enumerate(order)}
        for sprite in sorted(sprites, key=lambda each: positions.get(id(each), len(order))):
            sprites[sprite] = sprites.pop(sprite)


def _pygame_class(name: str) -> Any:
    return getattr(sys.modules.get("pygame.sprite"), name, None)
