"""S3 operations over real in-process storage servers, entered after signature verification.

with StorageNodes(tmp_path) as nodes:
    s3 = S3Site(nodes.proxy())
    s3.request("PUT", "/photos/cat.jpg", body=b"x")
    s3("GET", "photos", "cat.jpg", query={"versionId": "null"})         addressed by bucket and key
    s3.swift.get("/v1/AUTH_a/photos")
"""

import hashlib
import itertools
from base64 import b64encode
from urllib.parse import urlencode
from xml.etree.ElementTree import fromstring

from objstore.core.names import wsgi_of
from objstore.core.timestamp import ZERO
from objstore.core.uploads import parse_release
from objstore.core.wire.expiry_queue import ExpiryTask
from objstore.http.wsgi.environ import DELETIONS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.jobs.expire.releases import PartReleases, is_release
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.s3.auth.authentication import VerifiedSignature, payload_of
from objstore.proxy.s3.auth.payload import UNSIGNED
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import target_of
from objstore.proxy.s3.routes import operation_of
from objstore.proxy.s3.settings import S3Settings
from tests.support.object_filters import FilteredClient

_IS_S3 = "test.is_s3"
_numbers = itertools.count()


class Reply:
    """An S3 response. code is the error code, or '' on success."""

    def __init__(self, answer):
        self.status = answer.status
        self.headers = answer.headers
        self.body = answer.body
        self.code = answer.headers.get("x-code", "")

    @property
    def xml(self):
        """The parsed document, with namespaces removed from its tags."""
        root = fromstring(self.body)
        for each in root.iter():
            each.tag = each.tag.rpartition("}")[2]
        return root

    def texts(self, name):
        """Returns the texts of all elements with this name, anywhere in the document."""
        return [each.text or "" for each in fromstring(self.body).iter() if each.tag.rpartition("}")[2] == name]

    def text(self, name):
        (found,) = self.texts(name)
        return found


class _Recorded:
    """A DeletionService that records its calls."""

    def __init__(self, deletions, seen):
        self._deletions = deletions
        self._seen = seen

    def delete_later(self, environ, account, container, objects):
        is_queued = self._deletions.delete_later(environ, account, container, objects)
        if is_queued:
            self._seen += [(container, name) for name in objects]
        return is_queued


class S3Site:
    """A client of the S3 operations.

    swift: A Swift API client of the same site.
    inside: As for FilteredClient.
    settings: Options of [filter:s3api].
    queued: The (container, object) pairs that were queued for the expirer, except for the executed releases.
    """

    def __init__(self, proxy, account="AUTH_a", inside=lambda app: app, **settings):
        self.swift = FilteredClient(proxy, inside=inside, outside=self._front)
        self._key = AccessKey("id", "secret", account, "owner", "owner:me", lambda environ: None)
        self._settings, problems = S3Settings.from_pairs(settings)
        assert not problems
        self.queued = []

    @property
    def deleted_later(self):
        """Executes the queued releases as the expirer does, and returns the objects that are then queued."""
        releases = PartReleases(InternalClient(self.swift.app, "expirer under test"))
        for container, name in list(self.queued):
            task = ExpiryTask("", ZERO, self._key.account, container, name, is_unconditional=True)
            if is_release(task) and releases.release(task):
                self.queued.remove((container, name))
        return [(container, name) for container, name in self.queued if parse_release(name) is None]

    def request(self, method, path, query="", headers=(), body=b"", environ=()):
        answer = self.swift.request(method, path, headers, body, query, environ={_IS_S3: True, **dict(environ)})
        return Reply(answer)

    def __call__(self, method, bucket, key=None, *, query=(), headers=(), body=b""):
        path = f"/{bucket}" if key is None else f"/{bucket}/{key}"
        return self.request(method, wsgi_of(path), urlencode(query), headers, body)

    def bucket(self):
        """Creates a bucket and returns its name."""
        name = f"bucket-{next(_numbers)}"
        assert self("PUT", name).status == 200
        return name

    def delete_many(self, bucket, objects, *, quiet=False):
        """objects: (key, version id or '') pairs, or XML."""
        named = objects
        if not isinstance(objects, str):
            named = "".join(
                f"<Object><Key>{key}</Key>{f'<VersionId>{version}</VersionId>' if version else ''}</Object>"
                for key, version in objects
            )
        body = f"<Delete>{'<Quiet>true</Quiet>' if quiet else ''}{named}</Delete>".encode()
        md5 = b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        return self("POST", bucket, query={"delete": ""}, headers={"content-md5": md5}, body=body)

    def _front(self, app):
        def front(environ, start_response):
            environ[DELETIONS] = _Recorded(environ[DELETIONS], self.queued)
            if not environ.pop(_IS_S3, False):
                return app(environ, start_response)
            return self._answer(app, environ)(environ, start_response)

        return front

    def _answer(self, app, environ):
        signed = VerifiedSignature(self._key, UNSIGNED)
        query = Request(environ).query
        try:
            target = target_of(environ["PATH_INFO"], None)
            operation = operation_of(environ["REQUEST_METHOD"], target, query)
            payload = payload_of(environ, signed)
            return operation(S3Call(app, environ, target, query, signed, payload, self._settings))
        except S3Error as error:
            return Response(error.status, {"x-code": error.code, **error.headers}, error.message.encode())
