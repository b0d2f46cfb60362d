"""What the clients of targets trust, and what they take for a confirmation."""

import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.jobs.notify.senders.interface import EventMessage
from objstore.jobs.notify.senders.table import sender_for
from tests.support.certificates import make_authority
from tests.support.system_authorities import imitate_system


@contextmanager
def serving(handle):
    """Yields the address of a server that passes each connection to `handle`."""

    def accept():
        with suppress(OSError):
            while True:
                with listener.accept()[0] as connection, suppress(OSError):
                    handle(connection)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=accept)
        thread.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def send(address, timeout_s=60.0):
    sender = sender_for(address, timeout_s)
    try:
        return sender.send([EventMessage("b/k", b"{}")])[0]
    finally:
        sender.close()


BODIES = {
    "long": b"Content-Length: 3000000\r\n\r\n" + b"x" * 3_000_000,
    "unfinished": b"Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n",
    "malformed": b"Transfer-Encoding: chunked\r\n\r\nnonsense\r\n",
}


@pytest.mark.parametrize("status", [200, 400])
@pytest.mark.parametrize("body", BODIES)
def test_the_status_of_a_webhook_counts_whatever_its_body(status, body):
    def respond(connection):
        connection.recv(65536)
        connection.sendall(b"HTTP/1.1 %d Reason\r\n" % status + BODIES[body])
        while connection.recv(65536):
            pass

    with serving(respond) as address:
        failure = send(TargetAddress(f"http://{address}/"))
    assert failure is None if status == 200 else failure.is_rejected


URLS = {
    "webhook": "https://{}/",
    "redis": "rediss://{}?list=events",
    "amqp": "amqps://{}?routing_key=events",
    "kafka": "kafkas://{}/events",
}
KINDS = [*list(URLS)[:-1], pytest.param("kafka", marks=pytest.mark.long)]


def is_trusted(kind, certificate, authorities=""):
    """Returns whether the client of a target sends anything to a server that has this certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    handshakes = []

    def shake_hands(connection):
        with context.wrap_socket(connection, server_side=True) as secure:
            handshakes.append(secure.recv(1))

    with serving(shake_hands) as address:
        send(TargetAddress(URLS[kind].format(address), "", authorities), 10.0 if kind == "kafka" else 60.0)
    return any(handshakes)


@pytest.mark.parametrize("kind", KINDS)
def test_the_authorities_of_a_target_replace_those_of_the_system(tmp_path, monkeypatch, kind):
    for name in ("system", "other"):
        (tmp_path / name).mkdir()
    system, other = make_authority(tmp_path / "system"), make_authority(tmp_path / "other")
    monkeypatch.setenv("SSL_CERT_FILE", str(system.ca_file))
    certificate = system.issue("127.0.0.1")
    assert is_trusted(kind, certificate, Path(system.ca_file).read_text())
    assert not is_trusted(kind, certificate, Path(other.ca_file).read_text())
    assert is_trusted(kind, certificate)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("place", ["bundle", "directory"])
def test_a_target_may_have_an_authority_of_the_operating_system(tmp_path, monkeypatch, kind, place):
    authorities = imitate_system(tmp_path, monkeypatch)
    assert is_trusted(kind, authorities[place].issue("127.0.0.1"))
