"""The usage of an account as its containers have it now. The account's own counts follow them with a delay."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from urllib.parse import urlencode

from objstore.core.names import ClientPath, wsgi_of
from objstore.core.quota import QuotaUnavailable, QuotaUsage, SeenClaims
from objstore.core.uploads import bucket_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, Environ, InfoService, WSGIApp
from objstore.http.wsgi.listing_rows import Row, is_json_listing, rows_of
from objstore.http.wsgi.subrequest import call
from objstore.proxy.adapter.quota_usage import released_bytes
from objstore.proxy.adapter.subrequests import internal_environ
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

_ACCOUNTS_MAX, _CONCURRENCY = 10_000, 8
_UNAVAILABLE = "The account's quota could not be checked, because its containers could not be counted. Try again."


type Recount = dict[int, QuotaUsage]
"""The usage of each storage policy, by its index. It includes every write that ended before it began."""


@dataclass(slots=True)
class _Account:
    latest: Recount | None = None
    started_count: int = 0
    turn: green.Semaphore = field(default_factory=lambda: green.Semaphore(1))
    latest_number: int = 0
    claims: SeenClaims | None = None
    """The claims at some time before `latest` began."""


class AccountRecounts:
    """The recounts of one pipeline, whose inner part is `app`. Uploads that wait for the same account share one."""

    def __init__(self, app: WSGIApp) -> None:
        self._app = app
        self._accounts: dict[str, _Account] = {}

    def last(self, account: str, seen: SeenClaims) -> tuple[Recount, QuotaUsage] | None:
        """Returns the last recount, and at least the sum of the claims that it may lack. Returns None if unknown."""
        known = self._accounts.get(account)
        if known is None or known.latest is None or known.claims is None:
            return None
        return None if (later := seen.since(known.claims)) is None else (known.latest, later)

    def fresh(self, environ: Environ, account: str, seen: SeenClaims | None) -> Recount:
        """Returns a recount that begins after this call. Raises QuotaUnavailable."""
        if account not in self._accounts and len(self._accounts) >= _ACCOUNTS_MAX:
            del self._accounts[next(iter(self._accounts))]
        known = self._accounts.setdefault(account, _Account())
        too_early = known.started_count
        with known.turn:
            if known.latest is None or known.latest_number <= too_early:
                known.started_count += 1
                known.latest, known.latest_number = self._count(environ, account), known.started_count
            known.claims = seen or known.claims
            return known.latest

    def _count(self, environ: Environ, account: str) -> Recount:
        recount: Recount = {}
        rows = list(self._rows(environ, account))
        for index, usage in bounded_map(_CONCURRENCY, partial(self._usage, environ, account), rows):
            recount[index] = recount.get(index, QuotaUsage()) + usage
        return recount

    def _usage(self, environ: Environ, account: str, row: Row) -> tuple[int, QuotaUsage]:
        """Returns the policy and the usage of a container. One that is damaged counts with its last report."""
        infos: InfoService = environ[INFO]
        info = infos.container(environ, account, row["name"], fresh=True)
        if info.is_damaged or info.lacks_rows:
            usage = QuotaUsage(row["bytes"], row["count"])
        elif info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise QuotaUnavailable(_UNAVAILABLE)
        else:
            usage = QuotaUsage(info.bytes_used, info.object_count)
        if (bucket := bucket_of(row["name"])) is not None:  # Parts are no objects.
            released = usage.size_bytes and released_bytes(self._app, environ, ClientPath("v1", account, bucket))
            usage = QuotaUsage(max(0, usage.size_bytes - released))
        return info.policy_index, usage

    def _rows(self, environ: Environ, account: str) -> Iterator[Row]:
        """Yields the rows of all containers, including the hidden ones."""
        marker = ""
        while True:
            query = urlencode({"format": "json", "marker": marker}, errors="surrogateescape")
            response = call(self._app, internal_environ(environ, "GET", wsgi_of(f"/v1/{account}"), query))
            if not is_json_listing(response):
                response.discard()
                raise QuotaUnavailable(_UNAVAILABLE)
            if not (rows := rows_of(response)):
                return
            yield from rows
            marker = rows[-1]["name"]
