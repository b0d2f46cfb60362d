"""The console where WebOb's defaults differ from ours, and the processes that must not load WebOb."""

import json
import subprocess
import sys

import pytest

from objstore.cluster.setup import console_file
from objstore.console.app import app_factory
from objstore.runtime.disk.fs import Fs
from tests.support.http import running_server
from tests.support.wsgi import call

LINK = json.dumps({"path": "/v1/AUTH_a/c/o", "key": "k", "expires": 2_000_000_000}).encode()


@pytest.fixture
def app(tmp_path):
    (tmp_path / "proxy-server.conf").write_text("[DEFAULT]\n")
    return app_factory({"swift_dir": str(tmp_path)})


@pytest.mark.parametrize(("target", "status"), [("/%ff", 404), ("/api/v1/users/%ff", 412), ("/?%ff=%ff", 200)])
def test_a_target_that_is_not_utf_8_is_not_an_internal_error(app, target, status):
    assert call(app, "GET", target, {"Host": "localhost"}).status == status


@pytest.mark.parametrize("headers", [{}, {"Accept-Encoding": "gzip;q=high"}], ids=["absent", "invalid"])
def test_a_page_is_not_compressed_without_a_valid_accept_encoding(app, headers):
    response = call(app, "GET", "/", {"Host": "localhost", **headers})
    assert response.status == 200 and "content-encoding" not in response.headers


@pytest.mark.parametrize(("size", "status"), [(16_384, 200), (16_385, 413)])
def test_a_chunked_body_is_read_up_to_the_limit(app, size, status):
    head = b"POST /api/v1/links HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
    with running_server(app) as server:
        response = server.exchange(head + b"%x\r\n%s\r\n0\r\n\r\n" % (size, LINK.ljust(size)))
    assert response.startswith(b"HTTP/1.1 %d " % status)


@pytest.mark.long
def test_the_supervisor_does_not_load_webob_before_it_forks(directory):
    console_file.make(directory, Fs())
    code = (
        "import pathlib, sys; from objstore.cli.cluster import up;"
        "up.check_cluster_directory(up.ClusterDirectory(pathlib.Path(sys.argv[1])));"
        "print(*sorted({'objstore.cluster.agent.app', 'objstore.console.app', 'webob'} & sys.modules.keys()))"
    )
    found = subprocess.run([sys.executable, "-c", code, directory.root], capture_output=True, text=True, check=True)
    assert found.stdout.split() == ["objstore.cluster.agent.app", "objstore.console.app"]
