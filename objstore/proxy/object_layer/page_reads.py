"""Counts the reads of a listing that shows only some of its rows, so that a page can end after a bounded effort."""

from objstore.core.listing import WRITE_TIMES
from objstore.core.names import ClientPath
from objstore.http.wsgi.listing_rows import Row
from objstore.proxy.adapter.bound import BoundStore

_PAGE_COST = 10_000
"""The rows after which a page ends, however few of them it shows."""
_READ_COST = 200
"""What a request costs besides its rows."""


class PageReads:
    """The reads for one page of a client's request. They have the system's permissions."""

    def __init__(self, store: BoundStore) -> None:
        self._store = store
        self._cost = 0

    @property
    def is_spent(self) -> bool:
        return self._cost >= _PAGE_COST

    def size(self, wanted: int) -> int:
        """Returns the number of rows in a full response to rows()."""
        return min(wanted, self._store.page_rows or wanted)

    def rows(self, container: ClientPath, wanted: int, seal: int = 0, /, **query: str) -> list[Row]:
        """Returns rows, by default with write times. For `seal`, see BoundStore.sealed(). Raises StoreUnavailable."""
        query = {WRITE_TIMES: "true", **query, "limit": str(self.size(wanted))}
        rows = self._store.sealed(seal).page(container, query)
        self._cost += len(rows) + _READ_COST
        return rows

    def charge(self, request_count: int) -> None:
        """Counts requests that the caller has sent itself."""
        self._cost += request_count * _READ_COST
