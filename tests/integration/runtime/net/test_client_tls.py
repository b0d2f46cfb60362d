"""runtime/net/client_tls.py: which servers are trusted, the same on every Python."""

import datetime
import socket
import ssl
import threading
from contextlib import contextmanager, suppress

import pytest

from objstore.runtime.net.client_tls import client_context
from tests.support.certificates import make_authority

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
