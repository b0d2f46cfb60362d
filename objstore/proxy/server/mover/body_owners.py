"""Finds the entries whose stub may refer to a body that is named after their key (FROM_ID in core/stubs.py).

The rows and the drives are both searched, because an entry's row may never have arrived, and its drives may be missing.
"""

import json
from collections.abc import Iterator
from urllib.parse import urlencode

from objstore.core.entries import entry_name, whole_key
from objstore.core.listing import OF_VERSIONS
from objstore.core.stubs import Names
from objstore.core.timestamp import Timestamp
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.proxy.server.entries.survey import KeySurvey
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.mover.stored_name import ConversionFailed
from objstore.proxy.server.shards.listing import container_listing

_PAGE_ROWS = 10
"""The owner is usually the first entry, because it has the id with which its upload began."""


def possible_owners(infos: InfoCache, environ: Environ, key: Names, least: Timestamp) -> Iterator[Names]:
    """Yields the entries with at least an id, the likeliest first. Raises DomainError or PeerError."""
    seen = set()
    for search in (_listed, _stored):
        for name in search(infos, environ, key, least):
            if name not in seen:
                seen.add(name)
                yield *key[:2], name


def _listed(infos: InfoCache, environ: Environ, key: Names, least: Timestamp) -> Iterator[str]:
    info = infos.container_leased(environ, *key[:2])
    if info.status == HTTPStatus.NOT_FOUND:
        return
    query = {"format": "json", OF_VERSIONS: "true", "reverse": "true", "limit": _PAGE_ROWS, "prefix": whole_key(key[2])}
    names = [entry_name(key[2], Timestamp(least.ticks - 1))]
    while names:
        text = urlencode({**query, "marker": names[-1]}, errors="surrogateescape")
        request = Request(environ | {"REQUEST_METHOD": "GET", "QUERY_STRING": text})
        response = container_listing(infos.services, request, "/".join(key[:2]), info)
        if not is_success(response.status) or not isinstance(response.body, bytes):
            raise ConversionFailed(f"the container cannot be listed (status {response.status})")
        names = [row["name"] for row in json.loads(response.body or b"[]")]
        yield from names


def _stored(infos: InfoCache, environ: Environ, key: Names, least: Timestamp) -> Iterator[str]:
    """A move can have put the entry into any policy."""
    for policy in infos.services.cluster.policies:
        ids = KeySurvey(infos.services, environ, key, policy.index).stored_ids(least.ticks)
        yield from (entry_name(key[2], Timestamp(at)) for at in sorted(ids) if ids[at])
