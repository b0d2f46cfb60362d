"""Rejects, with 501, requests that need a filter which is missing from the pipeline.

The proxy does not implement these features and would treat such a request as a plain one: it would store an archive as
an object, store a quota without enforcing it, or ignore the signature of a temporary URL. The proxy learns its filters
once, while the pipeline is built (admin/node/assembly.py). A proxy that is not given this list, as in a daemon, rejects
nothing. Mandatory filters (MANDATORY in proxy/middleware/pipeline.py) need no entry here.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from urllib.parse import parse_qsl

from objstore.core.encryption import BUCKET_KEY, ENCRYPTION_KEY, default_encryption
from objstore.core.http.headers import header_name, title
from objstore.core.names import RESERVED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, Environ, client_path_of
from objstore.http.wsgi.response import Response, page

Detector = Callable[[Environ], str]
"""Returns the part of a request that uses a feature, worded for the client, or "" if the request does not use it."""
_CHANGES = frozenset({"PUT", "POST"})


@dataclass(frozen=True, slots=True)
class FilterFeature:
    """A feature. `sign` detects its use, and `filters` are the entry points of which any one implements it."""

    sign: Detector
    filters: tuple[str, ...]


def _query(name: str, methods: frozenset[str] | None = None) -> Detector:
    def sign(environ: Environ) -> str:
        if not environ.get("QUERY_STRING") or (methods is not None and environ["REQUEST_METHOD"] not in methods):
            return ""
        parameters = parse_qsl(environ.get("QUERY_STRING", ""), keep_blank_values=True)
        return f"?{name}" if any(key == name for key, _ in parameters) else ""

    return sign


def _setting(prefix: str) -> Detector:
    """Detects a header of a PUT or POST that sets a value. An empty header removes a setting, which needs no filter."""

    def sign(environ: Environ) -> str:
        # Searching the joined keys costs much less than testing each of them.
        if environ["REQUEST_METHOD"] not in _CHANGES or prefix not in "".join(environ):
            return ""
        found = (key for key, value in environ.items() if key.startswith(prefix) and value)
        return next((title(header_name(key)) for key in found), "")

    return sign


def _header(key: str) -> Detector:
    def sign(environ: Environ) -> str:
        return title(header_name(key)) if environ.get(key) else ""

    return sign


def _form(environ: Environ) -> str:
    kind = environ.get("CONTENT_TYPE", "").lower()
    is_form = environ["REQUEST_METHOD"] == "POST" and kind.startswith("multipart/form-data") and "boundary" in kind
    return "multipart/form-data" if is_form else ""


def _encryption(environ: Environ) -> str:
    """Detects a write that asks for encryption, or whose bucket does. Storing it as plaintext would go unnoticed."""
    if environ["REQUEST_METHOD"] not in _CHANGES:
        return ""
    if environ.get(BUCKET_KEY) or (environ["REQUEST_METHOD"] == "PUT" and environ.get(ENCRYPTION_KEY)):
        return "Server-side encryption"
    path = client_path_of(environ) if INFO in environ else None
    if path is None or path.container is None or path.obj is None:
        return ""
    sysmeta = environ[INFO].container(environ, path.account, path.container.rpartition(RESERVED)[2]).sysmeta
    return "The bucket's default encryption" if sysmeta and default_encryption(sysmeta) is not None else ""


FEATURES = (
    FilterFeature(_encryption, ("encryption",)),
    FilterFeature(_query("extract-archive", frozenset({"PUT"})), ("bulk",)),
    FilterFeature(_query("bulk-delete", frozenset({"POST", "DELETE"})), ("bulk",)),
    FilterFeature(_query("temp_url_sig"), ("tempurl",)),
    FilterFeature(_query("temp_url_expires"), ("tempurl",)),
    FilterFeature(_setting("HTTP_X_ACCOUNT_META_TEMP_URL_KEY"), ("tempurl", "formpost")),
    FilterFeature(_setting("HTTP_X_CONTAINER_META_TEMP_URL_KEY"), ("tempurl", "formpost")),
    FilterFeature(_form, ("formpost",)),
    FilterFeature(_setting("HTTP_X_CONTAINER_META_QUOTA_"), ("container_quotas",)),
    FilterFeature(_setting("HTTP_X_ACCOUNT_META_QUOTA_"), ("account_quotas",)),
    FilterFeature(_setting("HTTP_X_ACCOUNT_QUOTA_"), ("account_quotas",)),
    FilterFeature(_setting("HTTP_X_CONTAINER_META_WEB_"), ("staticweb",)),
    FilterFeature(_header("HTTP_X_WEB_MODE"), ("staticweb",)),
    FilterFeature(_setting("HTTP_X_CONTAINER_SYNC_TO"), ("container_sync",)),
    FilterFeature(_header("HTTP_X_CONTAINER_SYNC_AUTH"), ("container_sync",)),
    FilterFeature(_setting("HTTP_X_ACCOUNT_RFC_COMPLIANT_ETAGS"), ("etag_quoter",)),
    FilterFeature(_setting("HTTP_X_CONTAINER_RFC_COMPLIANT_ETAGS"), ("etag_quoter",)),
    FilterFeature(_setting("HTTP_X_ACCOUNT_ACCESS_CONTROL"), ("tempauth", "ldapauth")),
)


class MissingFilters:
    """The features that no filter of a pipeline implements."""

    def __init__(self, filters: Iterable[str]) -> None:
        present = frozenset(filters)
        self._missing = [feature for feature in FEATURES if present.isdisjoint(feature.filters)]

    def refusal(self, environ: Environ) -> Response | None:
        for feature in self._missing:
            seen = feature.sign(environ)
            if seen:
                names = " or ".join(feature.filters)
                why = f"{seen} is not supported: this proxy runs without {names}. Nothing was changed."
                return page(HTTPStatus.NOT_IMPLEMENTED, why)
        return None
