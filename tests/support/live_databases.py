"""Direct access to an SQLite file that servers in the process of pytest are using."""

from objstore.runtime import green
from objstore.storage.db.connection import retry_while_busy


def when_unlocked(function, *args):
    """Calls a function again until SQLite no longer reports a lock, and returns its result.

    A server may hold a lock at any time, for example to report counts, and even connect() needs one. SQLite's own busy
    timeout would block the hub, which that server needs to finish its transaction.
    """
    return retry_while_busy(lambda: function(*args), green.sleep, 60)
