"""Tells the keymaster.conf that a new cluster has generated from one that an operator has written.

objstore repairs the mode of its own file, and refuses an operator's file whose mode is too open.
"""

from pathlib import Path

HEADING = "# The root secrets of server-side encryption."
"""The beginning of the generated file in every release."""


def is_generated(path: Path) -> bool:
    try:
        with open(path, "rb") as file:
            return file.read(len(HEADING)) == HEADING.encode()
    except OSError:
        return False
