"""Runs parts side by side, and prints the output of each when it ends."""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time

import pytest

from tests.runner.parts import ROOT
from tests.support.memory_files import directory_for_tests

INTERRUPTED = 130
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Schedule:
    """records: The PartRecord of each part. A part leaves out the tests that its record shows to have passed."""

    def __init__(self, records, slots):
        self._waiting = list(records)
        self._count = len(records)
        self._slots = slots
        self._running = {}
        self._is_interrupted = False
        self._began_s = time.monotonic()
        self._memory = directory_for_tests()
        self._disk = os.environ.get("PYTEST_DEBUG_TEMPROOT") or tempfile.gettempdir()

    def run(self):
        """Returns the exit code of the run. A signal ends all parts and every process that they have started."""
        for number in _SIGNALS:
            # Leave SIGHUP ignored under nohup.
            if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, self._interrupt)
        failed = []
        while self._running or self._waiting:
            if self._waiting and len(self._running) < self._slots:
                self._start(self._waiting.pop(0))
                continue
            pid = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT).si_pid
            record, process = self._running.pop(pid)
            if self._finish(record, process.wait()) != 0:
                failed.append(record.part.name)
        if self._is_interrupted:
            print("The run was interrupted.")
            return INTERRUPTED
        used = os.times()
        verdict = f"These parts failed: {', '.join(failed)}." if failed else "All parts passed."
        minutes = (
            f"{self._elapsed_s() / 60:.1f} minutes ({(used.children_user + used.children_system) / 60:.1f} of CPU)"
        )
        print(f"{verdict} The run took {minutes}.")
        return 1 if failed else 0

    def _start(self, record):
        part = record.part
        command = [sys.executable, "-m", "tests.support.no_orphans", sys.executable]
        command += [*self._pytest(record), *part.arguments] if part.has_tests else part.arguments
        environ = os.environ | {"PYTEST_DEBUG_TEMPROOT": str(self._disk if part.on_disk else self._memory)}
        record.begin()
        with record.path.with_suffix(".log").open("w") as log:
            process = subprocess.Popen(command, cwd=ROOT, env=environ, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._running[process.pid] = record, process
        if self._is_interrupted:
            process.terminate()

    def _pytest(self, record):
        words = ["-m", "pytest", "-p", "no:cacheprovider", f"--record={record.path}"]
        # With pytest's default retention, later parts and tests that run pytest would remove a failed test's files.
        words += ["-o", f"tmp_path_retention_count={2 * self._count + 3}"]
        if passed := record.passed():
            record.path.with_suffix(".passed").write_text(json.dumps(passed))
            words.append(f"--leave-out={record.path.with_suffix('.passed')}")
        return words

    def _finish(self, record, code):
        if code == pytest.ExitCode.NO_TESTS_COLLECTED and record.part.has_tests and record.passed():
            code = 0
        if not self._is_interrupted:
            record.end(code)
        print(f"== {record.part.name}: exit code {code} after {self._elapsed_s():.0f} s")
        print(record.path.with_suffix(".log").read_text(errors="replace"), end="", flush=True)
        return code

    def _interrupt(self, number, frame):
        self._is_interrupted = True
        self._waiting.clear()
        for pid in self._running:
            os.kill(pid, signal.SIGTERM)

    def _elapsed_s(self):
        return time.monotonic() - self._began_s
