"""Multipart uploads to an S3Site, and access to the hidden container that stores a bucket's parts."""

import json

from objstore.core.names import text_of
from objstore.core.uploads import hidden_container
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response

ACCOUNT = "/v1/AUTH_a"
_MAY_SEE = {"x-backend-allow-reserved-names": "true"}


def wanted(parts):
    """Returns a CompleteMultipartUpload document. parts: ETags by part number."""
    listed = "".join(
        f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>" for number, etag in parts.items()
    )
    return f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()


class Upload:
    """A started upload. parts: The ETags of the uploaded parts, by number."""

    def __init__(self, s3, bucket, key="k", headers=()):
        self.s3 = s3
        self.path = f"/{bucket}/{key}"
        begun = s3.request("POST", self.path, "uploads", headers)
        assert begun.status == 200
        self.id = begun.text("UploadId")
        self.parts = {}

    def put(self, number, body, headers=()):
        reply = self.s3.request("PUT", self.path, f"partNumber={number}&uploadId={self.id}", headers, body)
        if reply.status == 200:
            self.parts[number] = reply.headers["etag"].strip('"')
        return reply

    def complete(self, parts=None, headers=()):
        body = wanted(dict(sorted((parts or self.parts).items())))
        return self.s3.request("POST", self.path, f"uploadId={self.id}", headers, body)

    def abort(self):
        return self.s3.request("DELETE", self.path, f"uploadId={self.id}")


def behind(s3, bucket):
    """Returns the object names in a bucket's hidden container."""
    return [row["name"] for row in _rows(s3, bucket)]


def have_listing_lag(s3, bucket):
    """Freezes the rows of a bucket's parts in their current state."""
    have_listed(s3, bucket, _rows(s3, bucket))


def _rows(s3, bucket):
    answer = s3.swift.get(f"{ACCOUNT}/{hidden_container(bucket)}", _MAY_SEE, query="format=json")
    return json.loads(answer.body) if answer.status == 200 else []


def have_listed(s3, bucket, rows):
    """Makes the listing of a bucket's hidden container return these rows, whatever it contains.

    The markers of replaced parts stay listed, because they are acknowledged writes with strong consistency.
    """
    path = f"{ACCOUNT}/{hidden_container(bucket)}"

    def listing(environ):
        if environ["REQUEST_METHOD"] != "GET" or text_of(environ["PATH_INFO"]) != path:
            return None
        query = Request(environ).query
        if "prefix" not in query:
            return None
        markers = [row for row in _rows(s3, bucket) if "\0again" in row["name"]]
        found = [row for row in rows + markers if row["name"].startswith(query["prefix"]) and not query["marker"]]
        return Response(200, {"content-type": "application/json"}, json.dumps(found).encode())

    s3.swift.faults.append(listing)


def to_go(s3, bucket):
    """Returns the names in a bucket's hidden container that are queued for the expirer."""
    return [name for container, name in s3.deleted_later if container == hidden_container(bucket)]
