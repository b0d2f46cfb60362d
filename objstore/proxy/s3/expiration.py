"""The response headers that announce when an object will expire, or when a multipart upload will be aborted.

The rules come from the bucket's info that the request has already looked up, so a bucket without rules costs one
dictionary lookup.
"""

from collections.abc import Mapping
from urllib.parse import quote

from objstore.core.lifecycle.rules import LifecycleRules, stored_lifecycle
from objstore.core.timestamp import http_date
from objstore.core.uploads import is_id, start_time_of
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol import tags
from objstore.proxy.s3.protocol.times import modified

_EXPIRATION = "x-amz-expiration"
_DELETE_AT_RULE = "X-Delete-At"
_LATEST_S = 253_402_300_799
"""The last second of the year 9999. A later time has no HTTP date, and is not announced."""


def expiration_of_read(call: S3Call, stored: Mapping[str, str]) -> dict[str, str]:
    """Returns x-amz-expiration for an object with these response headers, if a rule or X-Delete-At expires it."""
    rules = _rules(call)
    if rules is None and "x-delete-at" not in stored:
        return {}
    found: list[tuple[float, str]] = []
    if (delete_at := stored.get("x-delete-at", "")).isdigit():
        found.append((int(delete_at), _DELETE_AT_RULE))
    if rules is not None and "versionId" not in call.query and not call.past_query:
        size = stored.get("content-range", "").rpartition("/")[2] or stored.get("content-length", "")
        size_bytes = int(size) if size.isdigit() else 0
        first = rules.first_expiry(call.key, modified(stored).seconds, size_bytes, tags.load(stored))
        if first is not None:
            found.append((first[0], first[1].id))
    return _header(*min(found)) if found else {}


def expiration_of_write(call: S3Call, written: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns x-amz-expiration for the object that a call has just stored, if a rule expires it.

    written: The headers of the response to the PUT. Without them, or if a rule for the key depends on the size or the
    tags, the object's headers are read.
    """
    rules = _rules(call)
    if rules is None:
        return {}
    matching = [rule for rule in rules.for_key(call.key) if rule.expires_objects]
    if not matching:
        return {}
    if written and "last-modified" in written and not any(rule.tags or rule.has_size_filter for rule in matching):
        return expiration_of_read(call, written)
    response = call.subrequest("HEAD", key=call.key, is_authorized=True)
    response.discard()
    return expiration_of_read(call, response.headers) if response.is_success else {}


def abort_headers(call: S3Call, upload: str) -> dict[str, str]:
    """Returns x-amz-abort-date and x-amz-abort-rule-id for the upload with this id, if a rule aborts it."""
    rules = _rules(call)
    first = rules.first_abort(call.key, start_time_of(upload).seconds) if rules and is_id(upload) else None
    if first is None or first[0] > _LATEST_S:
        return {}
    return {"x-amz-abort-date": http_date(int(first[0])), "x-amz-abort-rule-id": _quoted(first[1].id)}


def _rules(call: S3Call) -> LifecycleRules | None:
    try:
        return stored_lifecycle(call.known_sysmeta)
    except ValueError:
        return None  # The daemon does not apply such rules either, and reports them.


def _header(at_s: float, rule_id: str) -> dict[str, str]:
    if at_s > _LATEST_S:
        return {}
    return {_EXPIRATION: f'expiry-date="{http_date(int(at_s))}", rule-id="{_quoted(rule_id)}"'}


def _quoted(rule_id: str) -> str:
    return quote(rule_id, safe="")
