"""Functions for databases that earlier releases had, and that the product no longer uses. See moved_names.py."""

from __future__ import annotations

from objstore.core.errors import InsufficientStorage
from objstore.db.database import Database
from objstore.dbserver.server import is_quorum_read
from objstore.http.wsgi.request import Request


def catch_up_for(request: Request, database: Database) -> bool:
    """Merges the pending rows for a quorum read, and returns whether it has done so."""
    if not is_quorum_read(request):
        return False
    try:
        database.flush()
    except InsufficientStorage:
        return False
    return True
