"""The journal DIR/log/changes.log, which records who changed what with a command or in the browser console.

Each change is one line that contains the equivalent command. Keys and secrets are never logged.

    2026-12-21T13:02:11.480Z info objstore.changes 4711 author="cluster:admin" did="user add photos:bob --group .admin"
"""

import json
import logging
import os
import pwd
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.disk import presence
from objstore.runtime.telemetry.logs import LineRecord, RotatedFile

_ROLE = "changes"
_collected: ContextVar[list[str]] = ContextVar("noted changes")


@contextmanager
def collecting() -> Iterator[list[str]]:
    """Provides the list of the changes that this thread notes within the block, for a record of the audit log."""
    changes: list[str] = []
    token = _collected.set(changes)
    try:
        yield changes
    finally:
        _collected.reset(token)


def note(directory: ClusterDirectory, author: str, *words: str) -> None:
    """Records a change. `words` is the equivalent command, without DIR."""
    _collected.get([]).append(shlex.join(words))
    directory.log.mkdir(exist_ok=True)
    file = RotatedFile(directory.log_file(_ROLE, "-"))
    try:
        text = (
            f"author={json.dumps(author, ensure_ascii=False)} did={json.dumps(shlex.join(words), ensure_ascii=False)}"
        )
        file.emit(LineRecord("objstore.changes", logging.INFO, text))
    finally:
        file.close()


def files(directory: ClusterDirectory) -> list[Path]:
    """Returns the journal's file and its rotated ones."""
    return presence.matching(directory.log, f"{directory.log_file(_ROLE, '-').name}*")


def current_author(environ: Mapping[str, str]) -> str:
    """Returns the local user who runs this command. Under sudo, this is the user who invoked sudo."""
    if environ.get("SUDO_USER"):
        return environ["SUDO_USER"]
    try:
        return pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        return f"uid {os.getuid()}"
