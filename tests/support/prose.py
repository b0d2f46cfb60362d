"""Wraps the lines of README.md, CHANGELOG.md, SECURITY.md and doc/: python -m tests.support.prose

Only lines that are too long are touched: what does not fit goes to the next line of its paragraph. Tables, headings and
code stay, and no line ends within `code` or a [link](…).
"""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", ROOT / "CHANGELOG.md", ROOT / "SECURITY.md", *sorted((ROOT / "doc").rglob("*.md"))]
LENGTH_MAX = 120
_ITEM = re.compile(r"\s*([-*+]|\d+\.)\s+")
_WHOLE = re.compile(r"`[^`]*`|\[[^\]]*\]\([^)]*\)")
_MARKUP = re.compile(r"([-*+>]|\d+[.)])(\s|$)|[#|>]|```")
"""What would begin something else at the beginning of a line."""


def wrapped(text: str) -> str:
    """The text of a page with no line of prose above LENGTH_MAX."""
    lines = text.split("\n")
    is_fenced = is_code = False
    at = 0
    while at < len(lines):
        line = lines[at]
        begins = at == 0 or not lines[at - 1].strip() or lines[at - 1].startswith("#")
        is_fenced ^= line.lstrip().startswith("```")
        is_code = line.startswith("    ") and (is_code or begins and not _ITEM.match(line))
        if len(line) > LENGTH_MAX and not (is_fenced or is_code or line.lstrip().startswith(("|", "#"))):
            lines[at : at + 2] = _broken(line, lines[at + 1 : at + 2])
        at += 1
    return "\n".join(lines)


def _broken(line: str, following: list[str]) -> list[str]:
    """The line in two, the second of which takes up the next one of the same paragraph."""
    end = _end(line)
    if not end:
        return [line, *following]
    rest = line[end:].strip()
    if following and following[0].strip() and not _MARKUP.match(following[0].lstrip()):
        text = following[0].lstrip()
        return [line[:end], f"{following[0].removesuffix(text)}{rest} {text}"]
    return [line[:end], " " * _begin(line) + rest, *following]


def _end(line: str) -> int:
    """Where the line may end: the last blank that fits; 0 for nowhere."""
    whole = [found.span() for found in _WHOLE.finditer(line)]
    for at in range(LENGTH_MAX, _begin(line), -1):
        is_within = any(start < at < end for start, end in whole)
        if line[at] == " " and not is_within and not _MARKUP.match(line[at:].lstrip()):
            return at
    return 0


def _begin(line: str) -> int:
    """Where its text begins, behind the mark of an item."""
    item = _ITEM.match(line)
    return item.end() if item else len(line) - len(line.lstrip())


if __name__ == "__main__":
    for page in PAGES:
        page.write_text(wrapped(page.read_text()))
