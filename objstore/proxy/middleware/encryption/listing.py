"""Decryption of the ETags in a container listing.

See doc/formats/databases.md and doc/formats/encryption.md.
"""

import logging
from typing import Any

from objstore.core.names import ClientPath
from objstore.proxy.middleware.encryption.crypto_meta import DecryptionError
from objstore.proxy.middleware.encryption.decrypt import decrypt_listing_etag
from objstore.proxy.middleware.encryption.keyring import Keyring
from objstore.runtime import green

MARK = b"swift_meta="
UNKNOWN = "unknown"
"""Replaces an ETag that cannot be decrypted. The object is still listed, and no object has this ETag."""
_ROWS_AT_A_TIME = 200
_log = logging.getLogger("objstore.encryption")


class RowDecrypter:
    """A callable that decrypts each row of one listing. `path` is the container's path."""

    def __init__(self, keyring: Keyring, path: ClientPath) -> None:
        self._keyring = keyring
        self._path = path
        self._count = 0
        self._has_failed = False

    def __call__(self, row: dict[str, Any]) -> None:
        text = row.get("hash")
        if not isinstance(text, str):
            return
        self._count += 1
        if self._count % _ROWS_AT_A_TIME == 0:
            green.sleep(0)  # Decrypting a page of 10,000 rows would noticeably delay other requests.
        try:
            row["hash"] = decrypt_listing_etag(self._keyring, self._path, text)
        except DecryptionError as error:
            row["hash"] = UNKNOWN
            if not self._has_failed:
                self._has_failed = True
                container = f"/{self._path.account}/{self._path.container}"
                _log.error(
                    "container=%r name=%r: cannot decrypt the listing ETag: %s", container, row.get("name"), error
                )
