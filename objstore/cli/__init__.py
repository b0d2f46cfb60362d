"""The command-line interface, which is the top layer.

Each command has a function main(argv, *, stdout, stderr, environ) that returns the exit code. The subcommands of
`objstore` instead provide add_arguments() and run(), which cli/main.py calls for the rows of cli/commands.py.

Python imports this package before any command, so it checks the operating system and the SQLite version, and reports an
unsuitable one in a single line. Otherwise other modules would fail with a traceback on the names that these lack.
"""

import sys

_SQLITE_MIN = (3, 34, 0)
"""The version shipped with RHEL 9 and Debian 11. Ubuntu 22.04 also meets it."""
_EX_CONFIG = 78


def _require_linux() -> None:
    if sys.platform != "linux":
        advice = "on this system, run the container image (see doc/operations/containers.md)"
        print(f"objstore: Linux is needed; {advice}", file=sys.stderr)
        sys.exit(_EX_CONFIG)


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


_require_linux()
_require_sqlite()
