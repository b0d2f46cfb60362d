"""The directory in which bin/runtests lets tests keep their files."""

import tempfile
from pathlib import Path

import pytest

from tests.support.memory_files import directory_for_tests


def test_a_directory_that_will_do_is_taken(tmp_path):
    assert directory_for_tests(tmp_path, room_bytes=1) == tmp_path
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("memory", "room_bytes"), [("/", 1 << 62), ("/no/such/directory", 1)], ids=["too little room", "missing"]
)
def test_else_they_are_where_temporary_files_are(memory, room_bytes):
    assert directory_for_tests(Path(memory), room_bytes) == Path(tempfile.gettempdir())
