"""No write may take only a part of its data unnoticed (objstore/runtime/host/writes.py)."""

import ast
import errno
import os
import re
from pathlib import Path

import pytest

from objstore.runtime.host.writes import write_all

PACKAGE = Path(__file__).parents[2] / "objstore"
CALLS = "write|pwrite|writev|pwritev|sendfile|splice|copy_file_range"
SUSPECT = re.compile(rf"\bos\.({CALLS})\b|from os import|buffering|FileIO|\.raw\.write|open\(.*, 0\)")
OWN_LOOPS = {
    ("runtime/host/writes.py", "write"),
    ("runtime/host/writes.py", "pwrite"),
    ("runtime/disk/fs.py", "write"),  # The rest of a direct write is not aligned, and goes through the cache.
    ("runtime/telemetry/log_stream.py", "write"),  # The descriptor may be non-blocking.
    ("http/transport/stream.py", "sendfile"),
    ("http/transport/stream.py", "splice"),
    ("http/client/connection.py", "splice"),
    ("object/verification.py", "sendfile"),
    ("storage/db/live_copy.py", "sendfile"),
}
"""Each of these modules has one such call, and continues after the count that it returns."""


def partial_writes(source):
    """Returns the name of each call that may write a part. It is "discarded" if the call's result is not used."""
    found, nodes = [], list(ast.walk(ast.parse(source)))
    statements = {node.value.func for node in nodes if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call)}
    for node in nodes:
        if isinstance(node, ast.Attribute) and re.fullmatch(
            rf"os\.({CALLS})|.*\.(FileIO|raw\.write)", ast.unparse(node)
        ):
            found.append("discarded" if node in statements else node.attr)
        elif isinstance(node, ast.alias) and re.fullmatch(f"{CALLS}|FileIO", node.name):
            found.append(node.name)
        elif isinstance(node, ast.Call) and re.search(r"(open|File)$", ast.unparse(node.func)):
            words = [ast.unparse(each) for each in (*node.args, *node.keywords)]
            if ("buffering=0" in words or words[2:3] == ["0"]) and "'rb'" not in words:
                found.append("unbuffered")
    return found


def test_only_one_function_writes_to_descriptors():
    sources = {path.relative_to(PACKAGE).as_posix(): path.read_text() for path in PACKAGE.rglob("*.py")}
    found = [(name, each) for name, text in sources.items() if SUSPECT.search(text) for each in partial_writes(text)]
    assert sorted(found) == sorted(OWN_LOOPS), "use write_all()"


@pytest.mark.parametrize(
    "source",
    ["n = os.pwritev(fd, [a], 0)", "map(os.write, a, b)", "from os import write", "open(p, 'wb', 0)", "io.FileIO(p)",
     "TemporaryFile(buffering=0)", "os.sendfile(a, b, 0, 9)"],
)  # fmt: skip
def test_each_form_of_a_partial_write_is_found(source):
    assert SUSPECT.search(source) and partial_writes(source)


@pytest.mark.parametrize(("offset", "expected"), [(None, b"0123456789"), (2, b"\0\0" + b"0123456789")])
def test_a_short_write_is_continued(tmp_path, monkeypatch, offset, expected):
    write, pwrite = os.write, os.pwrite
    with open(tmp_path / "f", "wb") as file, monkeypatch.context() as patched:
        patched.setattr(os, "write", lambda fd, data: write(fd, data[:3]))
        patched.setattr(os, "pwrite", lambda fd, data, at: pwrite(fd, data[:3], at))
        write_all(file.fileno(), b"0123456789", offset)
    assert (tmp_path / "f").read_bytes() == expected


def test_a_write_without_progress_is_an_error(monkeypatch):
    monkeypatch.setattr(os, "pwrite", lambda fd, data, at: 0)
    with pytest.raises(OSError, match="no progress") as raised:
        write_all(-1, b"x", 0)
    assert raised.value.errno == errno.EIO
