"""Runs SQLite's integrity check on a private copy of a large database, with a low priority.

SQLite before 3.41 reads all pages in one step, which cannot be paced. This module is therefore the program of a child
process, and imports only the standard library.
"""

from __future__ import annotations

import os
import sqlite3
import sys
from contextlib import closing

_NICENESS = 10

if __name__ == "__main__":
    os.nice(_NICENESS)
    try:
        with closing(sqlite3.connect(sys.argv[1])) as connection:
            (found,) = connection.execute("PRAGMA integrity_check(1)").fetchone()
    except sqlite3.Error as error:
        found = error
    sys.exit(None if found == "ok" else str(found))
