"""Layer 7: one module per command: main(argv, *, stdout, stderr, environ) -> exit code.

This package is imported before any command: a SQLite that is too old is named here in one line. The modules of the
databases would end in a traceback, for want of its constants.
"""

from __future__ import annotations

import sys

_SQLITE_MIN = (3, 34, 0)
"""Of RHEL 9, Debian 11 and Ubuntu 22.04."""
_EX_CONFIG = 78


def _require_sqlite() -> None:
    needed = "objstore: SQLite {}.{} or later is needed".format(*_SQLITE_MIN)
    try:
        from sqlite3 import sqlite_version, sqlite_version_info
    except ImportError as error:
        print(f"{needed}, and {sys.executable} was built without SQLite ({error})", file=sys.stderr)
    else:
        if sqlite_version_info >= _SQLITE_MIN:
            return
        print(f"{needed}, and {sys.executable} uses {sqlite_version}", file=sys.stderr)
    sys.exit(_EX_CONFIG)


_require_sqlite()
