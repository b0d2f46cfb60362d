"""runtime/net/client_tls.py: which servers are trusted, the same on every Python."""

import datetime
import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from objstore.runtime.net import client_tls
from objstore.runtime.net.client_tls import client_context
from tests.support.certificates import make_authority
from tests.support.system_authorities import imitate_system

HOST = "127.0.0.1"
DEADLINE_S = 20
PAST = datetime.datetime(2021, 1, 1)


@pytest.fixture(params=[False, True], ids=["complete", "minimal"])
def authority(tmp_path, request):
    return make_authority(tmp_path, is_minimal=request.param)


@contextmanager
def server(certificate):
    """Its address. It takes one connection, in a native thread, and says hello over TLS."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)

    def serve():
        with suppress(OSError), listener.accept()[0] as plain:
            plain.settimeout(DEADLINE_S)
            with context.wrap_socket(plain, server_side=True) as secure:
                secure.sendall(b"hello")

    with socket.create_server((HOST, 0)) as listener:
        listener.settimeout(DEADLINE_S)
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield listener.getsockname()
        finally:
            thread.join(DEADLINE_S)


def hello(certificate, context):
    with server(certificate) as address, socket.create_connection(address, DEADLINE_S) as plain:
        with context.wrap_socket(plain, server_hostname=HOST) as secure:
            return secure.recv(5)


def test_a_server_of_a_trusted_authority_is_accepted(authority):
    assert hello(authority.issue(HOST), client_context(authority.ca_file)) == b"hello"


def test_a_certificate_can_be_trusted_without_its_authority(authority):
    certificate = authority.issue(HOST)
    assert hello(certificate, client_context(certificate)) == b"hello"


@pytest.mark.parametrize(
    ("name", "options", "reason"),
    [
        ("other.example", {}, "IP address mismatch"),
        (HOST, {"until": PAST}, "certificate has expired"),
    ],
    ids=["wrong name", "expired"],
)
def test_a_wrong_certificate_of_a_trusted_authority_is_refused(authority, name, options, reason):
    with pytest.raises(ssl.SSLCertVerificationError, match=reason):
        hello(authority.issue(name, **options), client_context(authority.ca_file))


def test_an_unknown_authority_is_refused(authority, tmp_path):
    (tmp_path / "other").mkdir()
    other = make_authority(tmp_path / "other")
    with pytest.raises(ssl.SSLCertVerificationError):
        hello(authority.issue(HOST), client_context(other.ca_file))


@pytest.mark.long
def test_without_verification_any_server_is_accepted(authority):
    assert hello(authority.issue("other.example", until=PAST), client_context(is_insecure=True)) == b"hello"


def trusted(authorities, context):
    """Returns the names of the authorities whose servers a context accepts."""
    names = set()
    for name, authority in authorities.items():
        with suppress(ssl.SSLCertVerificationError):
            hello(authority.issue(HOST), context)
            names.add(name)
    return names


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, {"bundle", "directory"}),
        ({"SSL_CERT_FILE": "other/ca"}, {"other", "directory"}),
        ({"SSL_CERT_FILE": "missing"}, {"directory"}),
        ({"SSL_CERT_DIR": "other"}, {"bundle", "other"}),
        ({"SSL_CERT_DIR": "missing:other:directory"}, {"bundle", "other", "directory"}),
    ],
    ids=str,
)
def test_the_systems_authorities_are_those_of_the_operating_system(tmp_path, monkeypatch, variables, expected):
    authorities = imitate_system(tmp_path, monkeypatch)
    monkeypatch.chdir(tmp_path)
    for name, value in variables.items():
        monkeypatch.setenv(name, authorities["other"].ca_file if value == "other/ca" else value)
    assert trusted(authorities, client_context()) == expected
    text = client_tls.default_authorities()
    assert {name for name, each in authorities.items() if Path(each.ca_file).read_text().strip() in text} == expected


def test_the_bundle_of_python_counts_only_if_the_system_has_none(tmp_path, monkeypatch):
    authorities = imitate_system(tmp_path, monkeypatch)
    assert client_context().cert_store_stats()["x509"] == 1
    Path(authorities["bundle"].ca_file).unlink()
    assert trusted(authorities, client_context()) == {"python", "directory"}


def test_further_authorities_join_those_of_the_system_but_a_file_replaces_all(tmp_path, monkeypatch):
    authorities = imitate_system(tmp_path, monkeypatch)
    monkeypatch.setattr(client_tls, "_further_authorities", Path(authorities["other"].ca_file).read_text())
    assert trusted(authorities, client_context()) == {"bundle", "directory", "other"}
    assert trusted(authorities, client_context(authorities["python"].ca_file)) == {"python"}
