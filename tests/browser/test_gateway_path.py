"""The console of `objstore server` below a path of a real nginx."""

import re
import socket
import subprocess
import textwrap
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.browser.test_published_ports import uploads_and_downloads
from tests.clients.test_gateways import NGINX_FRAME
from tests.support.cluster import until
from tests.support.iam import MockIssuer
from tests.support.minio_start import DEFAULT_KEYS, Container
from tests.support.packages import programs

pytestmark = pytest.mark.long
PAGE = Path(__file__).parents[2] / "doc/operations/console.md"
MANUAL = textwrap.dedent(re.search(r"^    location .*\n(?:    .*\n)+", PAGE.read_text(), re.MULTILINE)[0])
REWRITING = """
location /minio/ui/ {
    rewrite ^/minio/ui/(.*) /$1 break;
    proxy_set_header Host $http_host;
    proxy_pass http://10.0.0.1:8090;
}
"""
REPLACING = "location /storage/ { proxy_pass http://10.0.0.1:8090/; proxy_set_header Host $http_host; }"
GATEWAYS = {
    "manual": (MANUAL, "/console", True),
    "rewriting": (REWRITING, "/minio/ui/", True),
    "without-a-setting": (REPLACING, "/storage/", False),
}
"""nginx's location, the path that a user opens, and whether the console is told its address."""


@contextmanager
def behind_nginx(folder, gateway, **variables):
    """Yields the server and the console's address. nginx responds with 404 outside the console's path."""
    location, path, is_told = GATEWAYS[gateway]
    with Container("objstore", folder) as server:
        port = server.console_port + 1
        url = f"http://127.0.0.1:{port}{path}"
        location = location.replace("10.0.0.1:8090", f"127.0.0.1:{server.console_port}")
        frame = f"listen 127.0.0.1:{port}; client_max_body_size 0; location / {{ return 404; }}"
        (folder / "recipe.conf").write_text(f"server {{ {frame}\n{location} }}")
        (folder / "nginx.conf").write_text(NGINX_FRAME)
        command = [programs({"nginx": "nginx"})["nginx"], "-e", "stderr", "-p", folder, "-c", folder / "nginx.conf"]
        variables |= {"MINIO_BROWSER_REDIRECT_URL": url, "MINIO_SERVER_URL": server.url} if is_told else {}
        with server.running("server", folder / "data", **variables), subprocess.Popen(command) as nginx:
            try:
                until(lambda: is_listening(port), "nginx listens")
                yield server, url
            finally:
                nginx.terminate()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize("gateway", GATEWAYS)
def test_a_user_logs_in_uploads_downloads_shares_and_administers(person, tmp_path, gateway):
    with behind_nginx(tmp_path, gateway) as (server, url):
        person.complaints()
        person.opens(url)
        person.logs_in(*DEFAULT_KEYS)
        person.presses("New bucket")
        person.types("Name", "published")
        person.presses("Create")
        file = uploads_and_downloads(person, tmp_path)
        person.presses("Share")
        link = until(lambda: person.runs("return document.querySelector('dialog input[readonly]')?.value"), "the link")
        assert link.startswith(f"{server.url}/v1/" if GATEWAYS[gateway][2] else f"{url}v1/")
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(link, timeout=60) as response:
            assert response.read() == file.read_bytes()
        person.reloads()
        person.follows("Overview")
        person.sees("1 of 1 node and 1 of 1 drive online")
        assert person.complaints() == []

        person.opens(f"http://127.0.0.1:{server.console_port}/")
        person.logs_in(*DEFAULT_KEYS)
        person.follows("published")


@pytest.mark.parametrize("gateway", GATEWAYS)
def test_a_name_that_a_gateway_would_normalize_never_deletes_another_object(person, tmp_path, gateway):
    (tmp_path / "data/photos").mkdir(parents=True)
    folders = {"a//": "b", "a/../": "b", "a/./": "b", "a/": "b\nc"}
    with behind_nginx(tmp_path, gateway) as (server, url):
        root = server.client(*DEFAULT_KEYS)
        for key in ("a/b", "b", *map("".join, folders.items())):
            assert root.put(f"/photos/{quote(key)}").status == 200
        person.opens(url)
        person.logs_in(*DEFAULT_KEYS)
        for folder, name in folders.items():
            person.goes_to(f"#/in/photos/{folder}")
            until(lambda name=name: len(person.names()) == (1 if name == "b" else 2), "the folder is listed")
            person.runs("document.querySelector(`[aria-label=${CSS.escape('Delete ' + arguments[0])}]`).click()", name)
            person.presses("Delete")
            until(lambda key=folder + name: key not in root.keys("/photos"), "the object is deleted")
            person.goes_to("#/")
            until(lambda: person.names() == ["photos"], "the buckets are listed")
        assert root.keys("/photos") == ["a/b", "b"]


def test_single_sign_on_returns_to_the_path(person, tmp_path):
    (tmp_path / "data/photos").mkdir(parents=True)
    with MockIssuer() as issuer:
        variables = {
            "MINIO_IDENTITY_OPENID_CONFIG_URL": f"{issuer.url}/.well-known/openid-configuration",
            "MINIO_IDENTITY_OPENID_CLIENT_ID": "app",
            "MINIO_IDENTITY_OPENID_ROLE_POLICY": "readwrite",
        }
        with behind_nginx(tmp_path, "rewriting", **variables) as (_, url):
            person.opens(url)
            person.presses("Log in with single sign-on")
            until(lambda: person.names() == ["photos"], "the bucket is listed")
            assert person.runs("return location.href").partition("#")[0] == url
