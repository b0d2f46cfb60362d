"""The records of a database that are durable, but not merged yet. The functions block, and raise OSError.

New records go to the drive's row journal with stored_format = 6, and to the database's pending file before that. Both
are read in every format, because either may still have records after a change of the format.
"""

from typing import NamedTuple

from objstore.db.location import Location
from objstore.db.pending import journal, records


class UnmergedSizes(NamedTuple):
    in_file: int
    in_journal: int


class UnmergedRecords(NamedTuple):
    in_file: bytes
    in_journal: bytes


def sizes(location: Location) -> UnmergedSizes:
    """No lock is taken, so the result is only a hint, except that 0 means that nothing was acknowledged before."""
    return UnmergedSizes(records.size(location.pending_path), journal.journal_of(location).peek(location).size)


def size(location: Location) -> int:
    return sum(sizes(location))
