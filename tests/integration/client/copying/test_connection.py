"""The address of a target has the protections of an event target."""

import ssl
import threading
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from objstore.client.copying import connection
from objstore.client.copying.targets import open_target
from objstore.client.errors import ClientError
from objstore.core.bucket_replication.targets import TARGET_KINDS, ReplicationTarget
from tests.support.certificates import make_authority

SECRET = "the-secret"
each_kind = pytest.mark.parametrize("kind", TARGET_KINDS)


@contextmanager
def serving(status, body=b"", tls=None):
    """Yields a URL, and the list of the requests for it. Every response redirects to the server itself."""
    seen = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            seen.append(self.path)
            self.send_response_only(status)
            self.send_header("Location", f"{url}/elsewhere")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True) if tls else server.socket
        url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield url, seen
        finally:
            server.shutdown()


def failure(kind, url, bucket="box", **fields):
    record = ReplicationTarget("t", kind, url, **{"access_key": "user", "secret": SECRET, **fields})
    with pytest.raises(ClientError) as raised, closing(open_target(record, bucket)) as target:
        target.check()
    assert SECRET not in str(raised.value)
    return str(raised.value)


@each_kind
def test_a_redirect_is_not_followed(kind):
    with serving(307) as (url, seen):
        assert "307" in failure(kind, url)
    assert len(seen) == 1


@each_kind
def test_a_response_has_a_size_limit(kind, monkeypatch):
    monkeypatch.setattr(connection, "_RESPONSE_BYTES_MAX", 100)
    with serving(200, bytes(101)) as (url, _):
        assert "100" in failure(kind, url).rpartition(": ")[2]


@each_kind
def test_nothing_is_sent_to_a_server_whose_certificate_is_not_trusted(kind, tmp_path):
    authority, tls = make_authority(tmp_path), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority.issue("127.0.0.1"))
    with serving(403, tls=tls) as (url, seen):
        assert "certificate" in failure(kind, url) and not seen
        assert "403" in failure(kind, url, authorities=Path(authority.ca_file).read_text()) and seen


def test_a_bad_address_is_refused_before_any_request():
    with serving(200) as (url, seen):
        assert "password" in failure("s3", url.replace("//", f"//user:{SECRET}@"))
        assert "no query" in failure("swift", f"{url}/auth?key={SECRET}")
        assert "no path" in failure("s3", f"{url}/box")
        assert "http://" in failure("s3", url.replace("http", "ftp"))
        assert "one line" in failure("s3", url, access_key="user\r\nX-Other: 1")
        assert "not the name" in failure("s3", url, "box/../other")
    assert not seen
