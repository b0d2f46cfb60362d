"""HTTPS of the API and the console in a running cluster, and the replacement of certificates."""

import http.client
import socket
import ssl
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from objstore.runtime.net.server_certificate import read_certificate
from tests.support.certificates import make_authority
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until


def small_cluster(path):
    return Cluster(path / "c", nodes=1, replicas=1, has_console=True)


def addresses(cluster):
    console = urlsplit(cluster.console_url)
    return cluster.address, (console.hostname, console.port)


def https_get(address, path, ca_file, name, headers=None, method="GET"):
    context = ssl.create_default_context(cafile=ca_file)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    connection = http.client.HTTPConnection(name, address[1])
    with (
        socket.create_connection(address, PATIENCE_S) as plain,
        context.wrap_socket(plain, server_hostname=name) as sock,
    ):
        connection.sock = sock
        connection.request(method, path, headers=headers or {})
        with connection.getresponse() as response:
            return response


def all_serve(cluster, ca_file, name):
    try:
        return all(https_get(address, "/", ca_file, name) for address in addresses(cluster))
    except ssl.SSLCertVerificationError:
        return False


def assert_commands_work(cluster, tmp_path):
    root, file = cluster.directory.root, tmp_path / "hello.txt"
    file.write_text("hello")
    assert objstore("ready", root, "--wait", PATIENCE_S) == (0, "ready\n", "")
    assert objstore("cp", "--cluster", root, file, "objstore:box/")[0] == 0
    assert "hello.txt" in objstore("ls", "--cluster", root, "box")[1]


def test_a_self_signed_certificate_covers_the_api_and_the_console(tmp_path):
    cluster = small_cluster(tmp_path)
    try:
        cluster.start("--no-daemons", "--tls-self-signed", "--tls-names", "Store.example, 192.0.2.1")
        for name in ("127.0.0.1", "localhost", "store.example", "192.0.2.1"):
            assert all_serve(cluster, cluster.directory.etc / "tls/ca.crt", name)
        assert_commands_work(cluster, tmp_path)
        assert objstore("ready", "--wait", PATIENCE_S, environ={"OBJSTORE_PORT": str(cluster.address[1])})[0] == 0
        until(lambda: "https://{}:{}".format(*cluster.address) in cluster.output(), "the banner")
    finally:
        cluster.close()


@pytest.mark.long
def test_https_is_added_to_an_existing_cluster_kept_and_removed(tmp_path):
    certificate = tmp_path / "c/etc/tls/server.crt"
    with small_cluster(tmp_path) as cluster:
        cluster.stop()
        cluster.start("--tls-self-signed").stop()
        first = certificate.read_bytes()
        cluster.start()
        assert all_serve(cluster, certificate.with_name("ca.crt"), "localhost")
        assert certificate.read_bytes() == first
        assert str(tmp_path) not in cluster.directory.console_conf.read_text()
        # The running proxy issues the certificate again, as it does before the expiry.
        certificate.with_name("names").write_text("new.example\n")
        cluster.reload()
        until(lambda: all_serve(cluster, certificate.with_name("ca.crt"), "new.example"), "the renewal")
        assert read_certificate(certificate).covers("localhost")
        cluster.stop()
        cluster.start("--no-tls")
        assert cluster.raw_request("GET", "/health/live")[0] == 200
        assert cluster.ask("GET", "/", address=addresses(cluster)[1]).status == 200


@pytest.mark.long
def test_certificates_are_reloaded_and_a_broken_pair_keeps_the_old_one(tmp_path):
    authority, volume = make_authority(tmp_path), tmp_path / "my secret"
    pems = {name: Path(authority.issue(f"{name}.example")).read_bytes() for name in ("one", "two", "three")}

    def publish(version, certificate, key):
        """Replaces both files as Kubernetes does, by renaming a symbolic link."""
        (volume / version).mkdir(parents=True)
        (volume / version / "tls.crt").write_bytes(certificate.partition(b"-----BEGIN PRIVATE")[0])
        (volume / version / "tls.key").write_bytes(key)
        (volume / "..new").symlink_to(version)
        (volume / "..new").rename(volume / "..data")

    publish("1", pems["one"], pems["one"])
    for name in ("tls.crt", "tls.key"):
        (volume / name).symlink_to(f"..data/{name}")
    cluster = small_cluster(tmp_path)
    try:
        cluster.start("--no-daemons", "--tls-cert", str(volume / "tls.crt"), "--tls-key", str(volume / "tls.key"))
        pids = cluster.pids()
        assert_commands_work(cluster, tmp_path)
        origin = f"https://one.example:{addresses(cluster)[1][1]}"
        preflight = {"Origin": origin, "Access-Control-Request-Method": "GET"}
        response = https_get(cluster.address, "/v1/AUTH_admin", authority.ca_file, "one.example", preflight, "OPTIONS")
        assert response.headers["Access-Control-Allow-Origin"] == origin

        publish("2", pems["two"], pems["two"])
        until(lambda: all_serve(cluster, authority.ca_file, "two.example"), "the new certificate")
        for version, certificate, cause in (("3", pems["three"], "does not belong"), ("4", pems["two"][:300], "PEM")):
            publish(version, certificate, pems["two"])
            until(lambda cause=cause: cluster.logs().count(cause) >= 2, "the error of both servers")
            assert all_serve(cluster, authority.ca_file, "two.example")
        for name in ("tls.crt", "tls.key"):
            (volume / name).write_bytes(pems["three"])
        until(lambda: all_serve(cluster, authority.ca_file, "three.example"), "the rewritten files")
        assert cluster.pids() == pids
        assert "PRIVATE" not in cluster.logs()
    finally:
        cluster.close()
