"""cluster/log_search/: searching and following the log files of one directory."""

import json
import logging
import os
import shutil
import tracemalloc
from dataclasses import replace

import pytest

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.log_search import files, reading
from objstore.cluster.log_search.lines import MESSAGE_MAX, time_text
from objstore.cluster.log_search.pages import LogPage, LogQuery
from objstore.cluster.log_search.reading import THIS_MACHINE, machine_page
from objstore.cluster.strict_json import BadFields, Fields
from objstore.runtime.telemetry.logs import JsonFormatter, LineFormatter, RotatedFile
from objstore.runtime.telemetry.recent_logs import copying_to


def at(second):
    return time_text(1_800_000_000 + second)


def line(second, text=None, level="info"):
    return f"{at(second)} {level} objstore.test 7 {second if text is None else text}\n"


class Logs:
    def __init__(self, root):
        self.directory = ClusterDirectory(root)
        self.directory.log.mkdir()
        for node in ("n1", "n2"):
            (self.directory.etc / node).mkdir(parents=True)
            self.directory.server_conf(node, "object").touch()
        self.page = LogPage()

    def write(self, name, *lines):
        with open(self.directory.log / name, "a", errors="surrogateescape") as file:
            file.write("".join(lines))

    def rename(self, old, new):
        os.replace(self.directory.log / old, self.directory.log / new)

    def search(self, **conditions):
        self.query = LogQuery(**{"last": 100} | conditions)
        self.page = machine_page(self.directory, THIS_MACHINE, self.query)
        return [each.message for each in self.page.lines]

    def follow(self):
        self.page = machine_page(self.directory, THIS_MACHINE, replace(self.query, cursors=self.page.cursors))
        return [each.message for each in self.page.lines]


@pytest.fixture
def logs(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "BLOCK_BYTES", 300)
    return Logs(tmp_path)


def test_a_failed_request_is_an_error_and_terms_have_alternatives(logs):
    requests = [f"- - 31/Jan/2027/12/00/00 GET /v1/a/b%20c HTTP/1.1 {status} - curl" for status in (200, 403, 503)]
    logs.write("proxy-server.log", *(line(second, text) for second, text in enumerate(requests)))
    assert logs.search(level="error") == logs.search(level="warning") == requests[2:]
    assert logs.search(level="critical") == []
    assert logs.search(terms=[["b c"], ["denied", " HTTP/1.1 403"]]) == [requests[1]]
    assert LogQuery.parse(Fields(json.loads(json.dumps(logs.query.to_json())), "query")).terms[0] == ("b c",)
    with pytest.raises(BadFields, match="terms"):
        LogQuery.parse(Fields({"terms": ["text"]}, "query"))


def test_the_newest_lines_of_all_logs_and_rotated_files_are_merged_by_time(logs):
    logs.write("proxy-server.log.2", *map(line, range(0, 20, 2)))
    logs.write("proxy-server.log.1", *map(line, range(20, 40, 2)))
    logs.write("proxy-server.log", *map(line, range(40, 60, 2)))
    logs.write("daemons-n2.log", *map(line, range(1, 60, 2)))
    assert logs.search() == [str(second) for second in range(60)]
    assert logs.search(last=3) == ["57", "58", "59"]
    assert list(map(str, logs.page.lines[1:])) == [
        f"{at(58)} proxy-server info objstore.test 7 58",
        f"{at(59)} n2/daemons info objstore.test 7 59",
    ]
    assert logs.search(since=at(18), until=at(21)) == ["18", "19", "20", "21"]


@pytest.mark.parametrize(
    ("conditions", "found"),
    [
        ({"level": "warning"}, ["Slow Drive", "failed"]),
        ({"level": "error"}, ["failed"]),
        ({"node": "n1"}, ["Slow Drive"]),
        ({"process": "daemons"}, ["Slow Drive", "failed"]),
        ({"process": "proxy", "text": "drive"}, []),
        ({"text": "sLOW d"}, ["Slow Drive"]),
        ({"text": "größe 1.*"}, ["GET /gr%C3%B6%C3%9Fe%201.%2A Z error "]),
        ({"text": ".+"}, []),
    ],
)
def test_conditions(logs, conditions, found):
    logs.write("daemons-n1.log", line(1, "Slow Drive", "warning"))
    logs.write("daemons-n2.log", line(2, "failed", "error"))
    logs.write("proxy-server.log", line(3, "GET /gr%C3%B6%C3%9Fe%201.%2A Z error "))
    assert logs.search(**conditions) == found
    assert (logs.page.nodes, logs.page.processes) == ({"n1", "n2"}, {"daemons", "proxy-server"})


