"""The frames between processes and the log collector, and the JSON format."""

import json
import logging
import os
import select
import sys
from itertools import chain

import pytest

from objstore.runtime.telemetry.log_stream import CollectorHandler, frames, whole_lines
from objstore.runtime.telemetry.logs import JsonFormatter, LineFormatter, LineRecord


@pytest.mark.parametrize("size", [1, 4079, 4080, 4081, 8160, 100_000])
def test_interleaved_lines_of_any_length_arrive_whole(size):
    sent = list(chain.from_iterable(zip(frames(4194304, b"a" * size), frames(7, b"b" * size), strict=True)))
    assert max(map(len, sent)) <= select.PIPE_BUF
    assert list(whole_lines(sent)) == [b"a" * size + b"\n", b"b" * size + b"\n"]


def test_an_abandoned_line_does_not_corrupt_the_next():
    assert list(whole_lines([next(frames(7, b"a" * 9000)), *frames(7, b"next")])) == [b"next\n"]


def test_json_holds_a_hostile_name_and_a_traceback_in_one_line():
    try:
        raise ValueError("first\nsecond")
    except ValueError:
        record = logging.LogRecord("x", logging.ERROR, "", 0, "name=%s", ('"}\n\u2028é\udcff',), sys.exc_info())
    line = JsonFormatter("proxy-server").format(record)
    fields = json.loads(line)
    assert line.isascii() and line.isprintable()
    assert (fields["level"], fields["process"]) == ("error", "proxy-server")
    assert fields["message"] == 'name="}\n\u2028é\\udcff'
    assert fields["traceback"].endswith("ValueError: first\nsecond")


def test_lines_go_to_the_file_while_the_pipe_is_full_or_closed(tmp_path, capfd):
    read_fd, write_fd = os.pipe2(os.O_NONBLOCK)
    path = tmp_path / "proxy.log"
    handler = CollectorHandler(write_fd, path)
    handler.setFormatter(LineFormatter())
    for _ in range(100):
        handler.emit(LineRecord("x", logging.INFO, "payload " + "." * 1000))
    piped, diverted = os.read(read_fd, 1 << 20).count(b"payload"), path.read_text().count("payload")
    assert diverted and piped + diverted == 100
    handler.emit(LineRecord("x", logging.INFO, "resumed"))
    notice, resumed = os.read(read_fd, 1 << 20).decode().splitlines()
    assert notice.endswith(f"{diverted} lines are in {path}") and resumed.endswith("resumed")
    os.close(read_fd)
    handler.emit(LineRecord("x", logging.INFO, "last"))
    handler.close()
    os.close(write_fd)
    assert path.read_text().endswith("last\n")
    blocked, closed = capfd.readouterr().err.splitlines()
    assert "standard output is blocked" in blocked and "standard output is closed" in closed
