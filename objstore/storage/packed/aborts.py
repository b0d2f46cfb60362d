"""Spares the writes of a batch their separate searches for an aborted version, of which a drive seldom has any."""

import time

from objstore.core.change_tokens import UNSTABLE
from objstore.runtime.disk.change_tokens import change_token_of
from objstore.storage.files.layout import ABORT_PREFIX
from objstore.storage.files.relinking import file_names


class AbortCensus:
    """Remembers whether a directory had any aborts, until the directory changes."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._token, self._has_aborts = UNSTABLE, True

    def may_have_aborts(self) -> bool:
        """The caller holds the log's lock, which every abort takes too. Raises OSError."""
        # The token is compared with the file system's clock, so this must be the real time.
        token = change_token_of(self._directory, time.time())
        if token != self._token:
            self._has_aborts = token == UNSTABLE or any(
                name.startswith(ABORT_PREFIX) for name in file_names(self._directory)
            )
            self._token = token
        return self._has_aborts
