"""The S3 filter over an app that records its requests, with keys and containers that the test chooses."""

from urllib.parse import unquote

from objstore.core.info import ContainerInfo
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.s3.filter import S3
from objstore.proxy.s3.settings import S3Settings
from tests.s3.signing import Signer
from tests.support.infos import FixedInfos
from tests.support.pipeline import RecordingApp, send
from tests.support.s3 import signed_headers

HOST = "127.0.0.1:8080"
SECRET = "correct-horse-battery"


class Keys:
    def find(self, key_id):
        if key_id != "admin:admin":
            return None
        return AccessKey(key_id, SECRET, "AUTH_admin", "admin", "admin:admin", lambda environ: None)


class Names:
    """One bucket is known to who does not say who asks."""

    def owner(self, environ, bucket):
        return "AUTH_admin" if bucket == "photos" else None


class World:
    def __init__(self, answer=None, containers=("photos",), **settings):
        self.inner = RecordingApp(answer)
        parsed, problems = S3Settings.from_pairs(settings)
        assert not problems, problems
        self.filter = S3(self.inner, parsed)
        self.filter.take_access_keys([Keys()])
        self.infos = FixedInfos(containers={("AUTH_admin", name): ContainerInfo(204) for name in containers})

    def ask(self, method, target, body=b"", headers=(), is_signed=True, host=HOST):
        path, _, query = target.partition("?")
        found = {"host": host}
        if is_signed:
            found = signed_headers(Signer("admin:admin", SECRET), host, method, target, body)
        return send(
            self.filter,
            method,
            unquote(path, encoding="latin-1"),
            query=query,
            headers={**found, **dict(headers)},
            body=body,
            **{keys.INFO: self.infos, keys.BUCKET_NAMES: Names()},
        )


OK = Response(200, {"etag": "5d41402abc4b2a76b9719d911017c592", "content-type": "text/plain"}, b"hello")
