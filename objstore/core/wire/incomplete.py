"""Requests to a replica of a database that may lack what it has acknowledged (storage/db/damage.py). Pure.

Such a replica accepts rows and replication, and changes of metadata if it has its settings. To any other request, and
instead of any 404, it responds with 503 and X-Backend-Objstore-Damaged (core/wire/request.py). A caller can accept
less:

    X-Backend-Objstore-Accepts-Loss: rows          the caller needs the settings, but neither rows nor counts
    X-Backend-Objstore-Accepts-Loss: settings      the caller repairs the replica, and needs nothing
"""

from objstore.core.http.headers import title

ACCEPTS_LOSS = "x-backend-objstore-accepts-loss"
OF_ROWS, OF_SETTINGS = "rows", "settings"
NEEDS_NO_ROWS = (title(ACCEPTS_LOSS), OF_ROWS)
NEEDS_NOTHING = (title(ACCEPTS_LOSS), OF_SETTINGS)
LACKS_ROWS = "x-backend-objstore-lacks-rows"
"""The proxy adds this header to the result of a read that has succeeded only with NEEDS_NO_ROWS."""
