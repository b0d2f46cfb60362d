"""The query with which the container-lifecycle daemon finds the containers that have lifecycle rules.

It only reads. It blocks and opens its own connection, because it runs in a native thread.
"""

from __future__ import annotations

import sqlite3
import time
from contextlib import closing

from objstore.core.lifecycle.rules import STORED
from objstore.db import metadata
from objstore.db.account.reaper_queries import UnreadableDatabase
from objstore.db.connection import Busy, connect, retry_while_busy
from objstore.db.container.broker import read_info
from objstore.db.database import MissingStat
from objstore.db.location import Location

RULES_HEADER = f"x-container-sysmeta-{STORED}"


def names_if_has_rules(location: Location) -> tuple[str, str] | None:
    """Returns the account and the container if the database has lifecycle rules. Raises UnreadableDatabase."""
    path = location.current()
    if path is None:
        return None
    try:
        with closing(retry_while_busy(lambda: connect(path), time.sleep)) as connection:
            info = retry_while_busy(lambda: read_info(connection), time.sleep)
        names = {name.lower() for name, _ in metadata.live(metadata.parse(info.metadata))}
    except (sqlite3.Error, Busy, MissingStat, ValueError) as error:
        raise UnreadableDatabase(f"{path}: {error!r}") from error
    return (info.account, info.container) if RULES_HEADER in names else None
