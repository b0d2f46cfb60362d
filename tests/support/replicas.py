"""Buckets that exchange versions through the real source, client, route and merge, in one process."""

import os
from functools import partial
from urllib.parse import quote, unquote, urlsplit
from xml.etree.ElementTree import fromstring

from objstore.client.account import Account
from objstore.client.copying.peer import PeerTarget
from objstore.client.login import ExistingToken
from objstore.client.s3 import S3Client, S3Credentials
from objstore.client.session import Session
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.object_layer.replicas.source import LocalSource
from tests.support.both_apis import HOST, Site
from tests.support.encryption import encrypting

OWNER = "main:owner"
WRITES = ("PUT", "POST", "DELETE")


def site_with_own_secrets(proxy, **settings):
    secrets = {None: os.urandom(32), "named": os.urandom(32)}
    return Site(proxy, inside=partial(encrypting, secrets=secrets, only_requested=True), **settings)


class _Received:
    def __init__(self, answer):
        self.status, self.headers, self.body = answer.status, answer.headers, answer.body

    def load(self):
        pass

    def close(self):
        pass


class SiteTransport:
    """Carries the requests of a Session to a Site. `alter` may change a body on its way."""

    def __init__(self, site):
        self._site = site
        self.alter = lambda body: body
        self.sent_bytes = 0

    def exchange(self, question, body):
        url, content = urlsplit(question.url), b"".join(body.pieces()) if body else b""
        self.sent_bytes += len(content)
        path = unquote(url.path, encoding="latin-1")
        return _Received(self._site.request(question.method, path, question.headers, self.alter(content), url.query))

    def close(self):
        pass


class ReplicaBucket:
    """A new bucket of main:owner. `mode` is "", Enabled, Suspended or Locked."""

    def __init__(self, site, mode="Enabled"):
        self.site = site
        self.name = site.bucket(**({"x_amz_bucket_object_lock_enabled": "true"} if mode == "Locked" else {}))
        if mode in ("Enabled", "Suspended"):
            self.set_versioning(mode)
        self.source = LocalSource(InternalClient(site.system.app, "test"), "AUTH_main", self.name, with_bodies=True)
        self.transport = SiteTransport(site)

    def client(self, who=OWNER, *, logs_in=False):
        """logs_in: The client's account can use the Swift API."""
        storage = (f"http://{HOST}/v1/AUTH_main", self.site._token(who)) if logs_in else (f"http://{HOST}", "")
        session = Session(ExistingToken(*storage), retries=0, transport=self.transport)
        return S3Client(Account(session), [S3Credentials(who, "secret")])

    def apply(self, changes, source, who=OWNER):
        return PeerTarget(self.client(who), self.name).apply(changes, source)

    def take(self, other, *changes, who=OWNER):
        """Applies versions of another bucket, or all those of its key `k`. Returns the names of the outcomes."""
        results = self.apply(changes or other.source.versions("k"), other.source, who)
        self.reasons = [result.reason for result in results]
        return [result.outcome.value for result in results]

    def s3(self, method, query="", body=b"", key="k", **headers):
        target = f"/{self.name}" + (f"/{quote(key)}" if key else "") + (f"?{query}" if query else "")
        return self.site.s3(OWNER, method, target, body, **headers)

    def done(self, method, query="", body=b"", key="k", **headers):
        answer = self.s3(method, query, body, key, **headers)
        assert answer.status in (200, 204, 206), answer
        return answer

    def set_versioning(self, status):
        body = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
        self.done("PUT", "versioning", body.encode(), key="")

    def put(self, body=b"body", key="k", **headers):
        """Stores an object, and returns it as the source reads it."""
        return self._changed(key, self.done("PUT", "", body, key, **headers))

    def delete(self, version=None, key="k", **headers):
        """Deletes the object or a version, and returns the change as the source reads it."""
        return self._changed(key, self.done("DELETE", f"versionId={version.id}" if version else "", key=key, **headers))

    def upload(self, parts, key="k", each_part=(), **headers):
        """Stores a multipart object. `parts` has the bodies by number."""
        upload = texts(self.done("POST", "uploads", key=key, **headers), "UploadId")[0]
        listed = ""
        for number, body in parts.items():
            etag = self.done("PUT", f"partNumber={number}&uploadId={upload}", body, key, **dict(each_part)).headers[
                "etag"
            ]
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
        body = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        return self._changed(key, self.done("POST", f"uploadId={upload}", body, key))

    def tag(self, version, value):
        body = f"<Tagging><TagSet><Tag><Key>t</Key><Value>{value}</Value></Tag></TagSet></Tagging>".encode()
        return self.change(version, "tagging", body)

    def change(self, version, subresource, body=b"", **headers):
        named = "" if version.id == "null" else f"&versionId={version.id}"
        self.done("PUT", subresource + named, body, version.key, **headers)
        return self.source.version(version.key, version.id)

    def _changed(self, key, answer):
        return self.source.version(key, answer.headers.get("x-amz-version-id", "null"))

    def content(self, key="k"):
        answer = self.s3("GET", key=key)
        assert answer.status in (200, 404), answer
        return answer.body if answer.status == 200 else None

    def history(self):
        """Returns what ListObjectVersions shows, and the content of the key `k`."""
        fields = ("Key", "VersionId", "IsLatest", "LastModified", "ETag", "Size", "StorageClass")
        root = fromstring(self.done("GET", "versions", key="").body)
        rows = [[each.findtext(f"{{*}}{name}") for name in fields] for each in root if each.find("{*}Key") is not None]
        return rows, self.content()


def texts(answer, name):
    return [each.text or "" for each in fromstring(answer.body).iterfind(f".//{{*}}{name}")]
