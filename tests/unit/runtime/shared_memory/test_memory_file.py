"""Another process can write to a SharedMemoryFile, and an address gives access to nothing else."""

import os
import subprocess
import sys

import pytest

from objstore.runtime.shared_memory import memory_file
from objstore.runtime.shared_memory.memory_file import SharedMemoryFile, open_memory_file

SIZE = 4 << 20


@pytest.fixture
def file(monkeypatch):
    try:
        return SharedMemoryFile(SIZE)
    except OSError:  # This kernel has no huge pages to give.
        monkeypatch.setattr(memory_file, "use_huge_pages", lambda *_: None)
        return SharedMemoryFile(SIZE)


def test_the_owner_sees_what_another_process_writes(file):
    code = f"from {memory_file.__name__} import *; open_memory_file({file.address!r}, {2 * SIZE})[0][-3:] = b'end'"
    subprocess.run([sys.executable, "-c", code], check=True)
    assert bytes(file.view) == bytes(SIZE - 3) + b"end"


def test_other_addresses_open_nothing(file, tmp_path):
    pid, fd, name = file.address.split("/")
    with open(tmp_path / f"memfd:objstore-{name}", "wb") as other:
        other.truncate(SIZE)
        os.unlink(other.name)
        wrong = ["", f"{pid}/{fd}/{'0' * 32}", f"{pid}/{other.fileno()}/{name}", f"0/{fd}/{name}", f"self/{fd}/{name}"]
        wrong += [f"{pid}/../fd/{fd}/{name}", f"{file.address}\n"]
        assert [address for address in wrong if open_memory_file(address, SIZE)] == []
