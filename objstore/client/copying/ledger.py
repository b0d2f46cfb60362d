"""A KeyLedger in a container of this cluster, with one small object for each key. See doc/formats/copies.md."""

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager

from objstore.client.copying.stores import SourceUnavailable
from objstore.core.errors import DomainError
from objstore.http.client.errors import PeerError
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed

_TEXT_BYTES_MAX = 64 << 20


class StoredLedger:
    """See KeyLedger. `path` is /v1/account/container, and the first write creates that container."""

    def __init__(self, client: InternalClient, path: str) -> None:
        self._client, self._path = client, path

    def read(self, key: str) -> str:
        with _as_unavailable():
            response = self._client.request("GET", self._entry(key), headers={"X-Newest": "true"})
            body = response.read(_TEXT_BYTES_MAX)
        if response.status == HTTPStatus.NOT_FOUND:
            return ""
        _require(response.status)
        return body.decode()

    def write(self, key: str, text: str) -> None:
        if not text:
            self._delete(self._entry(key))
            return
        status = self._send("PUT", self._entry(key), text.encode())
        if status == HTTPStatus.NOT_FOUND:
            _require(self._send("PUT", self._path))
            status = self._send("PUT", self._entry(key), text.encode())
        # 202 means that an entry with a later timestamp exists, which a node with a fast clock has written.
        _require(HTTPStatus.CONFLICT if status == HTTPStatus.ACCEPTED else status)

    def clear(self) -> None:
        """Removes all entries and the container. Raises SourceUnavailable, after which it can be called again."""
        with _as_unavailable():
            for page in self._client.pages(self._path):
                for row in page.rows:
                    self._delete(f"{self._path}/{row['name']}")
        self._delete(self._path)

    def _entry(self, key: str) -> str:
        return f"{self._path}/{hashlib.sha256(key.encode('utf-8', 'surrogateescape')).hexdigest()}"

    def _delete(self, path: str) -> None:
        status = self._send("DELETE", path)
        if status != HTTPStatus.NOT_FOUND:
            _require(status)

    def _send(self, method: str, path: str, body: bytes = b"") -> int:
        with _as_unavailable():
            response = self._client.request(method, path, body=[body] if body else None, length_bytes=len(body))
            response.discard()
        return response.status


def _require(status: int) -> None:
    if not is_success(status):
        raise SourceUnavailable(f"the records of the copies are unavailable (status {status})")


@contextmanager
def _as_unavailable() -> Iterator[None]:
    try:
        yield
    except (DomainError, PeerError, ListingFailed) as error:
        raise SourceUnavailable(f"the records of the copies are unavailable: {error}") from None
