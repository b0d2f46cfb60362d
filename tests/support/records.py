"""A pytest plugin that records each test: pytest --record FILE

The file gets one line of JSON for each test as soon as it has ended, so an interrupted run loses nothing:

{"test": "tests/…::test_x[case]", "outcome": "passed", "long": false, "s": 1.2, "cpu_s": 0.9, "setup_cpu_s": 0.1}

CPU time includes the servers that the test or its fixtures have started. Unlike elapsed time, it hardly depends on what
else the machine does. A skipped or failed test also has its "reason". What a test has reported with count() or note()
is under "counts" and "notes".
"""

import json
import os
import time
from collections import Counter, defaultdict
from pathlib import Path

import pytest

_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_REASON_LENGTH = 20_000
_counts = Counter()
_notes = defaultdict(set)


def count(name, number=1):
    """Adds to a count of the current test, such as "seeds", "mutations" or "crash states"."""
    _counts[name] += number


def note(kind, text):
    """Records a fact about the current test, such as a "program" that it runs or an "upgrade" that it makes."""
    _notes[kind].add(text)


def pytest_addoption(parser):
    parser.addoption("--record", type=Path, metavar="FILE", help="append the result and the cost of each test to FILE")
    parser.addoption("--leave-out", type=Path, metavar="FILE", help="deselect the tests in the JSON array in FILE")


def pytest_configure(config):
    if path := config.getoption("--record"):
        config.pluginmanager.register(_Recorder(path))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if path := config.getoption("--leave-out"):
        names = set(json.loads(path.read_text()))
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in names])
        items[:] = [item for item in items if item.nodeid not in names]


def append(path, record):
    with path.open("a") as file:
        file.write(json.dumps(record) + "\n")


def cpu_s():
    """Returns the CPU time of this process and of its descendants, living or reaped."""
    return max(_sample_s(), _sample_s())  # A sample can miss a process whose sibling is exiting.


def _sample_s():
    reaped = os.times()
    below_s = _ticks_below(os.getpid()) / _TICKS_PER_S
    return time.process_time() + reaped.children_user + reaped.children_system + below_s


def _ticks_below(pid):
    ticks = 0
    for child in _children(pid):
        try:
            fields = Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()
        except OSError:
            continue  # The process has exited in the meantime.
        ticks += sum(map(int, fields[11:15])) + _ticks_below(child)
    return ticks


def _children(pid):
    """Returns the children of a process's main thread. Those of other threads count when they are reaped."""
    try:
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    except OSError:
        return []


class _Recorder:
    def __init__(self, path):
        self._path = path.resolve()
        self._record = {}
        self._began_cpu_s = 0.0

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        is_long = item.get_closest_marker("long") is not None
        self._record = {"test": item.nodeid, "outcome": "passed", "long": is_long}
        _counts.clear()
        _notes.clear()
        began_s, self._began_cpu_s = time.time(), cpu_s()
        result = yield
        self._record |= {"s": round(time.time() - began_s, 3), "cpu_s": self._used_s()}
        if counts := +_counts:
            self._record["counts"] = counts
        if _notes:
            self._record["notes"] = {kind: sorted(texts) for kind, texts in _notes.items()}
        append(self._path, self._record)
        return result

    def pytest_runtest_logreport(self, report):
        if report.when == "setup":
            self._record["setup_cpu_s"] = self._used_s()
        if report.failed:
            self._record["outcome"] = "failed"
            self._record.setdefault("reason", report.longreprtext[-_REASON_LENGTH:])
        elif report.skipped and not hasattr(report, "wasxfail") and self._record["outcome"] == "passed":
            self._record |= {"outcome": "skipped", "reason": report.longrepr[2].removeprefix("Skipped: ")}

    def _used_s(self):
        return round(max(0.0, cpu_s() - self._began_cpu_s), 3)
