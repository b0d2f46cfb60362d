"""The reasons for which a takeover does not go on. The arguments of each error are the lines of its message."""

import sqlite3
import traceback
from pathlib import Path

from objstore.client.errors import ClientError


class TakeoverError(Exception):
    """The start must end, and the operator has to act."""


class ItemsLeftOut(TakeoverError):
    """Some items cannot be imported, and the operator has not accepted that."""


def described(error: Exception) -> str:
    """Returns one line. That of an error that should not occur names its place in the code."""
    if isinstance(error, OSError) and error.filename:
        return f"{error.filename}: {error.strerror}"
    if isinstance(error, ClientError | OSError | sqlite3.Error):
        return str(error)
    place = traceback.extract_tb(error.__traceback__)[-1]
    return f"internal error in {Path(place.filename).name}, line {place.lineno}: {error!r}"