@pytest.mark.parametrize("formatter", [LineFormatter(), JsonFormatter("supervisor")], ids=["text", "json"])
def test_both_formats_of_the_servers_are_read(logs, formatter):
    handler = RotatedFile(logs.directory.log / "supervisor.log")
    handler.setFormatter(formatter)
    error = (ValueError, ValueError("why"), None)
    handler.emit(logging.LogRecord("objstore.x", logging.ERROR, "", 0, 'größe "a"\nb', None, error))
    handler.close()
    assert logs.search(level="error", text='größe "a"') == [r'größe "a"\nb traceback="ValueError: why"']
    assert logs.page.lines[0][2:6] == ("supervisor", "error", "objstore.x", os.getpid())


def test_lines_of_rsync_and_of_a_crash_are_read(logs):
    logs.write("rsync.log", "2020/01/02 16:00:00 [12] connect from n2\n")
    logs.write("stderr.log", "Fatal Python error: Segmentation fault\n", "\n", '  File "x.py"\n')
    assert logs.search() == ["connect from n2", "Fatal Python error: Segmentation fault", '  File "x.py"']
    assert logs.page.lines[0].time.startswith("2020-01-0")
    assert len(logs.search(level="error")) == 2


def test_no_control_character_is_in_any_field(logs):
    hostile = "\x1b[2J\x07\r\x7f\x9b\u202e\udc9b"
    logs.write("a\x1b[2J.log", f"{at(1)} info x\x1b[H 7 {hostile}\n", f"{hostile}\n")
    logs.write(
        "b.log", json.dumps({"time": at(2), "level": "info", "logger": "\n", "pid": 1, "message": hostile}), "\n"
    )
    assert logs.search()[0] == r"\x1b[2J\x07\r\x7f\x9b\u202e\x9b"
    assert len(logs.page.lines) == 3 and all(str(each).isprintable() for each in logs.page.lines)


def test_the_response_of_another_machine_is_made_printable_too():
    fields = dict.fromkeys(("time", "node", "process", "level", "logger", "message"), "\x1b") | {"pid": 1}
    sent = LogPage().to_json() | {"lines": [fields], "problems": {"\x1b": "\x1b"}, "nodes": ["\x1b"]}
    page = LogPage.parse(Fields(sent, "page"))
    assert (str(page.lines[0]) + "".join([*page.problems, *page.problems.values(), *page.nodes])).isprintable()
    with pytest.raises(BadFields, match="different release"):
        LogPage.parse(Fields(sent | {"lines": [{}]}, "page"))


def test_only_regular_files_that_are_no_audit_log_are_read(logs, tmp_path):
    (tmp_path / "private").write_text("root:x\n")
    (logs.directory.log / "link.log").symlink_to(tmp_path / "private")
    os.mkfifo(logs.directory.log / "pipe.log")
    (logs.directory.log / "folder.log").mkdir()
    logs.write("audit.log", '{"time":"2027-01-02T16:00:00.123456Z","node":"n1"}\n')
    logs.write("proxy-server.log.2.gz", "\x1f\x8b\n")
    assert logs.search() == [] and logs.page.processes == set()


def test_a_long_line_keeps_its_beginning_and_its_end(tmp_path):
    logs = Logs(tmp_path)
    logs.write("a.log", line(1, f"begin{'x' * 60_000}end"), line(2, "y" * 200_000), line(3))
    found = logs.search()
    assert found[0].startswith("begin") and found[0].endswith("end") and "3" in found
    assert max(map(len, found)) < MESSAGE_MAX + 10


@pytest.mark.parametrize("limit", ["size", "time"])
def test_a_search_that_reaches_a_limit_says_where_to_continue(logs, monkeypatch, limit):
    logs.write("a.log", *map(line, range(0, 60, 2)))
    logs.write("b.log", *map(line, range(1, 60, 2)))
    with monkeypatch.context() as changed:
        changed.setattr(reading, "SEARCH_S", -1 if limit == "time" else 1000)
        first = logs.search(page_bytes=1000)
    assert len(first) < 10
    assert logs.search(until=logs.page.unsearched[THIS_MACHINE]) + first == [str(second) for second in range(60)]


