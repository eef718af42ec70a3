"""The party game's tests use the laptops and phones of the rooms' tests."""

from tests.integration.rooms.conftest import party, wifi

__all__ = ["party", "wifi"]
