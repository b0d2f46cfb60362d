"""The description of one stored write, for tools that are given the path of a file (inspection.py)."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

COPY_SUFFIX = ".record"
"""Follows the name of a packed record that was copied to the quarantine."""


class StoredFile(NamedTuple):
    """One PUT, POST or DELETE as it is stored. Nothing in it has been verified.

    name: The path /account/container/object.
    headers: The unmerged headers, as WSGI strings by lower-case name.
    size: The number of bytes stored for the body.
    body: Reads the body in pieces and raises OSError. It is None for a POST or a DELETE.
    hash_hex, partition, policy_index: Where the write is stored. The index is None outside a policy's directory.
    """

    name: str
    headers: dict[str, str]
    size: int
    body: Callable[[], Iterator[bytes]] | None
    hash_hex: str
    partition: str
    policy_index: int | None


class PackedRecord(NamedTuple):
    """One PUT, POST or DELETE of a packed object, with its name (resolve.py) and its place."""

    name: str
    volume: Path
    offset: int
    content: StoredFile
