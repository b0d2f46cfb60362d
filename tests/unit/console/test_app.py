"""The console's server: its pages, the headers that guard them, and its API."""

import gzip
import json
import re
from pathlib import Path

import pytest

from objstore.cluster.local.console_origins import READ_BY_PAGES
from objstore.console.app import ADMINISTRATION, ROUTES, app_factory
from objstore.console.page_files import PageFiles
from objstore.proxy.middleware.signed.tempurl_signature import signed_query
from objstore.runtime.config.errors import ConfigError
from tests.support.wsgi import call

ROOT = Path(__file__).parents[3]
HOST = {"Host": "127.0.0.1:8090"}


@pytest.fixture
def made(tmp_path):
    def make(proxy="bind_port = 8085", **settings):
        (tmp_path / "proxy-server.conf").write_text(f"[DEFAULT]\n{proxy}\n")
        return app_factory({"swift_dir": str(tmp_path)}, **settings)

    return make


@pytest.mark.parametrize(
    ("host", "endpoint"),
    [
        ("127.0.0.1:8090", "http://127.0.0.1:8085"),
        ("localhost:8090", "http://localhost:8085"),
        ("node-1.example.com", "http://node-1.example.com:8085"),
        ("[::1]:8090", "http://[::1]:8085"),
    ],
)
def test_the_storage_api_is_on_the_host_by_which_a_page_was_opened(made, host, endpoint):
    app = made()
    assert json.loads(call(app, "GET", "/api/v1/storage", {"Host": host}).body)["endpoint"] == endpoint
    policy = call(app, "GET", "/", {"Host": host}).headers["content-security-policy"]
    assert f"connect-src 'self' {endpoint};" in policy


@pytest.mark.parametrize("host", ["", "a; script-src *", "a b", "a,b", "a'b", "a:b", "user@host", "\xfc"])
def test_what_is_no_host_gets_no_page(made, host):
    assert call(made(), "GET", "/", {"Host": host}).status == 400


def test_a_configured_address_counts_whatever_the_host(made):
    app = made(storage_endpoint="https://storage.example.com/")
    assert json.loads(call(app, "GET", "/api/v1/storage").body)["endpoint"] == "https://storage.example.com"


@pytest.mark.parametrize("url", ["storage.example.com", "https://a/v1", "https://a; b", "ftp://a"])
def test_an_address_that_is_none_is_named(made, url):
    with pytest.raises(ConfigError, match="storage_endpoint.*http:// or https:// URL with a host"):
        made(storage_endpoint=url)


def named_by(front):
    """Paths of the files that a front page names."""
    return re.findall(r'(?:src|href)="\.?(/[^"]+)"', front)


def test_every_file_of_a_page_is_served_guarded_and_not_sent_twice(made):
    app = made()
    front = call(app, "GET", "/", HOST)
    (folder,) = {path.rpartition("/")[0] for path in named_by(front.body.decode())}
    pages = ROOT / "objstore/console/pages"
    files = {path.relative_to(pages).as_posix() for path in pages.rglob("*.*")} - {"index.html"}
    assert {"main.js", "style.css", "settings/table.js"} <= files
    for target in ["/", *(f"{folder}/{name}" for name in files)]:
        answer = call(app, "GET", target, HOST)
        assert answer.status == 200 and answer.body, target
        assert "'unsafe" not in answer.headers["content-security-policy"]
        assert "frame-ancestors 'none'" in answer.headers["content-security-policy"]
        assert answer.headers["x-content-type-options"] == "nosniff"
        again = call(app, "GET", target, {**HOST, "If-None-Match": answer.headers["etag"]})
        assert (again.status, again.body) == (304, b"")
        assert call(app, "HEAD", target, HOST).headers["content-length"] == str(len(answer.body))
        is_kept = "immutable" in answer.headers["cache-control"]
        assert is_kept == (target != "/")


@pytest.mark.parametrize("base", ["/console", "/minio/ui", "/api"])
def test_with_a_public_url_the_console_serves_with_and_without_its_path(made, base):
    app = made(public_url=f"https://example.com{base}/")
    files = named_by(call(app, "GET", "/", HOST).body.decode())
    assert files and all(path.startswith(f"{base}/") for path in files)
    for path in ("/", "/api/v1/storage", files[0].removeprefix(base)):
        assert [call(app, "GET", prefix + path, HOST).status for prefix in ("", base)] == [200, 200]
    assert [call(app, "GET", path, HOST).status for path in (base, f"{base}x/", f"{base}{base}/")] == [200, 404, 404]
    assert (
        call(app, "GET", f"{base}/api/v1/users", HOST).status == call(app, "GET", "/api/v1/users", HOST).status != 200
    )


