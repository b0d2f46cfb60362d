"""Copies a stopped cluster's directory so that the copy does not count as restored from a backup."""

import os
import shutil
from pathlib import Path


def copy_directory(source: Path, target: Path) -> None:
    """Keeps hard links, such as a log's witness, and gives the records of the sync states the new inode numbers."""
    copies: dict[int, str] = {}

    def copy(path: str, to: str) -> None:
        first = copies.setdefault(os.stat(path).st_ino, to)
        shutil.copy2(path, to) if first == to else os.link(first, to)

    shutil.copytree(source, target, copy_function=copy)
    for record in target.glob("cache/*/votes-*"):
        marker, inode, *_ = record.read_text().split()
        record.write_text(f"{marker} {os.stat(copies[int(inode)]).st_ino}")
