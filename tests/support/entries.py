"""A bucket with versions, and everything that its clients can observe."""

from objstore.core.names import wsgi_of
from tests.support.object_lock import versioning


class VersionedBucket:
    def __init__(self, s3, name=None, account="AUTH_a"):
        self.s3, self.name = s3, name or s3.bucket()
        self.account = account

    def __call__(self, method, key=None, query="", headers=(), body=b""):
        return self.s3.request(method, f"/{self.name}/{key}" if key else f"/{self.name}", query, headers, body)

    def swift(self, method, key=None, query="", headers=(), body=b""):
        path = f"/v1/{self.account}/{self.name}" + (f"/{key}" if key else "")
        return self.s3.swift.request(method, path, headers, body, query)

    def set_versioning(self, status="Enabled"):
        assert self("PUT", None, "versioning", body=versioning(status)).status == 200
        return self

    def put(self, key, body, headers=()):
        reply = self("PUT", key, "", headers, body)
        assert reply.status == 200, reply.body
        return reply.headers.get("x-amz-version-id")

    def delete(self, key, version=None):
        reply = self("DELETE", key, f"versionId={version}" if version else "")
        assert reply.status == 204, reply.body
        return reply.headers.get("x-amz-version-id")

    def read(self, key, version=None):
        reply = self("GET", key, f"versionId={version}" if version else "")
        return reply.body if reply.status == 200 else reply.status

    def versions(self, query=""):
        """Returns (key, id, is_latest, ETag, time) of each entry. A delete marker has no ETag."""
        reply = self("GET", None, f"versions&{query}")
        assert reply.status == 200, reply.body
        fields = "Key", "VersionId", "IsLatest", "ETag", "LastModified"
        return [
            tuple(each.findtext(f"{{*}}{name}") for name in fields)
            for each in reply.xml
            if each.tag.endswith(("Version", "DeleteMarker"))
        ]

    def objects(self):
        reply = self("GET")
        return list(zip(*(reply.texts(name) for name in ("Key", "ETag", "Size")), strict=True))

    def observed(self):
        """Returns the listings, and the response to every GET."""
        versions, shown = self.versions(), {}
        for key, version in {*((each[0], None) for each in versions), *(each[:2] for each in versions)}:
            shown[key, version] = shown_of(self("GET", wsgi_of(key), f"versionId={version}" if version else ""))
        return versions, self.objects(), shown


def shown_of(reply):
    """Returns the status, the headers that describe a version, and the body."""
    kept = ("x-amz-meta-", "x-amz-object-lock", "x-amz-server", "x-amz-version", "x-amz-tag", "x-amz-delete")
    headers = {
        name: value for name, value in reply.headers.items() if name.startswith((*kept, "etag", "last-modified"))
    }
    return reply.status, headers, reply.body if reply.status == 200 else b""