@pytest.mark.parametrize("url", ['https://a/"><script>', "https://a//b", "https://a/../b", "https://a/b?c", "/console"])
def test_a_public_url_cannot_change_the_markup_or_the_origin_of_the_files(made, url):
    with pytest.raises(ConfigError, match="public_url"):
        made(public_url=url)


def test_files_of_another_release_have_other_names():
    pages = [PageFiles({"index.html": b'<script src="main.js">', "main.js": data}) for data in (b"1", b"2")]
    paths = [next(path for path in page if path != "/") for page in pages]
    assert paths[0] != paths[1] and paths[0] not in pages[1]


@pytest.mark.parametrize(
    ("accepted", "is_packed"),
    [("gzip, deflate, br", True), ("br;q=1.0, GZIP;q=0.5", True), ("gzip;q=0", False), ("br", False), ("", False)],
)
def test_files_are_packed_for_who_can_unpack_them(made, accepted, is_packed):
    app = made()
    plain = call(app, "GET", "/", HOST)
    answer = call(app, "GET", "/", {**HOST, "Accept-Encoding": accepted})
    assert answer.headers.get("content-encoding") == ("gzip" if is_packed else None)
    assert (gzip.decompress(answer.body) if is_packed else answer.body) == plain.body


def test_what_the_form_to_log_in_needs_is_asked_for_at_once():
    pages = ROOT / "objstore/console/pages"
    needed, found = set(), {"main.js"}
    while found - needed:
        name = (found - needed).pop()
        needed.add(name)
        found |= set(re.findall(r'^import .* from "\./(\w+\.js)";', (pages / name).read_text(), re.M))
    assert set(re.findall(r'(?:src|href)="(\w+\.js)"', (pages / "index.html").read_text())) == needed
    assert len(needed) <= 8


def test_nothing_of_the_pages_makes_markup_of_text_or_comes_from_elsewhere():
    for path in (ROOT / "objstore/console/pages").rglob("*.*"):
        text = path.read_text().replace("http://www.w3.org/2000/svg", "")
        for home in ("https://github.com/emn178/js-sha256", "https://www.nayuki.io/page/qr-code-generator-library"):
            text = text.replace(home, "")  # Comments in the bundled libraries name their home pages.
        found = re.findall(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write|eval\(|https?://\w| style=", text)
        assert not found, path.name


@pytest.mark.parametrize(
    ("method", "target", "status"),
    [("GET", "/nothing", 404), ("GET", "/../app.py", 404), ("POST", "/", 405), ("GET", "/api/v1/links", 405)],
)
def test_what_is_not_there_is_said(made, method, target, status):
    answer = call(made(), method, target, HOST)
    assert answer.status == status and json.loads(answer.body)["error"]


def test_a_link_is_signed_as_the_command_does(made):
    asked = {"path": "/v1/AUTH_a/c/größe", "key": "k", "expires": 2_000_000_000}
    answer = call(made(), "POST", "/api/v1/links", HOST, json.dumps(asked).encode())
    expected = signed_query("GET", asked["path"], asked["expires"], "k", "sha256")
    assert json.loads(answer.body) == {"query": expected}


@pytest.mark.parametrize(
    ("body", "status"), [(b"", 400), (b"[]", 400), (b'{"path": "/a", "key": "k"}', 400), (b"x" * 20_000, 413)]
)
def test_a_body_that_cannot_be_used_is_refused(made, body, status):
    assert call(made(), "POST", "/api/v1/links", HOST, body).status == status


def test_the_documentation_has_every_route_and_the_headers_that_a_proxy_must_expose():
    text = (ROOT / "doc/operations/console.md").read_text()
    shown = text.partition("cors_expose_headers =")[2].partition("\n\n")[0]
    assert {name.strip() for name in shown.split(",")} == set(READ_BY_PAGES)
    api = (ROOT / "doc/formats/console.md").read_text()
    assert set(re.findall(r"^\| `([A-Z]+) (/api/\S+)`", api, re.M)) == {*ROUTES, *ADMINISTRATION}
