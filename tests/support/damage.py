"""Targeted corruption of SQLite files, in the pages of one table or index (sqlite.org/fileformat2.html)."""

from collections.abc import Callable
from pathlib import Path

from objstore.runtime.disk.sql import Connection

_CHILDREN_OF = {2: 12, 5: 12}
"""The header length of the interior pages of indexes and tables, by page type."""
_TYPE, _CELL_COUNT, _CONTENT, _LAST_CHILD = 0, slice(3, 5), slice(5, 7), slice(8, 12)


def leaves_of(path: str, name: str) -> list[int]:
    """Returns the offsets of the leaf pages of a table or an index, in order."""
    connection = Connection(path)
    (size,) = connection.execute("PRAGMA page_size").fetchone()
    (root,) = connection.execute("SELECT rootpage FROM sqlite_master WHERE name = ?", (name,)).fetchone()
    connection.close()
    data = Path(path).read_bytes()

    def below(number: int) -> list[int]:
        page = data[(number - 1) * size : number * size]
        header = _CHILDREN_OF.get(page[_TYPE])
        if header is None:
            return [(number - 1) * size]
        count = int.from_bytes(page[_CELL_COUNT], "big")
        cells = [int.from_bytes(page[at : at + 2], "big") for at in range(header, header + 2 * count, 2)]
        children = [page[at : at + 4] for at in cells] + [page[_LAST_CHILD]]
        return [leaf for child in children for leaf in below(int.from_bytes(child, "big"))]

    return below(root)


def zeroed(page: bytes) -> bytes:
    """Returns a page of zeros, as a drive does that has lost a block."""
    return bytes(len(page))


def emptied(page: bytes) -> bytes:
    """Returns a valid page without cells, like one that was written before its rows were added."""
    return page[:1] + bytes(4) + len(page).to_bytes(2, "big") + bytes(len(page) - 7)


def damage(path: str, name: str, change: Callable[[bytes], bytes], *, leaves: int | None = None) -> None:
    """Applies `change` to the first `leaves` leaf pages of a table or an index, or to all of them by default."""
    offsets = leaves_of(path, name)[:leaves]
    data = bytearray(Path(path).read_bytes())
    size = int.from_bytes(data[16:18], "big")
    for offset in offsets:
        data[offset : offset + size] = change(bytes(data[offset : offset + size]))
    Path(path).write_bytes(data)
