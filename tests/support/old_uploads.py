"""Plants the uploads that earlier releases and Swift have stored, in the account of an S3Site."""

import hashlib
import os
import uuid
from base64 import urlsafe_b64encode

from objstore.core.names import quoted
from objstore.core.row_etag import joined
from objstore.core.uploads import (
    BUCKET_FLAG,
    KEY,
    S3_ETAG,
    UPLOAD_ID,
    UploadState,
    hidden_container,
    part_name,
    swift_upload_container,
    upload_name,
)
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.wsgi.environ import SEGMENTS, KnownSegment
from objstore.runtime.clock import SystemClock
from tests.support.s3_uploads import ACCOUNT, Upload

RESERVED_NAMES = {"x-backend-allow-reserved-names": "true"}


class KnownUpload(Upload):
    """An upload that has already begun."""

    def __init__(self, s3, bucket, key, upload_id):
        self.s3, self.path, self.id, self.parts = s3, f"/{bucket}/{key}", upload_id, {}

    def list_parts(self):
        """Sends ListParts, and takes `parts` from a successful response."""
        reply = self.s3.request("GET", self.path, f"uploadId={self.id}")
        if reply.status == 200:
            assert reply.text("UploadId") == self.id
            etags = (etag.strip('"') for etag in reply.texts("ETag"))
            self.parts = dict(zip(map(int, reply.texts("PartNumber")), etags, strict=True))
        return reply


class OldUpload(KnownUpload):
    """An open upload with the type a/b and the metadata who=me, which release 0.4 or Swift has left.

    bodies: Its parts, by number.
    """

    def __init__(self, s3, bucket, key, bodies, *, is_swifts=False):
        old_id = f"{SystemClock().now().ticks:016x}{os.urandom(8).hex()}"
        super().__init__(
            s3, bucket, key, urlsafe_b64encode(str(uuid.uuid4()).encode()).decode() if is_swifts else old_id
        )
        self._swift, self._key, self._is_swifts, self._sizes = s3.swift, key, is_swifts, {}
        if is_swifts:
            self._container, self._record = swift_upload_container(bucket), f"{key}/{self.id}"
            typed = {"x-object-sysmeta-s3api-has-content-type": "yes", "x-object-sysmeta-s3api-content-type": "a/b"}
        else:
            self._container, self._record = hidden_container(bucket), upload_name(UploadState.OPEN, key, self.id)
            typed = {"content-type": "a/b"}
            assert s3.swift.post(f"{ACCOUNT}/{bucket}", {f"x-container-sysmeta-{BUCKET_FLAG}": "true"}).status == 204
        assert s3.swift.put(f"{ACCOUNT}/{self._container}", RESERVED_NAMES).status < 300
        self.plant(self._record, typed | {"x-object-meta-who": "me"})
        for number, body in bodies.items():
            self.plant_part(number, body)

    def plant(self, name, headers=(), body=b""):
        """Stores an object in the upload's container."""
        headers = {"content-type": "application/octet-stream", **RESERVED_NAMES, **dict(headers)}
        assert self._swift.put(f"{ACCOUNT}/{self._container}/{name}", headers, body=body).status == 201

    def plant_part(self, number, body):
        self.plant(self._part_name(number), {} if self._is_swifts else {KEY: quoted(self._key)}, body)
        self.parts[number], self._sizes[number] = hashlib.md5(body).hexdigest(), len(body)

    def store_object(self, *, has_id=True):
        """Takes the first step of a completion with all parts, which leaves the record as it is."""
        digest = hashlib.md5(b"".join(map(bytes.fromhex, self.parts.values()))).hexdigest()
        etag = f"{digest}-{len(self.parts)}"
        headers = {S3_ETAG: etag, ROW_ETAG: joined("", {"s3_etag": etag}), **({UPLOAD_ID: self.id} if has_id else {})}
        segments = [
            KnownSegment(f"/{self._container}/{self._part_name(number)}", md5, self._sizes[number])
            for number, md5 in self.parts.items()
        ]
        stored = self._swift.put(
            ACCOUNT + self.path, headers, query="multipart-manifest=put", environ={SEGMENTS: segments}
        )
        assert stored.status == 201
        return stored.headers.get("x-object-version-id")

    def end(self):
        """Takes the remaining steps of a completion."""
        if not self._is_swifts:
            self.plant(upload_name(UploadState.DONE, self._key, self.id), {UPLOAD_ID: self.id})
        assert self._swift.delete(f"{ACCOUNT}/{self._container}/{self._record}", RESERVED_NAMES).status == 204

    def _part_name(self, number):
        return f"{self._record}/{number}" if self._is_swifts else part_name(self.id, number)
