"""The reasons for which a takeover does not go on. The arguments of each error are the lines of its message."""

from __future__ import annotations


class TakeoverError(Exception):
    """The start must end, and the operator has to act."""


class ItemsLeftOut(TakeoverError):
    """Some items cannot be imported, and the operator has not accepted that."""
