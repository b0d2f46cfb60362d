"""The records of open uploads that a worker has read lately, so that a completion need not read its record again.

The client's metadata in a record never changes, but a remembered record shows neither that its upload is still open nor
which marks it has.
"""

from collections.abc import Mapping

from objstore.core.names import ClientPath
from objstore.proxy.object_layer.upload_marks import ReplacementQueues

_RECORDS_MAX = 256


class RememberedRecords:
    """replacements: What the worker's requests are about to announce on records."""

    def __init__(self) -> None:
        self.replacements = ReplacementQueues()
        self._headers: dict[ClientPath, Mapping[str, str]] = {}

    def get(self, name: ClientPath) -> Mapping[str, str] | None:
        return self._headers.get(name)

    def note(self, name: ClientPath, headers: Mapping[str, str] | None) -> None:
        """Remembers a record in place of the least recently read one. With None, it forgets the record."""
        self._headers.pop(name, None)
        if headers is not None:
            self._headers[name] = headers
            if len(self._headers) > _RECORDS_MAX:
                del self._headers[next(iter(self._headers))]
