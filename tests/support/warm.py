"""Starts `objstore` commands quickly, by forking a process that has already imported the product.

Imports take half of the start-up time of a small cluster, and the tests start more than a hundred clusters. The
interface resembles subprocess.Popen. Tests of a command line itself start a real one.

    this process → server, which imports once → one watcher per command, which waits for it → the command

Each process dies with its parent, however the parent ends.
"""

import atexit
import gc
import importlib
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path

from setproctitle import setproctitle

from objstore.cli.main import main
from objstore.runtime.config.factories import APP_GROUP, DAEMON_GROUP, FILTER_GROUP, installed
from objstore.runtime.process import current
from tests.support import pidfd
from tests.support.no_orphans import reap

_ROOT = Path(__file__).parents[2]
_REQUEST_BYTES = 1 << 17


class Command:
    """A running or finished command, with the part of the subprocess.Popen interface that tests use."""

    def __init__(self, watcher: socket.socket) -> None:
        self._watcher = watcher
        self.pid = int(watcher.recv(20))
        self.returncode: int | None = None

    def poll(self) -> int | None:
        try:
            return self.wait(0)
        except subprocess.TimeoutExpired:
            return None

    def wait(self, timeout: float | None = None) -> int:
        if self.returncode is None:
            self._watcher.settimeout(timeout)
            try:
                said = self._watcher.recv(20)
            except BlockingIOError, TimeoutError:
                raise subprocess.TimeoutExpired(f"pid {self.pid}", timeout or 0) from None
            self._watcher.close()
            # A killed watcher reports nothing, and the command dies with it.
            self.returncode = int(said or -signal.SIGKILL)
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


def start(words: Sequence[object], output: int) -> Command:
    """Starts `objstore WORDS` without input, and with its output going to the descriptor `output`."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    request = {"words": [str(word) for word in words], "environ": dict(os.environ)}
    with theirs:
        socket.send_fds(_server(), [json.dumps(request).encode()], [theirs.fileno(), output])
    return Command(ours)


@lru_cache(maxsize=1)
def _server() -> socket.socket:
    """Returns the socket on which the fork server receives requests."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with theirs:
        command = [sys.executable, "-m", "tests.support.warm", str(theirs.fileno())]
        started = subprocess.Popen(command, cwd=_ROOT, stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])

    def end() -> None:
        """Kills the server. It would exit by itself later, but no_orphans.py would report it as left behind."""
        started.kill()
        started.wait()
        ours.close()

    atexit.register(end)
    return ours


def _serve(requests: socket.socket) -> int:
    """Serves fork requests. Returns the exit code in each command's process, and in the server at the end."""
    pidfd.install()  # Commands that the tests start without this server run on the Python as it is.
    importlib.import_module("objstore.cli.cluster.up")
    for group in (APP_GROUP, FILTER_GROUP, DAEMON_GROUP):
        for name in installed().names(group):
            installed().load(group, name)
    # setproctitle locates the title's memory once, and cannot find it after the environment has changed.
    setproctitle("python -m tests.support.warm")
    gc.collect()
    gc.freeze()
    # Ctrl-C is meant for the tests and the commands.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGCHLD, lambda number, frame: reap())
    server = os.getpid()
    while True:
        text, files, _, _ = socket.recv_fds(requests, _REQUEST_BYTES, 2)
        if not text:
            return 0
        if current.fork() == 0:
            current.die_with_parent(server)
            requests.close()
            _watch(*files)
            return _run(**json.loads(text))
        for file in files:
            os.close(file)


def _watch(asker: int, output: int) -> None:
    """Forks the command and waits for it. Returns only in the command's process."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    watcher = os.getpid()
    pid = current.fork()
    if pid == 0:
        current.die_with_parent(watcher)
        os.close(asker)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.close(output)
        return
    os.close(output)
    os.write(asker, b"%d" % pid)
    _, status = os.waitpid(pid, 0)
    os.write(asker, b"%d" % os.waitstatus_to_exitcode(status))
    os._exit(0)


def _run(words: Sequence[str], environ: dict[str, str]) -> int:
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.environ.clear()
    os.environ.update(environ)
    sys.stdout = open(1, "w", closefd=False)
    sys.stderr = open(2, "w", closefd=False, buffering=1)
    return main(words)


if __name__ == "__main__":
    sys.exit(_serve(socket.socket(fileno=int(sys.argv[1]))))
