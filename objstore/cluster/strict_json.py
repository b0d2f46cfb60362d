"""Validation of JSON from another process, field by field, with a clear error for a missing, mistyped or oversized
field.

It is used for the files in DIR/etc that nodes exchange, and for the bodies that agents send each other. No such value
is used before it has been validated here.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from objstore.core.errors import BadRequest

_HEX = re.compile(r"[0-9a-f]*\Z")
NUMBER_MAX = (1 << 53) - 1
"""The largest integer that every JSON parser represents exactly."""


class BadFields(BadRequest):
    """The text is not a JSON object, or a field is invalid. The message names the field and what was expected."""


class Fields:
    """One JSON object. `what` is its name in error messages, such as "members file" or "body"."""

    def __init__(self, value: object, what: str) -> None:
        if not isinstance(value, dict):
            raise BadFields(f"{what}: expected a JSON object, got {_kind(value)}")
        self._value: dict[str, Any] = value  # The methods below validate these JSON values.
        self._what = what

    @classmethod
    def parse(cls, data: bytes, what: str) -> Fields:
        """Raises BadFields."""
        try:
            return cls(json.loads(data), what)
        except ValueError, RecursionError:
            raise BadFields(f"{what}: expected JSON in UTF-8") from None

    def __contains__(self, name: str) -> bool:
        return name in self._value

    def text(self, name: str, most: int = 1024) -> str:
        """Returns a printable string of at most `most` characters."""
        value = self._value.get(name)
        if not isinstance(value, str) or len(value) > most or not value.isprintable():
            raise self._invalid(name, f"printable text of at most {most} characters")
        return value

    def long_text(self, name: str, most: int) -> str:
        """Returns a string of at most `most` characters, which may have several lines."""
        value = self._value.get(name)
        if not isinstance(value, str) or len(value) > most:
            raise self._invalid(name, f"text of at most {most} characters")
        return value

    def number(self, name: str, least: int = 0, most: int = NUMBER_MAX) -> int:
        value = self._value.get(name)
        if isinstance(value, bool) or not isinstance(value, int) or not least <= value <= most:
            raise self._invalid(name, f"a whole number from {least} to {most}")
        return value

    def hexadecimal(self, name: str, size: int) -> str:
        """Returns a string of hexadecimal digits that encodes `size` bytes."""
        value = self._value.get(name)
        if not isinstance(value, str) or len(value) != 2 * size or not _HEX.match(value):
            raise self._invalid(name, f"{2 * size} hexadecimal digits")
        return value

    def truth(self, name: str) -> bool:
        value = self._value.get(name)
        if not isinstance(value, bool):
            raise self._invalid(name, "true or false")
        return value

    def object(self, name: str) -> Fields:
        return Fields(self._value.get(name), f"{self._what}: {name}")

    def objects(self, name: str, most: int) -> list[Fields]:
        """Returns a list of at most `most` objects."""
        value = self._value.get(name)
        if not isinstance(value, list) or len(value) > most:
            raise self._invalid(name, f"a list of at most {most} objects")
        return [Fields(each, f"{self._what}: {name}[{index}]") for index, each in enumerate(value)]

    def names(self, most: int) -> Iterator[str]:
        """Yields the keys of an object that is used as a map. Raises BadFields if there are more than `most`."""
        if len(self._value) > most:
            raise BadFields(f"{self._what}: expected at most {most} entries, got {len(self._value)}")
        yield from self._value

    def plain(self) -> dict[str, Any]:
        """Returns the unvalidated object, for callers that apply their own rules."""
        return self._value

    def _invalid(self, name: str, expected: str) -> BadFields:
        found = _kind(self._value[name]) if name in self._value else "nothing"
        return BadFields(f"{self._what}: {name}: expected {expected}, got {found}")


def _kind(value: object) -> str:
    """Describes a value's type without its content, which may be a secret."""
    if isinstance(value, str | list | dict):
        return f"{type(value).__name__} of length {len(value)}"
    return type(value).__name__
