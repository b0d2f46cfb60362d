"""The SQLite library for the databases of accounts and containers."""

from __future__ import annotations

import sqlite3

Connection = sqlite3.Connection
