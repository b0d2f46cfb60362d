"""A client of MinIO's admin API, which both a MinIO source and the destination serve."""

import json
import secrets
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from objstore.client.errors import ClientError, RequestRefused
from objstore.client.s3 import S3Client, S3Credentials, S3Refused
from objstore.http.status import HTTPStatus
from objstore.runtime.minio_bodies import BodyAlgorithm, UndecryptableBody, decrypt_body, encrypt_body

_PREFIX = "minio/admin/v3/"
_ENCRYPTED = frozenset({
    "add-user", "add-service-account", "list-users", "list-access-keys-bulk", "info-service-account",
})  # fmt: skip
"""The routes whose request, or for a GET whose response, is encrypted with the caller's secret key."""
_NO_KEY = "the store does not know the access key"


def is_minio(s3: S3Client) -> bool:
    """Returns whether a store is MinIO, even behind a gateway that replaces the Server header. Raises ClientError.

    Only MinIO may be asked for identities. In another store, the admin API's paths are objects in someone's bucket.
    """
    try:
        headers = s3.request("HEAD", f"no-such-bucket-{secrets.token_hex(8)}").headers
    except S3Refused as error:
        headers = error.headers
    return headers.get("server", "").startswith("MinIO") or "x-minio-error-code" in headers


class MinioAdmin:
    """All methods raise ClientError, whose subclass S3Refused carries the error code. No message contains a body."""

    def __init__(self, s3: S3Client) -> None:
        self.s3 = s3

    def download(self, route: str, query: Mapping[str, str] | None = None) -> bytes:
        return self._send("GET", route, query or {}, b"")

    def read(self, route: str, **query: str) -> Any:
        """Returns the JSON of a response. The caller takes it apart inside parsing()."""
        body = self.download(route, query)
        with parsing(f"the response to {route}"):
            return json.loads(decrypt_body(self.s3.credentials.secret, body) if route in _ENCRYPTED else body)

    def write(self, method: str, route: str, query: Mapping[str, str], content: object = None) -> None:
        body = b"" if content is None else json.dumps(content, separators=(",", ":")).encode()
        if route in _ENCRYPTED:
            body = encrypt_body(self.s3.credentials.secret, body, BodyAlgorithm.PBKDF2_AES)
        self._send(method, route, query, body)

    def quota(self, bucket: str) -> int:
        """Returns a bucket's quota in bytes, or 0 if it has none."""
        found = self.read("get-bucket-quota", bucket=bucket)
        with parsing("the quota"):
            return int(found.get("size") or found.get("quota") or 0)

    def set_quota(self, bucket: str, size_bytes: int) -> None:
        self.write("PUT", "set-bucket-quota", {"bucket": bucket}, {"size": size_bytes, "quotatype": "hard"})

    def has(self, kind: str, name: str) -> bool:
        """Returns whether a user or a group exists."""
        try:
            self.download(*(("group", {"group": name}) if kind == "group" else ("user-info", {"accessKey": name})))
        except S3Refused as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return False
        return True

    def accepts(self, key_id: str, secret: str) -> bool | None:
        """Returns whether a key has this secret, or None if the store has no active key with the ID."""
        try:
            S3Client(self.s3.account, [S3Credentials(key_id, secret)], no_key=_NO_KEY).request("GET", "")
        except S3Refused as error:
            return error.code == "AccessDenied"
        except ClientError as error:
            if str(error) != _NO_KEY:
                raise
            return None
        return True

    def _send(self, method: str, route: str, query: Mapping[str, str], body: bytes) -> bytes:
        try:
            return self.s3.request(method, _PREFIX + route, query, body).body
        except RequestRefused as error:
            error.args = (str(error).removeprefix(f"{_PREFIX}{route}: "),)
            raise


@contextmanager
def parsing(what: str) -> Iterator[None]:
    """Replaces the errors that unexpected data causes, because their messages could quote a secret."""
    try:
        yield
    except UndecryptableBody as error:
        raise ClientError(f"{what} cannot be decrypted: {error}") from None
    except ValueError, TypeError, LookupError, AttributeError, RecursionError, OverflowError:
        raise ClientError(f"{what} has an unexpected format") from None
