"""Multipart uploads to an S3Site, and what lies behind a bucket for them."""

from __future__ import annotations

import json

from objstore.core.names import text_of
from objstore.core.uploads import hidden_container
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response

ACCOUNT = "/v1/AUTH_a"
_MAY_SEE = {"x-backend-allow-reserved-names": "true"}


def wanted(parts):
    """The document of CompleteMultipartUpload. parts: number to ETag."""
    listed = "".join(
        f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>" for number, etag in parts.items()
    )
    return f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()


class Upload:
    """One that has begun. parts: number to ETag of what was put."""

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
    """Names of what lies behind a bucket."""
    answer = s3.swift.get(f"{ACCOUNT}/{hidden_container(bucket)}", _MAY_SEE, query="format=json")
    return [row["name"] for row in json.loads(answer.body)] if answer.status == 200 else []


def have_listing_lag(s3, bucket):
    """From now on the listing of what lies behind a bucket shows what it shows now."""
    path = f"{ACCOUNT}/{hidden_container(bucket)}"
    have_listed(s3, bucket, json.loads(s3.swift.get(path, _MAY_SEE, query="format=json").body))


def have_listed(s3, bucket, rows):
    """From now on the listing of what lies behind a bucket shows these rows, whatever is there."""
    path = f"{ACCOUNT}/{hidden_container(bucket)}"

    def listing(environ):
        if environ["REQUEST_METHOD"] != "GET" or text_of(environ["PATH_INFO"]) != path:
            return None
        query = Request(environ).query
        found = [row for row in rows if row["name"].startswith(query["prefix"]) and not query["marker"]]
        return Response(200, {"content-type": "application/json"}, json.dumps(found).encode())

    s3.swift.faults.append(listing)


def to_go(s3, bucket):
    """Names of what the expirer is to delete behind a bucket."""
    return [name for container, name in s3.deleted_later if container == hidden_container(bucket)]
