"""Wraps the lines of README.md, CHANGELOG.md, SECURITY.md, benchmarks/ and doc/: python -m tests.support.prose

Only lines that are too long are changed. The excess moves to the next line of the paragraph. Tables, headings and code
blocks are left alone, and no line is broken within `code` or a [link](…).
"""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / name for name in ("README.md", "CHANGELOG.md", "SECURITY.md", "benchmarks/README.md")]
PAGES += sorted((ROOT / "doc").rglob("*.md"))
LENGTH_MAX = 120
_ITEM = re.compile(r"\s*([-*+]|\d+\.)\s+")
_WHOLE = re.compile(r"`[^`]*`|\[[^\]]*\]\([^)]*\)")
_MARKUP = re.compile(r"([-*+>]|\d+[.)])(\s|$)|[#|>]|```")
"""Text that would be parsed as markup at the start of a line."""


def wrapped(text: str) -> str:
    """Returns the text of a page with no line of prose longer than LENGTH_MAX."""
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
    """Splits a line in two, and joins the second part with the next line of the same paragraph."""
    end = _end(line)
    if not end:
        return [line, *following]
    rest = line[end:].strip()
    if following and following[0].strip() and not _MARKUP.match(following[0].lstrip()):
        text = following[0].lstrip()
        return [line[:end], f"{following[0].removesuffix(text)}{rest} {text}"]
    return [line[:end], " " * _begin(line) + rest, *following]


def _end(line: str) -> int:
    """Returns the position of the last space at which the line can be broken, or 0 if there is none."""
    whole = [found.span() for found in _WHOLE.finditer(line)]
    for at in range(LENGTH_MAX, _begin(line), -1):
        is_within = any(start < at < end for start, end in whole)
        if line[at] == " " and not is_within and not _MARKUP.match(line[at:].lstrip()):
            return at
    return 0


def _begin(line: str) -> int:
    """Returns the position at which the line's text begins, after any list marker."""
    item = _ITEM.match(line)
    return item.end() if item else len(line) - len(line.lstrip())


if __name__ == "__main__":
    for page in PAGES:
        page.write_text(wrapped(page.read_text()))
