"""System calls that conda's Python lacks."""

import errno
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import objstore
from objstore.runtime.host import kernel

LACKING = re.compile(r"\b(?:os|signal)\.(?:memfd_create|MFD_\w+|pidfd_\w+|P_PIDFD|RWF_\w+|copy_file_range)\b")
"""In conda-forge's Python 3.14."""


def test_nothing_is_taken_from_python_that_some_of_its_builds_lack():
    sources = Path(objstore.__file__).parent.rglob("*.py")
    assert [(path.name, name) for path in sources for name in LACKING.findall(path.read_text())] == []


def test_a_file_in_memory_holds_what_is_written_and_is_not_inherited():
    with open(kernel.memfd_create("some"), "w+b", buffering=0) as file:
        file.write(b"rows")
        assert os.pread(file.fileno(), 9, 0) == b"rows"
        assert not os.get_inheritable(file.fileno())


def test_a_process_that_is_held_gets_its_signal_and_none_once_it_is_gone():
    child = subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE)
    with child, open(kernel.pidfd_open(child.pid), "rb", buffering=0) as held:
        kernel.pidfd_send_signal(held.fileno(), signal.SIGTERM)
        assert child.wait(30) == -signal.SIGTERM
        with pytest.raises(ProcessLookupError):
            kernel.pidfd_send_signal(held.fileno(), signal.SIGTERM)


@pytest.mark.parametrize("pid", [0, -1, 2**31 - 1, 2**32 + os.getpid(), 10**30], ids="0 -1 last beyond huge".split())
def test_a_number_that_is_no_pid_holds_nobody(pid):
    with pytest.raises(ProcessLookupError):
        kernel.pidfd_open(pid)


@pytest.mark.parametrize(("left", "count"), [(10, 4), (2, 4), (0, 4), (7, 0)])
def test_what_is_cached_is_read(left, count):
    """Of this very file: temporary ones are on tmpfs, which refuses the flag. left: bytes up to its end."""
    buffer = bytearray(b"-" * (1 + count))
    with open(__file__, "rb") as file:
        content = file.read()
        offset = len(content) - left
        try:
            got = kernel.read_cached(file.fileno(), memoryview(buffer)[1:], offset)
        except OSError as error:
            assert error.errno == errno.EOPNOTSUPP
            pytest.skip("the checkout's file system refuses RWF_NOWAIT; storage/files/reader.py then reads without it")
    read = content[offset : offset + count]
    assert (got, buffer) == (len(read), b"-" + read.ljust(count, b"-"))
