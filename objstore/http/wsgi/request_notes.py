"""What the filters and the proxy learn about a client's request that its record needs (core/activity/record.py).

A subrequest has a copy of the environ, so its entries are lost when it ends. All copies share one RequestNotes. Writers
store raw values, because most notes are never read.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from objstore.http.wsgi.environ import ACCESS_REASON, REMOTE_USER, Environ

REQUEST_NOTES = "objstore.request_notes"
"""The RequestNotes. They are absent in a daemon's pipeline."""
ITEMS_MAX = 100_000
"""The most items and authorization decisions that are kept for one request. An archive can have any number of files."""

Reason = tuple[str, Collection[str]]
"""An AccessReason (proxy/authz/reasons.py)."""


class NotedItem(NamedTuple):
    """One of several objects of a request. `path` is /version/account/container/object as a WSGI string."""

    action: str
    path: str
    status: int
    error: str = ""
    version_id: str = ""


class RequestNotes:
    """The notes about one request. A text that is left empty is derived from the request itself.

    api, action, bucket, key, user, access_key, error, rule, detail, counts_as, session: As in RequestRecord.
    account: The account of the bucket, if the request was throttled before its authorization.
    groups: The REMOTE_USER of the first subrequest that had one when it was authorized.
    decisions: The reason, if there is one, of the first grant and of the first refusal of each path, by
        (path, is_allowed).
    logged: The stored logging settings of the request's buckets, by (account, bucket).
    response_headers: Those of a read that returns only a part of an object, or none of it.
    """

    api = action = bucket = key = user = access_key = error = rule = detail = counts_as = session = account = groups = (
        ""
    )
    omitted_count = 0
    items: list[NotedItem] | None = None
    logged: dict[tuple[str, str], str] | None = None
    response_headers: Sequence[tuple[str, str]] = ()

    def __init__(self) -> None:
        self.decisions: dict[tuple[str, bool], Reason | None] = {}

    def add_decision(self, environ: Environ, is_allowed: bool, path: str = "") -> None:
        """Notes the result of authorizing the request or one of its subrequests, by default under its own path."""
        if len(self.decisions) < ITEMS_MAX:
            self.decisions.setdefault((path or environ["PATH_INFO"], is_allowed), environ.get(ACCESS_REASON))
        if not self.groups:
            self.groups = environ.get(REMOTE_USER) or ""

    def add_item(self, item: NotedItem) -> None:
        if self.items is None:
            self.items = []
        if len(self.items) < ITEMS_MAX:
            self.items.append(item)
        else:
            self.omitted_count += 1

    def add_logged_bucket(self, account: str, bucket: str, setting: str) -> None:
        if self.logged is None:
            self.logged = {}
        self.logged[account, bucket] = setting


def notes_of(environ: Environ) -> RequestNotes:
    """Returns the notes of a request. If it has none, the result is a new object that nothing reads."""
    notes: RequestNotes = environ.get(REQUEST_NOTES) or RequestNotes()
    return notes
