"""The standard library after green.patch_sockets(). A patch cannot be undone, so each test runs in a child process."""

import os
import select
import selectors
import socket
import ssl
import subprocess
import traceback
import warnings

import pytest

from objstore.replication.databases.rsync import DatabaseRsync
from objstore.replication.objects.rsync import RsyncPush
from objstore.runtime import green
from objstore.runtime.net.client_tls import client_context
from tests.support import pidfd
from tests.support.certificates import make_authority

DEADLINE_S = 30


def in_child(function):
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        pid = os.fork()
    if pid == 0:
        code = 1
        try:
            function()
            code = 0
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(code)
    assert os.waitpid(pid, 0)[1] == 0


def test_no_name_is_removed():
    def check():
        names = {module: set(vars(module)) for module in (select, selectors, socket, ssl)}
        green.patch_sockets()
        assert not [name for module in names for name in names[module] - vars(module).keys()]

    in_child(check)


def test_rsync_is_awaited_on_a_python_that_has_pidfd_open(rsync_program, tmp_path):
    def check():
        pidfd.install()
        green.patch_sockets()
        thread = green.ThreadPool(1)
        (tmp_path / "source").write_text("data")
        copy = [str(rsync_program), str(tmp_path / "source")]
        assert thread.run(RsyncPush("unused").run, [*copy, "object"], str(tmp_path)).failure == ""
        assert thread.run(DatabaseRsync("unused").push, [*copy, str(tmp_path / "database")]) == ""
        assert (tmp_path / "object").read_text() == (tmp_path / "database").read_text() == "data"
        assert subprocess.run(["echo", "x"], capture_output=True, timeout=DEADLINE_S).stdout == b"x\n"

    in_child(check)


@pytest.mark.parametrize("is_early", [True, False], ids=["before the patch", "after it"])
def test_every_tls_context_makes_green_sockets(tmp_path, is_early):
    """Both ends are in one native thread, so the handshake ends only if each yields to the other."""
    authority = make_authority(tmp_path)

    def contexts():
        server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server.load_cert_chain(authority.issue("127.0.0.1"))
        return client_context(authority.ca_file), server

    def check():
        early = contexts()
        green.patch_sockets()
        client, server = early if is_early else contexts()
        client.minimum_version = ssl.TLSVersion.TLSv1_3
        left, right = socket.socketpair()
        left.settimeout(DEADLINE_S)
        right.settimeout(DEADLINE_S)
        accepting = green.spawn(server.wrap_socket, right, server_side=True)
        with client.wrap_socket(left, server_hostname="127.0.0.1") as sender, accepting.join() as receiver:
            sender.sendall(b"hello")
            assert receiver.recv(5) == b"hello"

    in_child(check)


def test_wrapping_a_socket_changes_nothing_for_other_threads():
    """The clients of event brokers connect in native threads, which would otherwise undo the patch for all."""

    def check():
        green.patch_sockets()
        context, seen = client_context(is_insecure=True), []
        with socket.socket() as plain:
            # ssl calls this method in the middle of wrap_socket().
            context._encode_hostname = lambda name: seen.append((ssl.SSLContext, ssl.SSLSocket))
            context.wrap_socket(plain).close()
        assert seen == [(ssl.SSLContext, ssl.SSLSocket)]

    in_child(check)
