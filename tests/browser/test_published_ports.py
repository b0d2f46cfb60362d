"""The console as it is reached in a container or on a NAS: under a name and a port that the node does not know."""

import json
import os
import socket
import socketserver
import threading
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

import pytest

from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.cluster.setup import console_file
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.runtime.disk.fs import Fs
from tests.browser.conftest import KEY
from tests.support.cluster import Cluster, objstore, until


def pump(source, target, seen=None):
    with suppress(OSError):
        while block := source.recv(65536):
            if seen is not None:
                seen += block
            target.sendall(block)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


@contextmanager
def published(cluster, scheme="http", sent=None):
    """Forwards a new port to the console only, and yields its URL under a name that only the browser knows.

    sent: A bytearray that receives what the browser sends.
    """
    from tests.browser.person import HOST_NAME

    class Connection(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", urlsplit(cluster.console_url).port)) as console:
                threading.Thread(target=pump, args=(self.request, console, sent), daemon=True).start()
                pump(console, self.request)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Connection) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"{scheme}://{HOST_NAME}:{server.server_address[1]}"
        finally:
            server.shutdown()


def creates_bucket(person):
    person.presses("New bucket")
    person.keys_in("published")
    person.sees("aws s3 mb s3://published --endpoint-url ENDPOINT")
    person.hits("ENTER")


def uploads_and_downloads(person, tmp_path):
    file = tmp_path / "größe 100%.bin"
    file.write_bytes(os.urandom(5_000_000))
    person.follows("published")
    person.sees("New folder")
    person.chooses([file])
    person.presses(file.name)
    person.presses("Download")
    saved = person.downloads / file.name
    until(lambda: saved.exists() and saved.read_bytes() == file.read_bytes(), "the file is downloaded")
    return file


def root_key(cluster):
    """Gives the cluster a key pair of the operator's choice, whose sessions can share links."""
    pair = KeyPair.chosen("root", "admin:admin", "a-secret-of-the-root-user")
    AccessKeyFile.open(cluster.directory, Fs()).put(pair)
    return pair.id, pair.secret


def test_plain_http_carries_neither_a_password_nor_a_secret_key_and_a_logout_ends_the_token(cluster, person, user):
    sent, (key_id, secret) = bytearray(), root_key(cluster)
    with published(cluster, sent=sent) as url:
        person.opens(url)
        person.types("Access key or user", user)
        person.types("Secret key or password", KEY)
        person.presses("Log in")
        until(lambda: "needs HTTPS" in person.runs("return document.querySelector('.wrong').innerText"), "a refusal")
        person.logs_in(key_id, secret)
        token = {"X-Auth-Token": person.runs("return JSON.parse(sessionStorage['objstore.session']).token")}
        assert cluster.raw_request("HEAD", "/v1/AUTH_admin", headers=token)[0] in (200, 204)
        person.presses("Log out")
        person.sees("Secret key or password")
        assert "forgotten" not in person.page()
        assert cluster.raw_request("HEAD", "/v1/AUTH_admin", headers=token)[0] == 401
    assert b"X-Auth-Signature" in sent and secret.encode() not in sent and KEY.encode() not in sent


@pytest.mark.long
def test_uploads_downloads_and_links_work_through_a_published_port(cluster, person, tmp_path):
    with published(cluster) as url:
        person.opens(url)
        person.logs_in(*root_key(cluster))
        creates_bucket(person)
        uploads_and_downloads(person, tmp_path)
        person.presses("Share")
        link = "return document.querySelector('dialog input[readonly]')?.value"
        assert until(lambda: person.runs(link), "the link is shown").startswith(f"{url}/v1/")
        # Browsers apply this policy only to HTTPS and localhost, and log that they ignore it elsewhere.
        assert [line for line in person.complaints() if "Cross-Origin-Opener-Policy" not in line] == []


@pytest.mark.long
def test_the_owners_s3_key_shows_buckets_and_cluster_over_self_signed_https(person, tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1, has_console=True)
    keys = {"OBJSTORE_ACCESS_KEY": "minioadmin", "OBJSTORE_SECRET_KEY": "a-secret-key"}
    options = ["--nodes", 1, "--replicas", 1, "--port", 0, "--bind", "0.0.0.0", "--tls-self-signed"]
    code, _, error = objstore("init", cluster.directory.root, *options, environ=keys)
    assert code == 0, error
    with cluster, published(cluster, "https") as url:
        person.opens(url)
        person.logs_in(*keys.values())
        person.follows("Overview")
        person.sees("1 of 1 node and 1 of 1 drive online")
        person.follows("Buckets")
        creates_bucket(person)
        uploads_and_downloads(person, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("content_type", ["image/svg+xml", "application/xml", "text/html", "image/png;,text/html"])
def test_a_stored_document_runs_no_script_on_the_consoles_origin(owner, ask, cluster, content_type):
    body = b'<svg xmlns="http://www.w3.org/2000/svg"><script>sessionStorage.setItem("ran", "yes")</script></svg>'
    ask("PUT", "/published", headers={"X-Container-Read": ".r:*"})
    ask("PUT", "/published/page", body, headers={"Content-Type": content_type})
    url = json.loads(owner.runs("return sessionStorage.getItem('objstore.session')"))["storageUrl"]
    assert url.startswith(f"{cluster.console_url}/v1/")
    owner.opens(f"{url}/published/page")
    owner.opens(cluster.console_url)
    owner.sees("Log out")
    assert owner.runs("return sessionStorage.getItem('ran')") is None


@pytest.mark.long
def test_with_storage_endpoint_the_pages_call_the_proxy_directly(person, tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1, has_console=True).init()
    console_file.make(cluster.directory, Fs())
    with cluster.directory.console_conf.open("a") as file:
        file.write(f"storage_endpoint = {cluster.endpoint}\n")
    with cluster:
        cluster.request("PUT", "/direct")
        person.opens(cluster.console_url)
        person.logs_in("admin:admin", cluster.key("admin:admin"))
        person.follows("direct")
        assert f'"storageUrl":"{cluster.endpoint}/v1/' in person.runs("return sessionStorage['objstore.session']")
