"""The HTTPS options of `init`, the endpoint that follows from a certificate, and the doctor's view of it."""

import datetime
import json
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from objstore.cli.doctor import clock
from objstore.cli.endpoint import endpoint
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import scan_server
from objstore.cluster.setup import console_file
from objstore.runtime.disk.fs import Fs
from tests.support.certificates import make_authority
from tests.support.cluster import objstore

SMALL = ("--nodes", 1, "--replicas", 1, "--part-power", 4)


@pytest.fixture
def authority(tmp_path):
    return make_authority(tmp_path)


def create(tmp_path, *options):
    code, _, error = objstore("init", tmp_path / "c", *SMALL, *options)
    assert code == 0, error
    return ClusterDirectory(tmp_path / "c")


def tls_report(directory):
    report = json.loads(objstore("doctor", directory.root, "--json")[1])
    return [[each["text"] for each in report[kind] if each["what"] == "tls"] for kind in ("findings", "warnings")]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--tls-key a.pem", "--tls-key requires --tls-cert"),
        ("--tls-names a", "--tls-names requires --tls-self-signed"),
        ("--tls-cert a.pem --tls-self-signed", "use only one of"),
        ("--tls-cert missing.pem", "missing.pem: cannot be read"),
        ("--tls-cert ca.pem", "add --tls-key FILE"),
        ("--tls-cert locked.key --tls-key a.pem", "locked.key: expected a certificate"),
        ("--tls-cert a.pem --tls-key b.pem", "b.pem: the key does not belong to"),
        ("--tls-cert ca.pem --tls-key locked.key", "locked.key: the key is encrypted"),
    ],
)
def test_unusable_options_are_explained_before_anything_is_created(tmp_path, authority, monkeypatch, options, message):
    monkeypatch.chdir(tmp_path)
    authority.issue("a"), authority.issue("b")
    encoding = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    Path("locked.key").write_bytes(authority.key.private_bytes(*encoding, serialization.BestAvailableEncryption(b"x")))
    code, _, error = objstore("init", "c", *options.split())
    assert code != 0 and message in error
    assert not Path("c").exists()


@pytest.mark.parametrize(
    ("names", "host"),
    [
        (("s3.example.com", "127.0.0.1"), "127.0.0.1"),
        (("a", "localhost"), "localhost"),
        (("S3.example",), "s3.example"),
    ],
)
def test_the_endpoint_has_a_name_from_the_certificate(tmp_path, authority, names, host):
    pem = Path(authority.issue(*names))
    pem.write_bytes(b"\xef\xbb\xbf" + pem.read_bytes().replace(b"\n", b"\r\n"))
    directory = create(tmp_path, "--tls-cert", f"{pem}\r")
    assert endpoint(scan_server(directory.proxy_conf, "proxy-server", "-")) == f"https://{host}:8080"


@pytest.mark.long
@pytest.mark.parametrize(("days", "finding", "warning"), [(60, "", ""), (5, "", "expires on"), (-1, "expired on", "")])
def test_doctor_reports_expiry(tmp_path, authority, days, finding, warning):
    until = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)
    directory = create(tmp_path, "--tls-cert", authority.issue("a", until=until))
    for texts, expected in zip(tls_report(directory), (finding, warning), strict=True):
        assert [expected in text for text in texts] == [True] * bool(expected)


def test_doctor_ends_with_the_warning_about_a_console_on_http(tmp_path, authority, monkeypatch):
    monkeypatch.setattr(clock, "is_synchronized", lambda: False)
    directory, pem = create(tmp_path), authority.issue("a")
    console_file.make(directory, Fs())
    text = directory.proxy_conf.read_text()
    directory.proxy_conf.write_text(text.replace("[DEFAULT]", f"[DEFAULT]\ncert_file = {pem}\nkey_file = {pem}"))
    code, output, _ = objstore("doctor", directory.root)
    assert "warning: tls: the proxy uses HTTPS, but the console uses plain HTTP" in output
    assert "warning: clock: the clock is not synchronized" in output
    assert "no problems found" not in output
    count = 2 + output.count("warning: rsync: ")  # The machine need not have rsync.
    assert output.endswith(f"\n{count} warnings\n") == (code == 0)
