"""The names that the proxy and its clients share for reading and restoring earlier states. See doc/s3-undo.md."""

import re
from datetime import datetime

from objstore.core.errors import BadRequest
from objstore.core.timestamp import Timestamp

AT = "at"
"""The parameter of the Swift API that reads an object or a listing as it was at a time."""
S3_AT = "x-amz-objstore-at"
"""The same in the S3 API, as a header or a parameter. Both signature versions cover such a name."""
SHOWN_AT = "x-objstore-at"
"""The response header that repeats the time. Without it, the server has ignored the parameter."""
NEXT_MARKER = "x-objstore-next-marker"
"""The percent-encoded marker at which a short page continues. Such a page can be empty."""
NOW = "now"
CHANGES = "changes"
"""The parameter of a listing with AT that lists what a restore would change. With the value TRASH, it lists the last
version that each key has lost, and with ALL every object of the wanted state."""
TRASH, ALL = "trash", "all"
SNAPSHOT = "snapshot"
"""The parameter of such a listing that names a snapshot as the wanted state."""
RESTORE = "restore"
"""The parameter of a PUT with version-id that adds the version again as a new one."""
MADE_PRIVATE = "x-objstore-made-private"
"""The response header of a restore whose new version has not got the ACL of the old one."""
IF_LATEST = "if-latest"
"""The parameter of a restoring PUT, or of a DELETE, with the `latest` of the key's row in the listing of CHANGES."""
NO_VERSION = "none"
"""The `latest` of a key without versions."""
RESTORED_PARAMETER = "restored"
"""In the etag column of a restored version's row: the id of the version that it restores."""
BODY_OF_PARAMETER = "body_of"
"""In the same column: the id of the version whose body it shares (proxy/adapter/shared_bodies.py)."""
_is_seconds = re.compile(r"[0-9]{1,10}(\.[0-9]{1,9})?").fullmatch


def parse_at(text: str, now: Timestamp) -> Timestamp:
    """Parses Unix seconds, an ISO 8601 time with a zone, or `now`. Raises BadRequest."""
    if text == NOW:
        return now
    try:
        if _is_seconds(text):
            return Timestamp.parse(text)
        if (moment := datetime.fromisoformat(text[:64])).tzinfo is not None:
            return Timestamp.from_seconds(moment.timestamp())
    except ValueError:
        pass
    raise BadRequest(f"Invalid time {text[:80]!r}: expected Unix seconds, or a time such as 2027-01-31T12:00:00Z.")
