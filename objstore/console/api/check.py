"""Handlers for administrators' requests to start, stop and follow `objstore check`.

The check runs as the command's own process, so it outlives a request, and the page also shows one that an operator has
started on this node.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from objstore.admin import journal
from objstore.admin.check.directory import CheckDirectory, CheckIsRunning
from objstore.cluster.strict_json import BadFields, Fields
from objstore.console.api.request import AdminRequest, ConsoleRefused
from objstore.http.status import HTTPStatus
from objstore.runtime.polling import polls

_WAIT_S, _POLL_S = 20.0, 0.1
_BUCKET_MAX = 1024
_started: list[subprocess.Popen[bytes]] = []
"""The processes that have not been reaped yet."""


def status(asked: AdminRequest) -> Mapping[str, Any]:
    _started[:] = [each for each in _started if each.poll() is None]
    files = CheckDirectory.of(asked.directory)
    return {"is_running": files.is_running(), "progress": files.progress(), "report": files.report()}


def start(asked: AdminRequest) -> Mapping[str, Any]:
    """Starts or continues a check, and responds when it runs or has ended."""
    files, options = CheckDirectory.of(asked.directory), _options(asked.fields())
    if files.is_running():
        raise CheckIsRunning
    before, errors = (files.progress(), files.report()), files.path / "errors.log"
    with errors.open("wb") as stderr:
        process = subprocess.Popen(
            [sys.executable, "-m", "objstore.cli.main", "check", str(asked.directory.root), *options],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=stderr,
            cwd=files.path,
        )
    _started.append(process)
    journal.note(asked.directory, asked.author, "check", *options)
    _wait(lambda: process.poll() is not None or (files.progress(), files.report()) != before)
    if process.poll() is not None and (files.progress(), files.report()) == before:
        last_line = errors.read_text(errors="replace").strip().rpartition("\n")[2]
        raise ConsoleRefused(HTTPStatus.CONFLICT, f"The check could not be started: {last_line}")
    return status(asked)


def stop(asked: AdminRequest) -> Mapping[str, Any]:
    """Interrupts the running check. The next one with the same options continues it."""
    files = CheckDirectory.of(asked.directory)
    pid = (files.progress() or {}).get("pid")
    if files.is_running() and isinstance(pid, int):
        with suppress(FileNotFoundError, ProcessLookupError):
            if b"check" in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0"):
                os.kill(pid, signal.SIGTERM)
                journal.note(asked.directory, asked.author, "check", "interrupted")
        _wait(lambda: not files.is_running())
    return status(asked)


def _options(fields: Fields) -> list[str]:
    """Returns the command's options. Raises BadFields."""
    options = []
    if "bucket" in fields:
        if "\0" in (bucket := fields.long_text("bucket", _BUCKET_MAX)):
            raise BadFields("bucket: expected NAME or ACCOUNT/NAME")
        options.append(f"--bucket={bucket}")
    if percent := fields.number("read_percent", 0, 100) if "read_percent" in fields else 0:
        options.append("--read-data" if percent == 100 else f"--read-data-subset={percent}%")
    return options + ["--repair"] * ("repair" in fields and fields.truth("repair"))


def _wait(condition: Callable[[], bool]) -> None:
    for _ in polls(_WAIT_S, _POLL_S):
        if condition():
            return
