"""The headers that the proxy forwards in each direction. Pure.

Object servers get every client header except three kinds: hop-by-hop headers, credentials, which no storage server
needs, and the headers that name update targets. With the latter, a client could make servers send requests to any
address (CVE-2026-50221). Account and container servers get only the headers that they store. X-Backend-* and sysmeta
headers come only from filters, because the gatekeeper has removed the client's own.
"""

from collections.abc import Iterator, Mapping

from objstore.core.http.headers import LATER, environ_key, header_name, title
from objstore.core.info import ADMITTED
from objstore.core.memo import by_name
from objstore.core.wire.consistency.lease import LEASED
from objstore.core.wire.consistency.times import DIGEST, PAGE_DIGEST, PRIMARIES, STALE
from objstore.core.wire.entries import KEY_HEAD
from objstore.core.wire.update_targets import NEVER_OF_CLIENTS
from objstore.http.wsgi.environ import TRANSACTION_ID, Environ
from objstore.proxy.authz.identity import IDENTITY_HEADERS
from objstore.runtime.process.current import own_pid

_NEVER_SENT = frozenset({
    "connection", "keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection", "te", "trailer",
    "transfer-encoding", "upgrade", "expect",
    "authorization", "cookie", "x-auth-token", "x-service-token", "x-storage-token", "x-auth-key", "x-storage-pass",
    "accept-encoding", "content-length", "referer", "user-agent", "x-timestamp", "x-trans-id",
    "x-openstack-request-id", "x-delete-after", "x-detect-content-type",
}) | IDENTITY_HEADERS | NEVER_OF_CLIENTS  # fmt: skip
_NEVER_RETURNED = frozenset({
    "connection", "keep-alive", "transfer-encoding", "date", "server", "trailer", LATER, LEASED, DIGEST, STALE,
    PAGE_DIGEST, PRIMARIES, KEY_HEAD, ADMITTED,
})  # fmt: skip
_CONTAINER_KEPT = frozenset({"x-container-read", "x-container-write", "x-container-sync-key", "x-container-sync-to",
                             "x-versions-location"})  # fmt: skip
_CONTAINER_REMOVABLE = frozenset(name.removeprefix("x-container-") for name in _CONTAINER_KEPT) | {"versions-location"}
OWNER_HEADERS = frozenset({
    "x-container-read", "x-container-write", "x-container-sync-key", "x-container-sync-to",
    "x-account-meta-temp-url-key", "x-account-meta-temp-url-key-2", "x-account-access-control",
    "x-container-meta-temp-url-key", "x-container-meta-temp-url-key-2",
})  # fmt: skip
"""The headers that only the account's owner can see and set; docs.openstack.org/swift/latest/overview_acl.html calls
them privileged. Any user who may change containers can change all other settings, including quotas and versioning."""
_OWNER_KEYS = frozenset(
    environ_key(form) for name in OWNER_HEADERS for form in (name, f"x-remove-{name.removeprefix('x-')}")
)


@by_name
def _sent_name(key: str) -> str:
    """Returns the header name for an environ key that is forwarded to object servers, and "" for any other key."""
    if not key.startswith("HTTP_") and key != "CONTENT_TYPE":
        return ""
    name = header_name(key)
    return "" if name in _NEVER_SENT else title(name)


def object_headers(environ: Environ) -> list[tuple[str, str]]:
    """Returns the client's headers for an object server.

    Host is always included: backend requests use HTTP/1.1, which requires it, and an HTTP/1.0 client may omit it.
    """
    found = [(_sent_name(key), environ[key]) for key in filter(_sent_name, environ)]
    if "HTTP_HOST" not in environ:
        found.append(("Host", "localhost"))
    return found


def kept_headers(environ: Environ, kind: str) -> Iterator[tuple[str, str]]:
    """Yields the lower-case name and the value of each header that an account or container server stores or obeys.

    X-Remove-… becomes an empty value, and takes precedence over a value of the same name.
    """
    removed = dict.fromkeys(_removals(environ, kind), "")
    yield from removed.items()
    prefixes = (f"x-{kind}-meta-", f"x-{kind}-sysmeta-", "x-backend-")
    for key, value in environ.items():
        if key.startswith("HTTP_X_"):
            name = header_name(key)
            if name not in removed and (name.startswith(prefixes) or (kind == "container" and name in _CONTAINER_KEPT)):
                yield name, value


def _removals(environ: Environ, kind: str) -> Iterator[str]:
    """Yields the names that X-Remove-… headers remove. Their values are ignored, because many clients send none."""
    for key in environ:
        if key.startswith("HTTP_X_REMOVE_"):
            rest = header_name(key).removeprefix("x-remove-")
            if rest.startswith(f"{kind}-meta-") or (
                kind == "container" and (f"x-{rest}" in _CONTAINER_KEPT or rest in _CONTAINER_REMOVABLE)
            ):
                yield f"x-{rest}"


def backend_flags(environ: Environ) -> list[tuple[str, str]]:
    """Returns the X-Backend-* headers that filters or internal clients have set."""
    return [(title(header_name(key)), value) for key, value in environ.items() if key.startswith("HTTP_X_BACKEND_")]


def trace_headers(environ: Environ) -> list[tuple[str, str]]:
    """Returns the headers that identify a request in backend logs: the user agent and the transaction ID."""
    found = [("User-Agent", agent())]
    transaction = environ.get(TRANSACTION_ID)
    if transaction:
        found.append(("X-Trans-Id", transaction))
    return found


def agent() -> str:
    """Returns "proxy-server <pid>". The pid is read each time, because workers fork after import."""
    return f"proxy-server {own_pid()}"


def client_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns a storage server's response headers without the hop-by-hop ones and those meant only for the proxy."""
    kept = dict(headers)
    for name in _NEVER_RETURNED.intersection(headers):
        del kept[name]
    return kept


def hide_owner_headers(headers: dict[str, str]) -> None:
    """Removes the headers that only the owner may see from a response."""
    for name in OWNER_HEADERS:
        headers.pop(name, None)


def changes_owner_headers(environ: Environ) -> bool:
    """Returns whether a request sets or removes a header that only the owner may change."""
    return environ["REQUEST_METHOD"] in ("PUT", "POST") and not _OWNER_KEYS.isdisjoint(environ)
