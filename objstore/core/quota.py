"""Quotas as they stand in metadata, a whole number of bytes or of objects, and what they leave. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from itertools import chain, repeat

from objstore.core.errors import BodyTooLarge

EXCEEDED = "Upload exceeds quota."
"""The start of every refusal by a quota. Swift's clients know this sentence."""
_DIGITS_AT_MOST = 18


class QuotaExceeded(BodyTooLarge):
    """A body of unknown length has passed what a quota leaves. reason: from Room.refusal()."""

    def __init__(self, limit_bytes: int, reason: str) -> None:
        super().__init__(limit_bytes)
        self.args = (reason,)


def is_settable(text: str) -> bool:
    """Whether a client may set this: a whole number, or nothing, which removes the quota."""
    text = text.strip()
    return not text or _is_number(text)


def limit_of(metadata: Mapping[str, str], name: str) -> int | None:
    """The quota under this name; None when there is none, or the stored text is not a number."""
    text = metadata.get(name, "").strip()
    return int(text) if _is_number(text) else None


@dataclass(frozen=True, slots=True)
class Usage:
    """What an upload takes, or what it frees."""

    size_bytes: int = 0
    count: int = 0


Quotas = tuple[tuple[int | None, int], ...]
"""(quota or None, what is used of it), of each that counts."""


@dataclass(frozen=True, slots=True)
class Room:
    """What quotas leave. freed: what an upload takes the place of. names: what messages call the quotas, in their
    order."""

    of_bytes: Quotas = ()
    of_count: Quotas = ()
    freed: Usage = Usage()
    names: tuple[str, ...] = ()

    @property
    def size_bytes(self) -> int | None:
        """Below zero where more is there already, None where there is no quota."""
        return _left(self.of_bytes, self.freed.size_bytes)

    @property
    def count(self) -> int | None:
        return _left(self.of_count, self.freed.count)

    @property
    def is_limited(self) -> bool:
        return self.size_bytes is not None or self.count is not None

    def takes(self, usage: Usage) -> bool:
        size_bytes, count = self.size_bytes, self.count
        return (size_bytes is None or usage.size_bytes <= size_bytes) and (count is None or usage.count <= count)

    def refusal(self, usage: Usage) -> str:
        """The message for an upload that does not fit: each quota that it exceeds, and how much of that is used."""
        sentences = [EXCEEDED]
        for unit, quotas, needed, freed in (
            ("byte", self.of_bytes, usage.size_bytes, self.freed.size_bytes),
            ("object", self.of_count, usage.count, self.freed.count),
        ):
            for (limit, used), name in zip(quotas, chain(self.names, repeat("quota")), strict=False):
                if limit is not None and needed > limit - max(0, used - freed):
                    sentences.append(f"The {name} is {limit} {unit}{'' if limit == 1 else 's'}, with {used} in use.")
        return " ".join(sentences)

    def after(self, freed: Usage) -> Room:
        return replace(self, freed=freed)


NO_QUOTA = Room()


def _left(quotas: Quotas, freed: int) -> int | None:
    """By the narrowest. Totals lag behind: what is freed and not counted yet makes no more room than there is."""
    return min((quota - max(0, used - freed) for quota, used in quotas if quota is not None), default=None)


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= _DIGITS_AT_MOST
