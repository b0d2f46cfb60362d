"""Gives open multipart uploads the marker of replaced parts that format 6 omits (decision 85).

Release 0.5 does not read the announcements on an upload's record. Without the marker, it would trust a part's row that
may be out of date.
"""

import logging
from collections.abc import Sequence
from contextlib import closing
from functools import partial

from objstore.config.cluster import Cluster
from objstore.core.names import quoted
from objstore.core.uploads import KEY, MARKS_HUNDREDS, REPLACED, parse_upload, replaced_marker_name
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.app import ProxyApp, make_services
from objstore.proxy.settings import ProxySettings
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.process import shutdown

_CONCURRENCY, _NAMED_MAX = 16, 3
_QUIET = logging.Logger("objstore.config.uploads", logging.CRITICAL)


def mark_replacements(cluster: Cluster, records: Sequence[str]) -> dict[str, str]:
    """Marks the uploads whose records (account/container/name) announce a replacement. Returns the problems."""
    settings = ProxySettings.from_pairs({"read_local_drives": "no"})[0].of_cluster(cluster.is_strong)
    with shutdown.collecting() as hooks:
        try:
            client = InternalClient(ProxyApp(make_services(cluster, settings, {}, _QUIET)), "objstore config")
            statuses = bounded_map(_CONCURRENCY, partial(_mark, client), records)
        finally:
            shutdown.run(hooks)
    failed = [(record, status) for record, status in zip(records, statuses, strict=True) if status]
    return {f"the upload {record!r}": f"a request got status {status}" for record, status in failed[:_NAMED_MAX]}


def _mark(client: InternalClient, record: str) -> int:
    """Returns the status of a request that has failed, or 0."""
    account, container, name = record.split("/", 2)
    if (parsed := parse_upload(name)) is None:
        return 0
    with closing(client.request("HEAD", f"/v1/{record}", headers={"X-Newest": "true"})) as found:
        if REPLACED not in found.headers:
            return 0 if found.is_success or found.status == HTTPStatus.NOT_FOUND else found.status
    _, key, upload = parsed
    marker = f"/v1/{account}/{container}/{replaced_marker_name(upload)}"
    with closing(client.request("HEAD", marker)) as found:
        if found.is_success and MARKS_HUNDREDS not in found.headers:  # Without that header, it covers all parts.
            return 0
    headers = {"Content-Type": "application/octet-stream", KEY: quoted(key)}
    with closing(client.request("PUT", marker, headers=headers, body=())) as stored:
        return 0 if stored.is_success else stored.status
