"""Patterns of policies and of CORS rules: `*` is any text, `?` any one character, `${name}` a value of the request.

    matches("photos/*", "photos/cat.jpg")
    matches("home/${aws:username}/*", "home/ann/x", {"aws:username": "ann"}.get)

The value of a variable is literal text: a user called `*` matches nothing but `*`.

Clients choose both the pattern and the text, so the matcher never backtracks. The stars divide a pattern into runs of
fixed length. The first and the last run are compared in place, and each other run takes its leftmost position. That
position is found for the whole text at once, with one bit mask per character (the shift-and algorithm). The number of
steps is the length of the pattern plus the length of the text. Pure.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import NamedTuple

VariableLookup = Callable[[str], str | None]
"""Returns the value of a variable, given its lower-case name, or None if the request has none."""

RESOLVED_CHARACTERS_MAX = 65536
"""The size of a whole request head. No value of a request can equal a longer text."""

_WILDCARDS = re.compile(r"(\*+|\?+)")
_SPECIAL = re.compile(r"(\*+|\?+|\$\{[^{}]*\})")
_VERBATIM = {"${*}": "*", "${?}": "?", "${$}": "$"}
_SHORT = 128
"""Patterns up to this length are cached. In texts up to this length, str.find() is cheap even in its worst case."""
_LONG_LITERAL = 32
_LITERALS_CACHED = 1024


class _Run(NamedTuple):
    """The part of a pattern between two stars. literals: (offset, text); the gaps between them stand for `?`."""

    length: int
    literals: tuple[tuple[int, str], ...]


def variables(pattern: str) -> frozenset[str]:
    """Returns the names of the variables in a pattern, in lower case."""
    return frozenset(
        part[2:-1].strip().lower()
        for part in _SPECIAL.findall(pattern)
        if part.startswith("${") and part not in _VERBATIM
    )


def matches(pattern: str, text: str, fact: VariableLookup | None = None) -> bool:
    """Returns whether the whole text matches. A pattern with a variable that has no value matches nothing.

    fact: Resolves variables. If it is None, `${` is literal text.
    """
    if fact is not None and "${" in pattern:
        runs = _runs(pattern, fact)
    elif "?" in pattern or pattern.count("*") > 1:
        runs = _cached_runs(pattern) if len(pattern) <= _SHORT else _runs(pattern, None)
    else:
        prefix, star, suffix = pattern.partition("*")
        if not star:
            return pattern == text
        return len(text) >= len(pattern) - 1 and text.startswith(prefix) and text.endswith(suffix)
    return runs is not None and _runs_match(runs, text)


def matches_every(pattern: str, prefix: str, fact: VariableLookup) -> bool:
    """Returns whether the pattern is certain to match every text that starts with the prefix."""
    runs = _runs(pattern, fact)
    return runs is not None and len(runs) > 1 and not runs[-1].length and _runs_match(runs, prefix)


def matches_some(pattern: str, prefix: str, fact: VariableLookup) -> bool:
    """Returns whether the pattern matches any text that starts with the prefix."""
    runs = _runs(pattern, fact)
    if runs is None or (len(runs) == 1 and runs[0].length < len(prefix)):
        return False
    return all(literal.startswith(prefix[offset : offset + len(literal)]) for offset, literal in runs[0].literals)


def resolved(text: str, fact: VariableLookup) -> str | None:
    """Returns the text with its variables replaced, or None if one has no value or the result is over the limit."""
    if "${" not in text:
        return text
    parts, length = [], 0
    for part in _SPECIAL.split(text):
        value = _value(part, fact) if part.startswith("${") else part
        if value is None or (length := length + len(value)) > RESOLVED_CHARACTERS_MAX:
            return None
        parts.append(value)
    return "".join(parts)


@lru_cache(maxsize=4096)
def _cached_runs(pattern: str) -> tuple[_Run, ...] | None:
    return _runs(pattern, None)


def _runs(pattern: str, fact: VariableLookup | None) -> tuple[_Run, ...] | None:
    """Splits a pattern into runs. Returns None if a variable has no value."""
    runs: list[_Run] = []
    literals: list[tuple[int, str]] = []
    length = 0
    for part in _SPECIAL.split(pattern) if fact is not None else _WILDCARDS.split(pattern):
        if not part:
            continue
        if part[0] == "*":
            runs.append(_Run(length, tuple(literals)))
            literals, length = [], 0
        elif part[0] == "?":
            length += len(part)
        else:
            literal = _value(part, fact) if fact is not None and part.startswith("${") else part
            if literal is None:
                return None
            if literal:
                literals.append((length, literal))
            length += len(literal)
    return (*runs, _Run(length, tuple(literals)))


def _value(part: str, fact: VariableLookup) -> str | None:
    return _VERBATIM.get(part) or fact(part[2:-1].strip().lower())


def _runs_match(runs: tuple[_Run, ...], text: str) -> bool:
    first, last = runs[0], runs[-1]
    if len(runs) == 1:
        return first.length == len(text) and _is_at(first, text, 0)
    start, end = first.length, len(text) - last.length
    if start > end or not _is_at(first, text, 0) or not _is_at(last, text, end):
        return False
    # The leftmost position of each run leaves the most text for the runs that follow.
    for run in runs[1:-1]:
        position = _find(run, text, start) if start + run.length <= end else -1
        start = position + run.length
        if position < 0 or start > end:
            return False
    return True


def _is_at(run: _Run, text: str, position: int) -> bool:
    for offset, literal in run.literals:
        if not text.startswith(literal, position + offset):
            return False
    return True


def _find(run: _Run, text: str, start: int) -> int:
    """Returns the first position from `start` on at which all literals of the run match, or -1."""
    if not run.literals:
        return start
    if len(run.literals) == 1 and len(text) <= _SHORT:
        offset, literal = run.literals[0]
        found = text.find(literal, start + offset)
        return found if found < 0 else found - offset
    index = _index_of(text)
    positions = -1
    for offset, literal in run.literals:
        positions &= index.positions(literal) >> (start + offset)
        if not positions:
            return -1
    return start + (positions & -positions).bit_length() - 1


class _TextIndex:
    """The positions of literals in one text, as bit masks: bit n is set if the literal begins at position n."""

    def __init__(self, text: str) -> None:
        self._characters: dict[str, int] = {}
        self._literals: dict[str, int] = {}
        for position, character in enumerate(text):
            self._characters[character] = self._characters.get(character, 0) | 1 << position

    def positions(self, literal: str) -> int:
        if len(literal) < _LONG_LITERAL:
            return self._search(literal)
        # A policy can repeat a variable a thousand times, and its value can be as long as a header.
        if literal not in self._literals:
            if len(self._literals) >= _LITERALS_CACHED:
                self._literals.clear()
            self._literals[literal] = self._search(literal)
        return self._literals[literal]

    def _search(self, literal: str) -> int:
        found = -1
        for offset, character in enumerate(literal):
            found &= self._characters.get(character, 0) >> offset
            if not found:
                break
        return found


_index_of = lru_cache(maxsize=32)(_TextIndex)
"""All patterns of a policy are matched against the same few texts."""
