"""kept.txt lists everything that any release has offered (surface.py), one item per line."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from tests.promises.surface import Offer

FILE = Path(__file__).with_name("kept.txt")
_HEAD = """\
# What releases have offered, and every later one has (tests/promises/surface.py says how to read a line).
# Add what is new, with python -m tests.promises. Remove a line only if the changelog has its upgrade step.
"""


def read() -> list[str]:
    return [line for line in FILE.read_text().splitlines() if not line.startswith("#")]


def add(lines: Iterable[str]) -> int:
    """Returns how many were new."""
    kept = set(read())
    new = set(lines) - kept
    FILE.write_text(_HEAD + "".join(f"{line}\n" for line in sorted(kept | new)))
    return len(new)


def broken(kept: Iterable[str], offers: Mapping[str, Offer]) -> Iterator[str]:
    """A line for each promise that `offers` does not keep."""
    for promise in kept:
        name, takes, text = promise.partition(" =")
        offer = offers.get(name)
        if offer is None:
            yield f"{name}: is gone"
        elif takes and not offer.accepts(text.strip()):
            yield f"{name}: does not take {text.strip()!r} any more"
