"""The layouts of the campaign's clusters."""

from typing import NamedTuple


class Layout(NamedTuple):
    """Each drive has its own node, a replica or a fragment of every object, and a replica of every database.

    fragments: The numbers of data and parity fragments, or None for replicas.
    """

    name: str
    drives: int
    fragments: tuple[int, int] | None = None


LAYOUTS = {each.name: each for each in (Layout("single", 1), Layout("replicas", 3), Layout("2+2", 4, (2, 2)))}
