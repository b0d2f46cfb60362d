"""The standard library after green.patch_sockets(). A patch cannot be undone, so each check runs in its own process."""

import select
import selectors
import socket
import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from objstore.replication.databases.rsync import DatabaseRsync
from objstore.replication.objects.rsync import RsyncPush
from objstore.runtime import green
from objstore.runtime.net.client_tls import client_context
from tests.support import pidfd
from tests.support.certificates import make_authority

DEADLINE_S = 30
ROOT = Path(__file__).parents[3]


def in_new_process(check, *arguments):
    """A fork would not do: it would run the timers of earlier tests, and change the epoll that it shares with them."""
    program = f"import sys; from {__name__} import {check.__name__} as check; check(*sys.argv[1:])"
    subprocess.run([sys.executable, "-c", program, *arguments], cwd=ROOT, check=True, timeout=4 * DEADLINE_S)


def check_names():
    names = {module: set(vars(module)) for module in (select, selectors, socket, ssl)}
    green.patch_sockets()
    assert not [name for module in names for name in names[module] - vars(module).keys()]


def test_no_name_is_removed():
    in_new_process(check_names)


def check_rsync(program, directory):
    pidfd.install()
    green.patch_sockets()
    thread, folder = green.ThreadPool(1), Path(directory)
    (folder / "source").write_text("data")
    copy = [program, str(folder / "source")]
    assert thread.run(RsyncPush("unused").run, [*copy, "object"], directory).failure == ""
    assert thread.run(DatabaseRsync("unused").push, [*copy, str(folder / "database")]) == ""
    assert (folder / "object").read_text() == (folder / "database").read_text() == "data"
    assert subprocess.run(["echo", "x"], capture_output=True, timeout=DEADLINE_S).stdout == b"x\n"


def test_rsync_is_awaited_on_a_python_that_has_pidfd_open(rsync_program, tmp_path):
    in_new_process(check_rsync, rsync_program, tmp_path)


def check_handshake(directory, created):
    """Both ends are in one native thread, so the handshake ends only if each yields to the other."""
    authority = make_authority(Path(directory))

    def contexts():
        server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server.load_cert_chain(authority.issue("127.0.0.1"))
        return client_context(authority.ca_file), server

    early = contexts()
    green.patch_sockets()
    client, server = early if created == "before the patch" else contexts()
    client.minimum_version = ssl.TLSVersion.TLSv1_3
    left, right = socket.socketpair()
    left.settimeout(DEADLINE_S)
    right.settimeout(DEADLINE_S)
    accepting = green.spawn(server.wrap_socket, right, server_side=True)
    with client.wrap_socket(left, server_hostname="127.0.0.1") as sender, accepting.join() as receiver:
        sender.sendall(b"hello")
        assert receiver.recv(5) == b"hello"


@pytest.mark.parametrize("created", ["before the patch", "after it"])
def test_every_tls_context_makes_green_sockets(tmp_path, created):
    in_new_process(check_handshake, tmp_path, created)


def check_classes():
    green.patch_sockets()
    context, seen = client_context(is_insecure=True), []
    with socket.socket() as plain:
        # ssl calls this method in the middle of wrap_socket().
        context._encode_hostname = lambda name: seen.append((ssl.SSLContext, ssl.SSLSocket))
        context.wrap_socket(plain).close()
    assert seen == [(ssl.SSLContext, ssl.SSLSocket)]


def test_wrapping_a_socket_changes_nothing_for_other_threads():
    """The clients of event brokers connect in native threads, which would otherwise undo the patch for all."""
    in_new_process(check_classes)