def test_the_memory_of_a_search_does_not_grow_with_the_files(tmp_path):
    logs = Logs(tmp_path)
    logs.write("a.log", line(0, "needle"), line(1, "x" * 200) * 40_000)
    tracemalloc.start()
    try:
        assert logs.search(text="needle") == ["needle"]
        assert tracemalloc.get_traced_memory()[1] < 1 << 20
    finally:
        tracemalloc.stop()


def test_following_returns_each_complete_line_once(logs):
    logs.write("a.log", line(1), line(2)[:30])
    assert logs.search(last=0) == logs.follow() == []
    logs.write("a.log", line(2)[30:], line(4))
    logs.write("new.log", line(3))
    assert (logs.follow(), logs.follow()) == (["2", "3", "4"], [])


def test_following_survives_rotations_and_a_writer_that_notices_them_late(logs):
    logs.write("a.log", line(1))
    logs.search()
    logs.write("a.log", line(2))
    logs.rename("a.log", "a.log.2")
    logs.write("a.log.1", line(3))
    logs.write("a.log", line(4))
    assert logs.follow() == ["2", "3", "4"]
    logs.write("a.log.1", line(5))
    (logs.directory.log / "a.log.2").unlink()
    assert logs.follow() == ["5"] and not logs.page.has_gap


def test_following_survives_the_copy_and_truncation_of_logrotate(logs):
    logs.write("a.log", line(1))
    logs.search()
    logs.write("a.log", line(2))
    shutil.copy(logs.directory.log / "a.log", logs.directory.log / "a.log.1")
    os.truncate(logs.directory.log / "a.log", 0)
    logs.write("a.log", line(3))
    assert logs.follow() == ["2", "3"] and not logs.page.has_gap


def test_a_reader_learns_that_its_file_was_deleted(logs):
    logs.write("a.log", line(1))
    logs.search()
    (logs.directory.log / "a.log").unlink()
    logs.write("a.log", line(3))
    assert logs.follow() == ["3"] and logs.page.has_gap


def test_a_backlog_arrives_in_pages_and_does_not_delay_a_quiet_log(logs):
    logs.search(page_bytes=1000)
    logs.write("busy.log", *map(line, range(50)))
    logs.write("quiet.log", line(50))
    found = logs.follow()
    assert "50" in found and len(found) < 15
    while logs.page.has_more:
        found += logs.follow()
    assert sorted(map(int, found)) == list(range(51))


def test_the_copy_of_standard_output_is_searched_but_omits_what_was_printed(logs):
    with copying_to(logs.directory.recent_logs) as copy:
        copy(line(1, "a process=x process=daemons-n1").encode())
        copy(line(2, "Secret key: 123 process=output").encode())
        copy(
            JsonFormatter("supervisor").format(logging.makeLogRecord({"msg": "b", "levelname": "INFO"})).encode()
            + b"\n"
        )
    assert sorted(logs.search()) == ["a process=x", "b"]
    assert logs.search(node="n1", process="daemons") == ["a process=x"]


@pytest.mark.parametrize(
    "fields",
    [{"level": "loud"}, {"since": "today"}, {"last": 10_001}, {"text": 1}, {"cursors": {"n1": "../x"}}, {"cursors": 1}],
    ids=str,
)
def test_an_invalid_query_is_refused(fields):
    with pytest.raises(BadFields, match=next(iter(fields))):
        LogQuery.parse(Fields(fields, "body"))


@pytest.mark.parametrize("formatter", [LineFormatter, JsonFormatter])
@pytest.mark.parametrize(
    ("before", "end", "is_routine"),
    [
        ("", "complete=yes", True),
        ("", "complete=yes failures=0 success=10", True),
        ("", "complete=yes failures=10 success=0", False),
        ("", "complete=yes quarantined=1", False),
        ("", "complete=no", False),
        ('cannot read "message":"', "complete=yes", False),
    ],
)
def test_routine_passes_are_omitted_on_request(logs, formatter, before, end, is_routine):
    message = f"{before}pass ended daemon=object-auditor jobs=1 elapsed_s=0.003 {end}"
    record = logging.LogRecord("objstore.daemon", logging.INFO, "", 0, message, (), None)
    logs.write("daemons-n1.log", formatter(*(["daemons"] if formatter is JsonFormatter else [])).format(record) + "\n")
    assert logs.search() == [message]
    assert logs.search(omits_routine=True) == ([] if is_routine else [message])
