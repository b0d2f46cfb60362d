"""The common beginning of several texts. The standard library has deprecated its only function for that."""

from collections.abc import Collection


def shared_prefix(texts: Collection[str]) -> str:
    """Returns the longest text with which all of them begin, or "" if there are none."""
    first, last = min(texts, default=""), max(texts, default="")
    differences = (index for index, (one, other) in enumerate(zip(first, last, strict=False)) if one != other)
    return first[: next(differences, len(first))]
